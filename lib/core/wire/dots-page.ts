/** A request for one page of a node's dots, and its answer (lib/cluster/repair/dot-pages.ts). Both travel as extras of a repair message. */
import { readContext, readDot, writeContext, writeDot, type ByteReader, type ByteWriter } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import type { Dot } from "../data/dot.ts";
import { readScattered, writeScattered } from "./scattered.ts";

export interface DotsRequest {
  /** The page begins here, in the order of `compareDots`. */
  readonly from: Dot;
  readonly withLive: boolean;
}

/** Describes one moment, for the dots from the request's `from` up to `next`. */
export interface DotsPage {
  /** That part of the sender's context. */
  readonly seen: Context;
  /** The dots of the values that it holds. Empty without `withLive`. */
  readonly live: Context;
  /** Where the next page begins; undefined for the last one. */
  readonly next: Dot | undefined;
}

/** Several times what a node puts into a page. */
const PAGE_DOTS_MAX = 65_536;

export function writeDotsRequest(writer: ByteWriter, { from, withLive }: DotsRequest): void {
  writeDot(writer, from);
  writer.uint8(Number(withLive));
}

export function readDotsRequest(reader: ByteReader): DotsRequest {
  return { from: readDot(reader), withLive: reader.uint8() === 1 };
}

export function writeDotsPage(writer: ByteWriter, { seen, live, next }: DotsPage): void {
  writeContext(writer, seen);
  writeScattered(writer, live);
  if (next !== undefined) writeDot(writer, next);
}

export function readDotsPage(reader: ByteReader): DotsPage {
  const seen = readContext(reader, PAGE_DOTS_MAX);
  const live = readScattered(reader, PAGE_DOTS_MAX);
  return { seen, live, next: reader.left === 0 ? undefined : readDot(reader) };
}
