/** A page of the member entries of one key, as a read-answer carries it (lib/cluster/replica/member-pages.ts). */
import { bytesOfChars, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import { KEY_BYTES_MAX } from "../data/codec.ts";
import { keyOfRow, type EntryKey } from "../data/layout.ts";

export interface MemberEntry {
  readonly key: EntryKey;
  /** As in a WireEntry. */
  readonly record: Uint8Array;
}

export interface MemberEntries {
  /** In the order of their keys. */
  readonly entries: readonly MemberEntry[];
  readonly hasMore: boolean;
}

/** Merging them takes about 20 ms. */
export const MEMBER_PAGE_ENTRIES_MAX = 1_000;

export function encodeMemberEntries(writer: ByteWriter, { entries, hasMore }: MemberEntries): void {
  writer.varint(entries.length);
  for (const { key, record } of entries) {
    writer.bytes(bytesOfChars(key));
    writer.bytes(record);
  }
  writer.uint8(hasMore ? 1 : 0);
}

export function decodeMemberEntries(reader: ByteReader): MemberEntries {
  const readOne = (): MemberEntry => ({ key: keyOfRow(reader.bytes(KEY_BYTES_MAX)), record: reader.bytes(reader.left) });
  const entries = Array.from({ length: reader.varint(MEMBER_PAGE_ENTRIES_MAX) }, readOne);
  return { entries, hasMore: reader.uint8() === 1 };
}
