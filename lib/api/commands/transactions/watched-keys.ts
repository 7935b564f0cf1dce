/** The keys that one connection has named in WATCH, and whether any writer has changed them since. */
import type { KvEvent } from "../../../core/interface/kv.ts";
import type { LocalKv } from "../../../core/interface/operation.ts";
import { CommandError } from "../reply.ts";
import { ALL_DATABASES } from "../values.ts";

/** The note of a key that this node stores. If the key moves, its next holder does not know the note, and aborts. */
export const WATCHED_HERE = "here";

const WATCHED_MAX = 100_000;

export class WatchedKeys {
  readonly #kv: LocalKv;
  /** Each key's tag at the time of WATCH; undefined for an absent key. A string's tag changes with every write, even of an equal value. */
  readonly #tags = new Map<string, string | undefined>();
  /** Deletions leave no trace, so a key or a member that is created and deleted again only shows in the change events. */
  #wasWritten = false;
  /** The same for agreed keys. Each asks its source. */
  readonly remoteChecks: (() => Promise<boolean>)[] = [];
  /** For keys on other nodes, their holder checks these (watch-notes.ts). */
  readonly notes = new Map<string, string>();
  /** The primary's claim at the time of the first WATCH. */
  claim: string | undefined;
  #stops: readonly (() => void)[] | undefined;

  constructor(kv: LocalKv) {
    this.#kv = kv;
  }

  get tags(): ReadonlyMap<string, string | undefined> {
    return this.#tags;
  }

  /** Only known for the keys of this node. */
  get wasWritten(): boolean {
    return this.#wasWritten;
  }

  add(key: string, tag: string | undefined): void {
    if (this.#tags.size >= WATCHED_MAX) throw new CommandError(`ERR a connection can watch ${WATCHED_MAX} keys at most`);
    this.#tags.set(key, tag);
  }

  /** Looks out for writes of a key of this node. */
  listenTo(key: string): void {
    this.notes.set(key, WATCHED_HERE);
    const onEvent = (event: KvEvent): void => {
      if (event.kind === "put" && this.notes.get(event.key) === WATCHED_HERE) this.#wasWritten = true;
    };
    this.#stops ??= ALL_DATABASES.map((prefix) => this.#kv.watch(prefix, onEvent, this.notes));
  }

  clear(): void {
    this.#tags.clear();
    this.#wasWritten = false;
    this.remoteChecks.length = 0;
    this.notes.clear();
    this.claim = undefined;
    this.#stops?.forEach((stop) => stop());
    this.#stops = undefined;
  }
}
