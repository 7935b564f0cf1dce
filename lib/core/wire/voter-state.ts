/** What a node with voters adds to its heartbeats and their answers (lib/cluster/primary/VOTERS.md), and its encoding. */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { NAME_BYTES_MAX } from "../data/codec.ts";
import { VOTERS_MAX, type VoterList } from "../interface/voters.ts";
import { readBoolean, readNumber, TERM_MAX } from "./heartbeat.ts";
import { readOffice, writeOffice, type Office } from "./point.ts";

export interface VoterState {
  readonly name: string;
  /** The list that the node was started with, sorted. */
  readonly wanted: readonly string[];
  /** Undefined while the node still works without a majority. */
  readonly list: VoterList | undefined;
  /** The node was admitted under the epoch that `list` has for its name. */
  readonly counts: boolean;
  /** How often the process has lost writes to disk damage. */
  readonly losses: number;
  readonly hasSpace: boolean;
  /** No timestamp that the node or its primary has given, or may give under this node's promise, is later. */
  readonly clockMs: number;
  /** Set by the primary. */
  readonly admissions: readonly Admission[];
}

/** This process may count under this epoch of its name, unless it has lost writes since. */
export interface Admission {
  readonly instance: string;
  readonly losses: number;
  readonly epoch: number;
}

/** What it says about its copy, beside the point. */
export interface CopyReport {
  /** See `Lineage.announced`. */
  readonly history: string | undefined;
  readonly isRestored: boolean;
  /** See `History.doubt`. */
  readonly doubt: Office | undefined;
  /** Its undo rows take space that it needs to catch up. */
  readonly needsRoom: boolean;
  /** Set by the primary: the processes that may drop their point, and with it those rows. */
  readonly released: readonly string[];
  /** It has a newer vote or list, which it announces when that is synced. */
  readonly isSaving: boolean;
  /** How many writes it has seen. */
  readonly writes: number;
}

export function writeCopyReport(writer: ByteWriter, report: CopyReport): void {
  const { history, doubt } = report;
  for (const flag of [report.isRestored, report.needsRoom, report.isSaving]) writer.uint8(Number(flag));
  writer.uint8(Number(history !== undefined));
  if (history !== undefined) writer.fixedChars(history);
  writer.uint8(Number(doubt !== undefined));
  if (doubt !== undefined) writeOffice(writer, doubt);
  writeEach(writer, report.released, (instance) => writer.fixedChars(instance));
  writer.varint(report.writes);
}

export function readCopyReport(reader: ByteReader): CopyReport {
  return {
    isRestored: readBoolean(reader),
    needsRoom: readBoolean(reader),
    isSaving: readBoolean(reader),
    history: readBoolean(reader) ? reader.fixedChars(8) : undefined,
    doubt: readBoolean(reader) ? readOffice(reader) : undefined,
    released: readEach(reader, () => reader.fixedChars(8)),
    writes: readNumber(reader),
  };
}

export function writeVoterState(
  writer: ByteWriter,
  { name, wanted, list, counts, losses, hasSpace, clockMs, admissions }: VoterState,
): void {
  writer.text(name);
  writeEach(writer, wanted, (one) => writer.text(one));
  writer.uint8(Number(list !== undefined));
  if (list !== undefined) writeList(writer, list);
  writer.uint8(Number(counts));
  writer.varint(losses);
  writer.uint8(Number(hasSpace));
  writer.varint(clockMs);
  writeEach(writer, admissions, (admission) => {
    writer.fixedChars(admission.instance);
    writer.varint(admission.losses);
    writer.varint(admission.epoch);
  });
}

export function readVoterState(reader: ByteReader): VoterState {
  return {
    name: reader.text(NAME_BYTES_MAX),
    wanted: readEach(reader, () => reader.text(NAME_BYTES_MAX)),
    list: readBoolean(reader) ? readList(reader) : undefined,
    counts: readBoolean(reader),
    losses: readNumber(reader),
    hasSpace: readBoolean(reader),
    clockMs: readNumber(reader),
    admissions: readEach(reader, () => ({ instance: reader.fixedChars(8), losses: readNumber(reader), epoch: reader.varint(TERM_MAX) })),
  };
}

function writeList(writer: ByteWriter, { term, seats }: VoterList): void {
  writer.varint(term);
  writeEach(writer, seats, ({ name, epoch }) => {
    writer.text(name);
    writer.varint(epoch);
  });
}

function readList(reader: ByteReader): VoterList {
  return {
    term: reader.varint(TERM_MAX),
    seats: readEach(reader, () => ({ name: reader.text(NAME_BYTES_MAX), epoch: reader.varint(TERM_MAX) })),
  };
}

function writeEach<T>(writer: ByteWriter, items: readonly T[], write: (item: T) => void): void {
  writer.varint(items.length);
  for (const item of items) write(item);
}

function readEach<T>(reader: ByteReader, read: () => T): T[] {
  return Array.from({ length: reader.varint(VOTERS_MAX) }, read);
}
