/** What a partitioned node reports in its pings and pongs: its layout table, its copies, and its receipts. A copy takes about 30 bytes. */
import { malformed, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import type { Hash128 } from "../data/digest.ts";
import type { Partition } from "../data/placement.ts";
import { COPIES_MAX, ZONE_BYTES_MAX } from "../partitions/slots.ts";

/** The position of a state in this list is its value on the wire. */
const REPORTED_STATES = ["filling", "ready", "closed", "dropping"] as const;

export interface CopyReport {
  readonly partition: Partition;
  readonly state: (typeof REPORTED_STATES)[number];
  /** The number of values. */
  readonly count: number;
  readonly keyCount: number;
  readonly siblingCount: number;
  /** The digest of all values. */
  readonly root: Hash128;
  /** If true, the copy is being handed off, and `tag` is its mark. */
  readonly isFrozen: boolean;
  /** Eight characters: the mark, or else a hash of the copy's summary. */
  readonly tag: string;
}

/** What the nodes of a ring agree on besides the table. */
export interface RingSettings {
  /** Eight characters, drawn when the ring was founded. A copy is complete only with respect to the ring of one origin. */
  readonly origin: string;
  /** The wanted number of copies. The value with the higher revision wins. */
  readonly copies: number;
  readonly revision: number;
}

export interface RingLayout extends RingSettings {
  /** The version and the hash of the sender's table. */
  readonly version: number;
  readonly hash: string;
  /** The encoded table, if the receiver may lack it. */
  readonly table?: Uint8Array | undefined;
}

export interface RingReport {
  /** Counts the sender's reports since it started, because pings and pongs overtake each other. */
  readonly number: number;
  readonly partitions: number;
  /** Undefined until the sender has founded or joined a ring. */
  readonly layout: RingLayout | undefined;
  /** In ascending order of partition. */
  readonly copies: readonly CopyReport[];
  /** The marks of frozen copies whose data the sender holds durably. They count only under the sender's table. */
  readonly receipts: readonly string[];
}

export interface ZoneEntry {
  /** The id of the node. */
  readonly id: string;
  /** "" if the node no longer has one. */
  readonly zone: string;
  readonly revision: number;
}

/** The nodes of the largest table, and as many that are joining or leaving. */
const ZONE_ENTRIES_MAX = 2_048;

const PARTITIONS_MAX = 256;
export const RING_RECEIPTS_MAX = 1_024;

/** State, frozen flag and the gap to the previous partition share one varint. */
const FROZEN = 4;
const GAP_UNIT = 8;

export function writeRingSettings(writer: ByteWriter, { origin, copies, revision }: RingSettings): void {
  writer.fixedChars(origin);
  writer.varint(copies);
  writer.varint(revision);
}

export function readRingSettings(reader: ByteReader): RingSettings {
  const settings = { origin: reader.fixedChars(8), copies: reader.varint(COPIES_MAX), revision: reader.varint(2 ** 48) };
  if (settings.copies === 0) throw malformed("a ring without copies");
  return settings;
}

export function writeZones(writer: ByteWriter, entries: readonly ZoneEntry[]): void {
  writer.varint(entries.length);
  for (const { id, zone, revision } of entries) {
    writer.fixedChars(id);
    writer.text(zone);
    writer.varint(revision);
  }
}

export function readZones(reader: ByteReader): ZoneEntry[] {
  return Array.from({ length: reader.varint(ZONE_ENTRIES_MAX) }, () => ({
    id: reader.fixedChars(8),
    zone: reader.text(ZONE_BYTES_MAX),
    revision: reader.varint(2 ** 48),
  }));
}

export function writeRingReport(writer: ByteWriter, { number, partitions, layout, copies, receipts }: RingReport): void {
  writer.varint(number);
  writer.varint(partitions);
  writer.varint(layout?.version ?? 0);
  if (layout !== undefined) {
    writer.fixedChars(layout.hash);
    writeRingSettings(writer, layout);
    writer.bytes(layout.table ?? new Uint8Array(0));
  }
  writer.varint(copies.length);
  let next = 0;
  for (const { partition, state, isFrozen, tag, root, count, keyCount, siblingCount } of copies) {
    writer.varint((partition - next) * GAP_UNIT + (isFrozen ? FROZEN : 0) + REPORTED_STATES.indexOf(state));
    writer.fixedChars(tag);
    writer.fixedChars(root);
    writer.varint(count);
    writer.varint(keyCount);
    writer.varint(siblingCount);
    next = partition + 1;
  }
  writer.varint(receipts.length);
  for (const mark of receipts) writer.fixedChars(mark);
}

export function readRingReport(reader: ByteReader): RingReport {
  const number = reader.varint(Number.MAX_SAFE_INTEGER);
  const partitions = reader.varint(PARTITIONS_MAX);
  const version = reader.varint(2 ** 48);
  const layout = version === 0 ? undefined : readLayout(reader, version);
  let next = 0;
  const copies = Array.from({ length: reader.varint(partitions) }, (): CopyReport => {
    const head = reader.varint(PARTITIONS_MAX * GAP_UNIT);
    const partition = next + Math.floor(head / GAP_UNIT);
    if (partition >= partitions) throw malformed(`partition ${partition} of ${partitions}`);
    next = partition + 1;
    const state = REPORTED_STATES[head % FROZEN]!;
    const isFrozen = (head & FROZEN) !== 0;
    const tag = reader.fixedChars(8);
    const root = reader.fixedChars(16);
    const count = reader.varint(Number.MAX_SAFE_INTEGER);
    const keyCount = reader.varint(Number.MAX_SAFE_INTEGER);
    return { partition, state, isFrozen, tag, root, count, keyCount, siblingCount: reader.varint(Number.MAX_SAFE_INTEGER) };
  });
  const receipts = Array.from({ length: reader.varint(RING_RECEIPTS_MAX) }, () => reader.fixedChars(8));
  return { number, partitions, layout, copies, receipts };
}

function readLayout(reader: ByteReader, version: number): RingLayout {
  const layout = { version, hash: reader.fixedChars(8), ...readRingSettings(reader) };
  const table = reader.bytes(reader.left);
  return table.length === 0 ? layout : { ...layout, table };
}
