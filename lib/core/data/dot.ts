/**
 * A dot identifies one write: its writer, and a counter. No two writes have the same dot.
 *
 * The writer is not the node but its incarnation, a random number that the node generates after each start. A data folder restored from a
 * backup looks exactly like one that was only restarted, so continuing the old counter could reuse dots. Only a peer can let a run continue
 * the last one's (lib/cluster/replica/batons.ts). Each incarnation costs about 11 bytes in every context.
 *
 * In memory an incarnation is a string of eight characters, one per byte, because it is part of many keys. It is displayed as 16
 * hexadecimal digits.
 */
import type { Random } from "../ports.ts";

/** Eight characters, each 0–255: 64 random bits, most significant first. */
export type Incarnation = string;

export interface Dot {
  readonly incarnation: Incarnation;
  /** 1 to COUNTER_MAX. */
  readonly counter: number;
}

/** A counter is 32 bits on disk and on the wire; a node that reaches the end takes a new incarnation. */
export const COUNTER_MAX = 0xffff_ffff;

/** Eight bytes of incarnation and four of counter: a byte string whose order is (incarnation, counter). */
export type DotKey = string;

export function newIncarnation(random: Random): Incarnation {
  return uint32Chars(random.uint32()) + uint32Chars(random.uint32());
}

/** The low half of the incarnation. With the counter it forms a dot's 64-bit id in sketches. */
export function incarnationLow32(incarnation: Incarnation): number {
  return readUint32(incarnation, 4);
}

export function dotKey(incarnation: Incarnation, counter: number): DotKey {
  return incarnation + uint32Chars(counter);
}

export function dotOfKey(key: DotKey): Dot {
  return { incarnation: key.slice(0, 8), counter: readUint32(key, 8) };
}

/** The counter of a dot at the end of a longer key. */
export function counterAtEnd(key: string): number {
  return readUint32(key, key.length - 4);
}

export function sameDot(a: Dot, b: Dot): boolean {
  return a.counter === b.counter && a.incarnation === b.incarnation;
}

export function compareDots(a: Dot, b: Dot): number {
  if (a.incarnation !== b.incarnation) return a.incarnation < b.incarnation ? -1 : 1;
  return a.counter - b.counter;
}

export function includesDot(dots: readonly Dot[], dot: Dot): boolean {
  for (const other of dots) if (sameDot(other, dot)) return true;
  return false;
}

/** Whether a version vector covers the dot. */
export function isCovered(vector: readonly Dot[], { incarnation, counter }: Dot): boolean {
  return vector.some((last) => last.incarnation === incarnation && last.counter >= counter);
}

/** Like `isCovered`, for many dots and a vector that may be long. */
export function coverageBy(vector: readonly Dot[]): (dot: Dot) => boolean {
  const last = new Map<Incarnation, number>();
  for (const { incarnation, counter } of vector) last.set(incarnation, Math.max(counter, last.get(incarnation) ?? 0));
  return ({ incarnation, counter }) => (last.get(incarnation) ?? 0) >= counter;
}

/** The display format: `00c0ffee00c0ffee:7`. */
export function formatDot(dot: Dot): string {
  return `${formatIncarnation(dot.incarnation)}:${dot.counter}`;
}

export function formatIncarnation(incarnation: Incarnation): string {
  return Buffer.from(incarnation, "latin1").toString("hex");
}

/** Parses 16 hexadecimal digits; the inverse of `formatIncarnation`. */
export function incarnationIn(digits: string): Incarnation {
  return Buffer.from(digits, "hex").toString("latin1");
}

function uint32Chars(value: number): string {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255);
}

function readUint32(text: string, at: number): number {
  return ((text.charCodeAt(at) << 24) | (text.charCodeAt(at + 1) << 16) | (text.charCodeAt(at + 2) << 8) | text.charCodeAt(at + 3)) >>> 0;
}
