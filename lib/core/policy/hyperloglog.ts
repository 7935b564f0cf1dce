/**
 * HyperLogLogs in Redis's string format, and their merge rule: concurrent ones are one value, their union.
 *
 * The format is a header of 16 bytes ("HYLL", the encoding, three unused bytes, a cached count) and 16,384 registers.
 *
 *   dense    six bits for each register, the low bits first
 *   sparse   runs of registers: 00nnnnnn and 01nnnnnn nnnnnnnn are n + 1 zeros, 1vvvvvnn is n + 1 times the value v + 1
 */
import type { Sibling, Siblings } from "../data/entry.ts";

export const INDEX_BITS = 14;
export const REGISTERS = 2 ** INDEX_BITS;

const MAGIC = Buffer.from("HYLL");
const HEADER_BYTES = 16;
const ENCODING_AT = 4;
const COUNT_AT = 8;
const DENSE = 0;
const SPARSE = 1;
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * 6) / 8;

/** Set in the last byte of the header while the cached count is out of date. */
const STALE = 0x80;

/** Redis's default for hll-sparse-max-bytes. */
const SPARSE_BYTES_MAX = 3_000;
const SPARSE_VALUE_MAX = 32;

/** Says nothing about the runs of a sparse value, which `include` checks. */
export function hasHyperLogLogHeader(bytes: Uint8Array): boolean {
  if (bytes.length < HEADER_BYTES || MAGIC.compare(bytes, 0, MAGIC.length) !== 0) return false;
  return bytes[ENCODING_AT] === SPARSE || (bytes[ENCODING_AT] === DENSE && bytes.length === DENSE_BYTES);
}

/** The count that Redis has left in the header, if it is up to date. */
export function cachedCountIn(bytes: Uint8Array): bigint | undefined {
  return (bytes[HEADER_BYTES - 1]! & STALE) === 0 ? Buffer.from(bytes.subarray(0, HEADER_BYTES)).readBigInt64LE(COUNT_AT) : undefined;
}

/** Keeps its registers in the dense encoding, so that adding to a stored value costs two copies and no conversion. */
export class HyperLogLog {
  /** Each register is read as two bytes, so the last one needs a spare byte. */
  readonly #dense = Buffer.alloc(DENSE_BYTES + 1);
  #isEmpty = true;
  /** As in Redis, a dense value never becomes sparse again. */
  #isDense = false;

  /** Takes the larger of each register. `bytes` must have a valid header. Returns false, and changes nothing, if they are corrupt. */
  include(bytes: Uint8Array): boolean {
    if (bytes[ENCODING_AT] === DENSE) this.#includeDense(bytes);
    else if (forEachRun(bytes, () => undefined)) forEachRun(bytes, (index, value) => this.raise(index, value));
    else return false;
    return true;
  }

  register(index: number): number {
    return registerIn(this.#dense, index);
  }

  /** Returns whether the register has changed. */
  raise(index: number, value: number): boolean {
    const rise = value - this.register(index);
    if (rise <= 0) return false;
    const at = HEADER_BYTES + ((6 * index) >> 3);
    this.#dense.writeUInt16LE(this.#dense.readUInt16LE(at) + (rise << ((6 * index) & 7)), at);
    this.#isEmpty = false;
    return true;
  }

  encode(): Buffer {
    const bytes = (this.#isDense ? undefined : encodeSparse(this)) ?? Buffer.from(this.#dense.subarray(0, DENSE_BYTES));
    bytes.set(MAGIC);
    bytes[HEADER_BYTES - 1] = STALE;
    return bytes;
  }

  #includeDense(bytes: Uint8Array): void {
    if (this.#isEmpty) this.#dense.set(bytes.subarray(HEADER_BYTES), HEADER_BYTES);
    else for (let index = 0; index < REGISTERS; index++) this.raise(index, registerIn(bytes, index));
    this.#isEmpty = false;
    this.#isDense = true;
  }
}

function registerIn(dense: Uint8Array, index: number): number {
  const at = HEADER_BYTES + ((6 * index) >> 3);
  return ((dense[at]! | ((dense[at + 1] ?? 0) << 8)) >> ((6 * index) & 7)) & 63;
}

/** Visits the registers that are not zero. Returns whether the runs cover exactly all registers. */
function forEachRun(bytes: Uint8Array, visit: (index: number, value: number) => void): boolean {
  let index = 0;
  let at = HEADER_BYTES;
  while (at < bytes.length && index < REGISTERS) {
    const code = bytes[at++]!;
    if (code >= 0x80) for (let left = (code & 3) + 1; left > 0; left--) visit(index++, ((code >> 2) & 31) + 1);
    else if (code >= 0x40) index += (((code & 63) << 8) | (bytes[at++] ?? 0)) + 1;
    else index += code + 1;
  }
  return at === bytes.length && index === REGISTERS;
}

/** Undefined if the registers need the dense encoding. */
function encodeSparse(sketch: HyperLogLog): Buffer | undefined {
  const codes: number[] = [];
  for (let index = 0; index < REGISTERS;) {
    const value = sketch.register(index);
    const runMax = Math.min(value === 0 ? REGISTERS : 4, REGISTERS - index);
    let run = 1;
    while (run < runMax && sketch.register(index + run) === value) run++;
    if (value > 0) codes.push(0x80 | ((value - 1) << 2) | (run - 1));
    else if (run > 64) codes.push(0x40 | ((run - 1) >> 8), (run - 1) & 0xff);
    else codes.push(run - 1);
    if (value > SPARSE_VALUE_MAX || HEADER_BYTES + codes.length > SPARSE_BYTES_MAX) return undefined;
    index += run;
  }
  const bytes = Buffer.alloc(HEADER_BYTES + codes.length);
  bytes[ENCODING_AT] = SPARSE;
  bytes.set(codes, HEADER_BYTES);
  return bytes;
}

/** The siblings that are read as one union; none unless there are at least two. Corrupt ones are ordinary strings. */
export function concurrentHyperLogLogs(live: Siblings): Siblings {
  const isIntact = ({ value }: Sibling): boolean =>
    hasHyperLogLogHeader(value) && (value[ENCODING_AT] === DENSE || forEachRun(value, () => undefined));
  const found = live.length < 2 ? [] : live.filter(isIntact);
  return found.length < 2 ? [] : found;
}

/** Copies of one value keep its exact bytes, whatever it is. */
export function unionOf(logs: Siblings): Pick<Sibling, "contentType" | "value"> {
  if (logs.every(({ digest }) => digest === logs[0]!.digest)) return logs[0]!;
  const union = new HyperLogLog();
  for (const { value } of logs) union.include(value);
  return { contentType: "application/octet-stream", value: union.encode() };
}
