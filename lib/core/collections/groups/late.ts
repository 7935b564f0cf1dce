/**
 * Finds the records that arrive behind a group's position.
 *
 * A node that advances a position delivers every record that it holds up to there. So it has skipped any record up to there that it gets
 * afterwards, and only that node can tell. It keeps two kinds of local rows (rows.ts): how far it has advanced each group, and the late
 * records that it has found. lib/server/maintenance/late-records.ts turns the latter into members of the group.
 */
import { ByteReader, ByteWriter } from "../../data/bytes.ts";
import { prefixEnd, type EntryKey } from "../../data/layout.ts";
import type { StorageKey } from "../../ports.ts";
import type { Overlay } from "../../rows/overlay.ts";
import { readPastDamage, valueAt } from "../../rows/walk.ts";
import { memberKey, placeOf } from "../entries.ts";
import { ADVANCED, LATE } from "../rows.ts";
import { idInName, recordName, type StreamId } from "../stream-records.ts";
import { decodeGroupMember, encodeGroupMember, nameOf, type GroupState, type Late } from "./group-members.ts";

export interface Found {
  readonly row: StorageKey;
  readonly key: EntryKey;
  readonly late: Late;
}

export class LateRecords {
  readonly #overlay: Overlay;
  readonly #isMirror: () => boolean;

  /** In a mirror of one history, only a rewind can put a record behind a position, and that record was not skipped. */
  constructor(overlay: Overlay, isMirror: () => boolean) {
    this.#overlay = overlay;
    this.#isMirror = isMirror;
  }

  /** This node has written the group's position. */
  onOwnPosition(key: EntryKey, { group, position, start }: GroupState): void {
    if (position > start && !this.#isMirror()) this.#save(key, this.#advanced(key).set(group, position));
  }

  /** The position has changed on any node; it is undefined if the group is gone. What lies after it will be delivered anyway. */
  onPosition(key: EntryKey, group: string, position: StreamId | undefined): void {
    const advanced = this.#advanced(key);
    const own = advanced.get(group);
    if (own === undefined || (position !== undefined && position >= own)) return;
    if (position === undefined) advanced.delete(group);
    else advanced.set(group, position);
    this.#save(key, advanced);
  }

  onNewRecord(key: EntryKey, id: StreamId): void {
    if (this.#isMirror()) return;
    for (const [group, position] of this.#advanced(key)) {
      const late: Late = { kind: "late", group, id };
      if (id <= position) this.#overlay.set(LATE + memberKey(key, "stream", nameOf(late)), encodeGroupMember(late));
    }
  }

  /** Up to `limit` of the late records that were found, from this row on. */
  found(limit: number, from: StorageKey = LATE): Found[] {
    return readPastDamage(this.#overlay, from, prefixEnd(LATE), limit).rows.map(({ key: row, value }) => {
      const { key, id } = placeOf(row.slice(LATE.length));
      return { row, key, late: decodeGroupMember(id, value) as Late };
    });
  }

  #advanced(key: EntryKey): Map<string, StreamId> {
    const advanced = new Map<string, StreamId>();
    const row = valueAt(this.#overlay, ADVANCED + key);
    if (row === undefined || row === "damaged") return advanced;
    for (const reader = new ByteReader(row); reader.left > 0;) advanced.set(reader.text(reader.left), idInName(reader.text(reader.left)));
    return advanced;
  }

  #save(key: EntryKey, advanced: ReadonlyMap<string, StreamId>): void {
    const writer = new ByteWriter(64);
    for (const [group, position] of advanced) for (const text of [group, recordName(position, "")]) writer.text(text);
    this.#overlay.set(ADVANCED + key, advanced.size === 0 ? undefined : writer.view());
  }
}
