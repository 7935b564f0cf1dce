/** A state that a primary has had between two writes. It does the job of the term and the index of an entry in Raft's log. */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { STAMP_MS_MAX } from "../data/time.ts";
import { compareClaims, readNumber, TERM_MAX } from "./heartbeat.ts";

export interface Point {
  /** Eight random bytes that name the line of primaries, each of which began at a point of an earlier one. */
  readonly history: string;
  /** The primary's claim, without its process. */
  readonly term: number;
  readonly id: string;
  /** The end of its log of changes. */
  readonly position: number;
  /** The hash of its live dots, followed by that of its context. */
  readonly digest: string;
  /** How many keys it has in quarantine. */
  readonly lostKeys: number;
  /** None of its writes has a later timestamp. */
  readonly stampMs: number;
}

/** A claim without its process. */
export type Office = Pick<Point, "term" | "id">;

export const DIGEST_BYTES = 16 + 8;

export function isUnder(point: Point | undefined, { term, id }: Office): point is Point {
  return point?.term === term && point.id === id;
}

/** By claim, and then by position. Any point is later than none. */
export function comparePoints(a: Point | undefined, b: Point | undefined): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined);
  return compareClaims(a, b) || a.position - b.position;
}

export function writeOffice(writer: ByteWriter, { term, id }: Office): void {
  writer.varint(term);
  writer.fixedChars(id);
}

export function readOffice(reader: ByteReader): Office {
  return { term: reader.varint(TERM_MAX), id: reader.fixedChars(8) };
}

export function writePoint(writer: ByteWriter, { history, term, id, position, digest, lostKeys, stampMs }: Point): void {
  writer.fixedChars(history);
  writer.varint(term);
  writer.fixedChars(id);
  writer.varint(position);
  writer.fixedChars(digest);
  writer.varint(lostKeys);
  writer.varint(stampMs);
}

export function readPoint(reader: ByteReader): Point {
  return {
    history: reader.fixedChars(8),
    term: reader.varint(TERM_MAX),
    id: reader.fixedChars(8),
    position: readNumber(reader),
    digest: reader.fixedChars(DIGEST_BYTES),
    lostKeys: readNumber(reader),
    stampMs: reader.varint(STAMP_MS_MAX),
  };
}
