/**
 * The absent keys and the collections that clients of other nodes have named in WATCH. A deleted key or member leaves no trace, so only
 * the holder can notice that it was created and deleted again.
 *
 * WATCH fetches a note for the key, and EXEC presents it. A write of the key voids the note. So do eviction, a restart and a change of
 * holder: EXEC may abort needlessly, and the holder needs no message when a client goes away.
 */
import { randomUUID } from "node:crypto";
import type { KvEvent } from "../../../core/interface/kv.ts";
import type { LocalKv } from "../../../core/interface/operation.ts";
import { Ring } from "../../../core/data/ring-buffer.ts";
import { ALL_DATABASES } from "../values.ts";

/** Starts the note of a key that exists. The removal of a key that had already expired is no change. */
const PRESENT = "+";

const NOTES_MAX = 16_384;

/** Watching costs each write a little, so it ends after this long without a WATCH. */
const IDLE_MS = 600_000;

export class WatchNotes {
  readonly #kv: LocalKv;
  readonly #notes = new Map<string, string>();
  readonly #order = new Ring<readonly [key: string, note: string]>(NOTES_MAX);
  #idle: NodeJS.Timeout | undefined;

  constructor(kv: LocalKv) {
    this.#kv = kv;
  }

  note(key: string): string {
    this.#idle = this.#idle?.refresh() ?? this.#watch();
    const note = this.#notes.get(key) ?? (this.#kv.get(key) === undefined ? "" : PRESENT) + randomUUID();
    if (this.#notes.has(key)) return note;
    this.#notes.set(key, note);
    const evicted = this.#order.add([key, note]);
    if (evicted !== undefined && this.#notes.get(evicted[0]) === evicted[1]) this.#notes.delete(evicted[0]);
    return note;
  }

  /** `tag`: what WATCH has read, before it fetched the note. A string has no note, nor has a collection that an older node watches. */
  isUnchanged(key: string, tag: string | undefined, note: string | undefined): boolean {
    if (note === undefined) return tag !== undefined;
    return this.#notes.get(key) === note && (tag !== undefined || !note.startsWith(PRESENT));
  }

  #watch(): NodeJS.Timeout {
    const onEvent = ({ kind, key }: KvEvent): void => {
      if (kind === "put" || this.#notes.get(key)?.startsWith(PRESENT) === true) this.#notes.delete(key);
    };
    const stops = ALL_DATABASES.map((prefix) => this.#kv.watch(prefix, onEvent, this.#notes));
    return setTimeout(() => {
      for (const stop of stops) stop();
      this.#notes.clear();
      this.#idle = undefined;
    }, IDLE_MS).unref();
  }
}
