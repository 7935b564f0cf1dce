/** The number of keys in each folder of the key list, and the key itself where a folder has only one. */
import { jsonOf, withQuery, type ApiClient } from "../request.ts";
import { inDatabase } from "./key-state.ts";
import { firstRows, type Page, type Row } from "./rows.ts";

/** Under write load, every poll triggers a refresh. Folders this large take milliseconds to count, so recount them less often. */
const MANY_KEYS = 100_000;
const COUNT_MS = 30_000;

export class FolderCounts {
  readonly #client: ApiClient;
  readonly #db: number;
  /** A failed count is recorded as undefined, or its request would be repeated at once. */
  readonly #counts = new Map<string, number | undefined>();
  readonly #onlyKeys = new Map<string, Row | undefined>();
  /** Their old counts are shown until the new ones arrive. */
  readonly #stale = new Set<string>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(client: ApiClient, db: number) {
    this.#client = client;
    this.#db = db;
  }

  countOf(folder: string): number | undefined {
    return this.#counts.get(folder);
  }

  onlyKeyOf(folder: string): Row | undefined {
    return this.#onlyKeys.get(folder);
  }

  needsLoading(folder: string): boolean {
    return this.#stale.has(folder) || !this.#counts.has(folder);
  }

  async load(folder: string): Promise<void> {
    this.#stale.delete(folder);
    const path = withQuery(inDatabase("v1/count?partial", this.#db), { prefix: folder });
    const reply = await this.#client.send({ method: "GET", path });
    const count = reply.ok ? (jsonOf(reply) as { readonly count: number }).count : undefined;
    this.#counts.set(folder, count);
    this.#onlyKeys.set(folder, count === 1 ? await this.#readFirstKey(folder) : undefined);
  }

  /** Marks all counts as stale, after a pause if a folder is large, and then calls `onStale`. */
  expireAll(onStale: () => void): void {
    if (this.#timer !== undefined) return;
    const expire = (): void => {
      this.#timer = undefined;
      for (const folder of this.#counts.keys()) this.#stale.add(folder);
      onStale();
    };
    const hasLargeFolder = [...this.#counts.values()].some((count = 0) => count > MANY_KEYS);
    this.#timer = setTimeout(expire, hasLargeFolder ? COUNT_MS : 0);
  }

  /** Marks the folders as stale whose only key has siblings. */
  expireConflicts(): void {
    for (const [folder, only] of this.#onlyKeys) {
      if (only?.kind === "key" && only.siblings > 1) this.#stale.add(folder);
    }
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  async #readFirstKey(prefix: string): Promise<Row | undefined> {
    const path = withQuery(inDatabase("v1/kv?partial&types", this.#db), { prefix, limit: 1 });
    const reply = await this.#client.send({ method: "GET", path });
    if (!reply.ok) return undefined;
    return firstRows(prefix, jsonOf(reply) as Page, Date.now()).find(({ kind }) => kind === "key");
  }
}
