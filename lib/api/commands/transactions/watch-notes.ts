/**
 * Keeps the trackers of the keys that clients of other nodes have named in WATCH. Only the holder can notice that a key or a member was
 * created and deleted again.
 *
 * WATCH fetches a note for the key, and EXEC presents it. A write of the key voids the note. So do eviction, a restart and a change of
 * holder: EXEC may abort needlessly, and the holder needs no message when a client goes away.
 */
import { randomUUID } from "node:crypto";
import type { ChangeTracker, LocalKv } from "../../../core/interface/operation.ts";

/** The note of a key that this node stores. If the key moves, its next holder does not know the note, and aborts. */
export const WATCHED_HERE = "here";

const NOTES_MAX = 16_384;

interface Note {
  readonly id: string;
  readonly tag: string | undefined;
  readonly tracker: ChangeTracker;
}

export class WatchNotes {
  readonly #kv: LocalKv;
  /** By key, oldest first. */
  readonly #notes = new Map<string, Note>();

  constructor(kv: LocalKv) {
    this.#kv = kv;
  }

  note(key: string): string {
    const known = this.#notes.get(key);
    const tag = this.#kv.get(key)?.tag;
    if (known !== undefined && holds(known, tag)) return known.id;
    this.#drop(key);
    if (this.#notes.size === NOTES_MAX) this.#drop(this.#notes.keys().next().value!);
    const note = { id: randomUUID(), tag, tracker: this.#kv.track("writes") };
    note.tracker.add(key);
    this.#notes.set(key, note);
    return note.id;
  }

  /** `tag`: what WATCH has read, before it fetched the note. A string has no note. */
  isUnchanged(key: string, tag: string | undefined, id: string | undefined): boolean {
    if (id === undefined) return tag !== undefined;
    const note = this.#notes.get(key);
    return note?.id === id && holds(note, tag);
  }

  #drop(key: string): void {
    this.#notes.get(key)?.tracker.stop();
    this.#notes.delete(key);
  }
}

function holds(note: Note, tag: string | undefined): boolean {
  return note.tag === tag && !note.tracker.hasChanged();
}
