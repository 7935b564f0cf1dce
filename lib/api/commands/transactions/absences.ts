/**
 * The absent keys that clients of other nodes have named in WATCH. A deleted key leaves no trace, so only its holder can notice that it was
 * created and deleted again.
 *
 * WATCH fetches a note for the key, and EXEC presents it. A write of the key voids the note. So do eviction, a restart and a change of
 * holder: EXEC may abort needlessly, and the holder needs no message when a client goes away.
 */
import { randomUUID } from "node:crypto";
import type { Kv } from "../../../core/interface/kv.ts";
import { Ring } from "../../../core/data/ring-buffer.ts";
import { ALL_DATABASES } from "../values.ts";

const NOTES_MAX = 16_384;

/** Watching costs each write a little, so it ends after this long without a WATCH. */
const IDLE_MS = 600_000;

export class Absences {
  readonly #kv: Kv;
  readonly #notes = new Map<string, string>();
  readonly #order = new Ring<readonly [key: string, note: string]>(NOTES_MAX);
  #idle: NodeJS.Timeout | undefined;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  /** A key that exists by now gets a note that is already void. */
  note(key: string): string {
    if (this.#kv.get(key) !== undefined) return "";
    this.#idle = this.#idle?.refresh() ?? this.#watch();
    const note = this.#notes.get(key) ?? randomUUID();
    if (this.#notes.has(key)) return note;
    this.#notes.set(key, note);
    const evicted = this.#order.add([key, note]);
    if (evicted !== undefined && this.isUnchanged(...evicted)) this.#notes.delete(evicted[0]);
    return note;
  }

  isUnchanged(key: string, note: string | undefined): boolean {
    return note !== undefined && this.#notes.get(key) === note;
  }

  #watch(): NodeJS.Timeout {
    const stops = ALL_DATABASES.map((prefix) =>
      this.#kv.watch(prefix, ({ kind, key }) => void (kind === "put" && this.#notes.delete(key))),
    );
    return setTimeout(() => {
      for (const stop of stops) stop();
      this.#notes.clear();
      this.#idle = undefined;
    }, IDLE_MS).unref();
  }
}
