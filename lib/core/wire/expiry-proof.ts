/** What nodes tell each other before one removes expired collections (lib/cluster/expiry/removal-proof.ts). Times are cluster time. */
import { bytesOfChars, type ByteReader, type ByteWriter } from "../data/bytes.ts";
import { KEY_BYTES_MAX, NAME_BYTES_MAX, readDot, writeDot } from "../data/codec.ts";
import type { Dot } from "../data/dot.ts";
import { keyOfRow, type EntryKey } from "../data/layout.ts";

/** For each collection, a hash of the dots that the asking node holds of it. */
export type RemovalQuestion = ReadonlyMap<EntryKey, string>;

export interface RemovalAnswer {
  readonly atMs: number;
  /** The collections of which the sender holds other dots, each with a version vector of those. An empty one did not fit. */
  readonly differing: ReadonlyMap<EntryKey, readonly Dot[]>;
  /** The other nodes that may hold these keys. */
  readonly holders: readonly HolderTimes[];
}

export interface HolderTimes {
  readonly id: string;
  readonly name: string;
  /** When it last was in contact with any member. */
  readonly contactMs: number;
  /** The sender has everything that this node held at that time; 0 for never. */
  readonly horizonMs: number;
}

/** The members that the sender does not reach, by id, each with its last contact. */
export type Absences = ReadonlyMap<string, number>;

/** Answering takes about 10 ms. */
export const QUESTION_KEYS_MAX = 512;

/** In one answer: about 100 kB. */
export const ANSWER_DOTS_MAX = 8_192;

/** Members, and the addresses that have not named one. */
const HOLDERS_MAX = 1_024;

const readKey = (reader: ByteReader): EntryKey => keyOfRow(reader.bytes(KEY_BYTES_MAX));
const readTime = (reader: ByteReader): number => reader.varint(Number.MAX_SAFE_INTEGER);

export function writeQuestion(writer: ByteWriter, question: RemovalQuestion): void {
  writer.varint(question.size);
  for (const [key, hash] of question) {
    writer.bytes(bytesOfChars(key));
    writer.fixedChars(hash);
  }
}

export function readQuestion(reader: ByteReader): RemovalQuestion {
  return new Map(Array.from({ length: reader.varint(QUESTION_KEYS_MAX) }, () => [readKey(reader), reader.fixedChars(8)] as const));
}

export function writeRemovalAnswer(writer: ByteWriter, { atMs, differing, holders }: RemovalAnswer): void {
  writer.varint(atMs);
  writer.varint(differing.size);
  for (const [key, vector] of differing) {
    writer.bytes(bytesOfChars(key));
    writer.varint(vector.length);
    for (const dot of vector) writeDot(writer, dot);
  }
  writer.varint(holders.length);
  for (const { id, name, contactMs, horizonMs } of holders) {
    writer.fixedChars(id);
    writer.text(name);
    writer.varint(contactMs);
    writer.varint(horizonMs);
  }
}

export function readRemovalAnswer(reader: ByteReader): RemovalAnswer {
  const atMs = readTime(reader);
  let dotsLeft = ANSWER_DOTS_MAX;
  const readDiffering = () => {
    const key = readKey(reader);
    const vector = Array.from({ length: reader.varint(dotsLeft) }, () => readDot(reader));
    dotsLeft -= vector.length;
    return [key, vector] as const;
  };
  const differing = new Map(Array.from({ length: reader.varint(QUESTION_KEYS_MAX) }, readDiffering));
  const readHolder = (): HolderTimes => {
    return { id: reader.fixedChars(8), name: reader.text(NAME_BYTES_MAX), contactMs: readTime(reader), horizonMs: readTime(reader) };
  };
  return { atMs, differing, holders: Array.from({ length: reader.varint(HOLDERS_MAX) }, readHolder) };
}

export function writeAbsences(writer: ByteWriter, absences: Absences): void {
  writer.varint(absences.size);
  for (const [id, contactMs] of absences) {
    writer.fixedChars(id);
    writer.varint(contactMs);
  }
}

export function readAbsences(reader: ByteReader): Absences {
  return new Map(Array.from({ length: reader.varint(HOLDERS_MAX) }, () => [reader.fixedChars(8), readTime(reader)] as const));
}
