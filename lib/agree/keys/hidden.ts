/** Finds ordinary keys under agreed prefixes. A node that runs without `--agree`, or joins late, can bring them; no client sees them. */
import { binaryPrefix, DATABASES, databasePrefix, splitDatabase } from "../../core/data/reserved-keys.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { Prefixes } from "./prefixes.ts";

const NAMED_MAX = 5;
/** A search reads each database of each partition, which is too much for every request. */
const SEARCH_EVERY_MS = 2_000;

/** The first keys of the node's own store, in any database, that have the prefix and that `counts` accepts. */
export function storedUnder(kv: Kv, prefix: string, counts: (key: string) => boolean, limit: number): string[] {
  const found: string[] = [];
  const starts = prefix === "" ? [""] : [prefix, binaryPrefix(prefix)];
  for (const start of Array.from({ length: DATABASES }, (_, database) => starts.map((one) => databasePrefix(database) + one)).flat()) {
    if (found.length >= limit) break;
    for (let page = kv.list({ prefix: start, limit }); ; page = kv.list({ prefix: start, limit: 256, after: page.cursor })) {
      found.push(...[...page.entries.map(({ key }) => key), ...(page.waiting ?? [])].filter(counts));
      if (page.cursor === undefined || found.length >= limit) break;
    }
  }
  return found.slice(0, limit);
}

export class HiddenKeys {
  readonly #kv: Kv;
  readonly #prefixes: Prefixes;
  #found: readonly string[] = [];
  #searchedMs = -Infinity;

  constructor(kv: Kv, prefixes: Prefixes) {
    this.#kv = kv;
    this.#prefixes = prefixes;
  }

  /** A few of the keys under active prefixes. */
  some(): readonly string[] {
    if (performance.now() - this.#searchedMs < SEARCH_EVERY_MS) return this.#found;
    this.#found = this.#prefixes.active.flatMap((prefix) => storedUnder(this.#kv, prefix, () => true, NAMED_MAX));
    this.#searchedMs = performance.now();
    return this.#found;
  }

  /** For the operator. A peer without `prefixes` runs without `--agree`. */
  problems(peers: readonly { readonly name: string; readonly isUp: boolean; readonly prefixes: unknown }[]): string[] {
    const problems: string[] = [];
    const { active } = this.#prefixes;
    const outsiders = peers.filter(({ isUp, prefixes }) => isUp && prefixes === undefined).map(({ name }) => name);
    if (active.length > 0 && outsiders.length > 0)
      problems.push(
        `Without --agree, ${outsiders.join(", ")} can grant a lock that is held, and writes there under ` +
          `${active.map((prefix) => JSON.stringify(prefix)).join(", ")} are hidden here. Upgrade each such node and start it with --agree`,
      );
    if (this.some().length > 0)
      problems.push(
        `Ordinary keys under an agreed prefix are hidden, such as ${this.some().map(nameOf).join(", ")}. ` +
          "Export and delete them on a node that runs without --agree, and import them here. " +
          "If there is none, concord del KEY on this node removes a hidden key, and also the agreed key of that name",
      );
    return problems;
  }
}

function nameOf(stored: string): string {
  const { database, key } = splitDatabase(stored);
  return JSON.stringify(key) + (database === 0 ? "" : ` in database ${database}`);
}
