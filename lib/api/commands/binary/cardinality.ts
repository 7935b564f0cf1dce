/** The arithmetic of a HyperLogLog. The hash and the estimator are those of Redis, so that both give the same counts. */
import { INDEX_BITS, REGISTERS, type HyperLogLog } from "../../../core/policy/hyperloglog.ts";

/** The bits of a hash that are left after the register's index. */
const RANK_BITS = 64 - INDEX_BITS;

/** Returns whether a register has changed. */
export function addElement(sketch: HyperLogLog, element: Buffer): boolean {
  const { high, low } = murmurHash64A(element);
  const lowRest = low >>> INDEX_BITS;
  const zeros = lowRest === 0 ? 32 - INDEX_BITS + trailingZeros(high) : trailingZeros(lowRest);
  return sketch.raise(low & (REGISTERS - 1), zeros + 1);
}

function trailingZeros(word: number): number {
  return word === 0 ? 32 : 31 - Math.clz32(word & -word);
}

/** A 64-bit number in two halves, because BigInt would allocate at every step. */
class Word {
  high: number;
  low: number;

  constructor(high: number, low: number) {
    this.high = high;
    this.low = low;
  }

  xor(other: Word): this {
    this.high ^= other.high;
    this.low ^= other.low;
    return this;
  }

  /** Multiplies by MurmurHash's constant, modulo 2^64. */
  multiply(): this {
    const factorHigh = 0xc6a4a793;
    const factorLow = 0x5bd1e995;
    // The upper half of low × factorLow, from two products that are exact in a double.
    const carry = Math.floor(((this.low >>> 16) * factorLow + Math.floor(((this.low & 0xffff) * factorLow) / 0x10000)) / 0x10000);
    this.high = (Math.imul(this.high, factorLow) + Math.imul(this.low, factorHigh) + carry) | 0;
    this.low = Math.imul(this.low, factorLow);
    return this;
  }

  /** x ^= x >> 47. */
  fold(): this {
    this.low ^= this.high >>> 15;
    return this;
  }
}

const SEED = new Word(0, 0xadc83b19);

function murmurHash64A(bytes: Buffer): Word {
  const hash = new Word(0, bytes.length).multiply().xor(SEED);
  let at = 0;
  for (; at + 8 <= bytes.length; at += 8)
    hash.xor(new Word(bytes.readInt32LE(at + 4), bytes.readInt32LE(at)).multiply().fold().multiply()).multiply();
  const left = bytes.length - at;
  if (left > 0) hash.xor(new Word(left > 4 ? bytes.readUIntLE(at + 4, left - 4) : 0, bytes.readUIntLE(at, Math.min(left, 4)))).multiply();
  return hash.fold().multiply().fold();
}

/** The improved raw estimator of "New cardinality estimation algorithms for HyperLogLog sketches" (arXiv:1702.01284). */
export function estimate(sketch: HyperLogLog): number {
  const histogram = new Uint32Array(64);
  for (let index = 0; index < REGISTERS; index++) histogram[sketch.register(index)]!++;
  let sum = REGISTERS * tau(1 - histogram[RANK_BITS + 1]! / REGISTERS);
  for (let rank = RANK_BITS; rank >= 1; rank--) sum = (sum + histogram[rank]!) / 2;
  sum += REGISTERS * sigma(histogram[0]! / REGISTERS);
  return Math.round(((0.5 / Math.LN2) * REGISTERS * REGISTERS) / sum);
}

/** The correction for registers that are still zero. */
function sigma(share: number): number {
  if (share === 1) return Infinity;
  for (let power = share * share, weight = 1, sum = share; ; power *= power, weight *= 2) {
    const next = sum + power * weight;
    if (next === sum) return sum;
    sum = next;
  }
}

/** The correction for registers that are full. */
function tau(share: number): number {
  if (share === 0 || share === 1) return 0;
  for (let root = Math.sqrt(share), weight = 0.5, sum = 1 - share; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) ** 2 * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
