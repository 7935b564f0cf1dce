/** The keys that one connection has named in WATCH, and whether any writer has changed them since. */
import type { Kv } from "../../../core/interface/kv.ts";
import { CommandError } from "../reply.ts";
import { ALL_DATABASES } from "../values.ts";

const WATCHED_MAX = 100_000;

export class WatchedKeys {
  readonly #kv: Kv;
  /** Each key's tag at the time of WATCH; undefined for an absent key. A tag changes with every write, even of an equal value. */
  readonly #tags = new Map<string, string | undefined>();
  /** Deleted keys leave no trace, so an absent key that is created and deleted again only shows in the change events. */
  #wasCreated = false;
  /** The same for agreed keys. Each asks its source. */
  readonly remoteChecks: (() => Promise<boolean>)[] = [];
  /** For keys on other nodes of the ring, their holder checks these (absences.ts). */
  readonly notes = new Map<string, string>();
  /** The primary's claim at the time of the first WATCH. */
  claim: string | undefined;
  #stops: readonly (() => void)[] | undefined;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  get tags(): ReadonlyMap<string, string | undefined> {
    return this.#tags;
  }

  /** Only known for the keys of this node. */
  get wasCreated(): boolean {
    return this.#wasCreated;
  }

  add(key: string, tag: string | undefined): void {
    if (this.#tags.has(key)) return;
    if (this.#tags.size >= WATCHED_MAX) throw new CommandError(`ERR a connection can watch ${WATCHED_MAX} keys at most`);
    this.#tags.set(key, tag);
    if (tag !== undefined) return;
    this.#stops ??= ALL_DATABASES.map((prefix) =>
      this.#kv.watch(prefix, (event) => {
        if (event.kind === "put" && this.#tags.has(event.key) && this.#tags.get(event.key) === undefined) this.#wasCreated = true;
      }),
    );
  }

  clear(): void {
    this.#tags.clear();
    this.#wasCreated = false;
    this.remoteChecks.length = 0;
    this.notes.clear();
    this.claim = undefined;
    this.#stops?.forEach((stop) => stop());
    this.#stops = undefined;
  }
}
