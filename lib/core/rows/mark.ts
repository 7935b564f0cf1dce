/**
 * The quarantine mark of a key whose value is damaged on disk. It records which writes were lost.
 *
 * A mark can be uncertain: if neither the value nor its index row is readable, a lost write may belong to any of several keys. An uncertain
 * mark is enough to wait for a peer's copy. It must not be used for a deletion, which could delete another key's value on all nodes.
 */
import { ByteReader, ByteWriter, readDot, writeDot } from "../data/codec.ts";
import { includesDot, type Dot } from "../data/dot.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { valueAt } from "./walk.ts";

/** Limits the dots in a mark, so that it fits in one row. */
const DOTS_MAX = 4096;

export interface Mark {
  /** Empty if the lost writes are unknown. */
  readonly dots: readonly Dot[];
  /** Whether all dots are known to belong to this key. */
  readonly isCertain: boolean;
}

/** A mark without information. Also stands in for a damaged mark. */
export const UNKNOWN: Mark = { dots: [], isCertain: false };

export function readMark(reader: StorageReader, at: StorageKey): Mark | undefined {
  const value = valueAt(reader, at);
  return value === "damaged" ? UNKNOWN : value && decodeMark(value);
}

/** The union of two marks. */
export function joinMarks(one: Mark | undefined, other: Mark): Mark {
  if (one === undefined) return other;
  const dots = [...one.dots, ...other.dots.filter((dot) => !includesDot(one.dots, dot))];
  return { dots, isCertain: one.isCertain && other.isCertain };
}

export function encodeMark({ dots, isCertain }: Mark): Uint8Array {
  const named = dots.slice(0, DOTS_MAX);
  const writer = new ByteWriter();
  writer.varint(isCertain ? 1 : 0);
  writer.varint(named.length);
  for (const dot of named) writeDot(writer, dot);
  return writer.copy();
}

/** Throws `malformed` if the bytes are not a valid mark. */
export function decodeMark(value: Uint8Array): Mark {
  const reader = new ByteReader(value);
  const isCertain = reader.varint(1) === 1;
  const dots = Array.from({ length: reader.varint(DOTS_MAX) }, () => readDot(reader));
  reader.end();
  return { dots, isCertain };
}
