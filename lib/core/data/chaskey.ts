/**
 * Chaskey: a keyed hash built from 32-bit additions, rotations and XORs, which are fast in JavaScript (Mouha et al., "Chaskey: An Efficient
 * MAC Algorithm for 32-bit Microcontrollers", SAC 2014). With 12 rounds it is ISO/IEC 29192-6.
 *
 * Used for the short inputs of every write, such as dots and tokens. One SHA-256 call costs as much as ten Chaskey blocks.
 */

const BLOCK_BYTES = 16;
const ROUNDS = 12;

/** The Chaskey permutation, in place. `state`: four words. */
export function permute(state: Uint32Array, rounds: number): void {
  let a = state[0]! | 0;
  let b = state[1]! | 0;
  let c = state[2]! | 0;
  let d = state[3]! | 0;
  for (let round = 0; round < rounds; round++) {
    a = (a + b) | 0;
    b = ((b << 5) | (b >>> 27)) ^ a;
    a = (a << 16) | (a >>> 16);
    c = (c + d) | 0;
    d = ((d << 8) | (d >>> 24)) ^ c;
    a = (a + d) | 0;
    d = ((d << 13) | (d >>> 19)) ^ a;
    c = (c + b) | 0;
    b = ((b << 7) | (b >>> 25)) ^ c;
    c = (c << 16) | (c >>> 16);
  }
  state[0] = a;
  state[1] = b;
  state[2] = c;
  state[3] = d;
}

/** The four little-endian words of a 16-byte key. */
export function wordsOf(key: Uint8Array): Uint32Array {
  const view = new DataView(key.buffer, key.byteOffset, 16);
  return Uint32Array.from([0, 4, 8, 12], (at) => view.getUint32(at, true));
}

/** Chaskey-12 with a 16-byte key. The result stays in `lanes`, least significant byte first, until the next call. */
export class Chaskey {
  readonly lanes = new Uint32Array(4);
  readonly #key: Uint32Array;
  /** Subkeys for a full and for a partial last block. */
  readonly #fullKey: Uint32Array;
  readonly #partKey: Uint32Array;

  constructor(key: Uint8Array) {
    this.#key = wordsOf(key);
    this.#fullKey = doubled(this.#key);
    this.#partKey = doubled(this.#fullKey);
  }

  /** Hashes the first `length` bytes. */
  hash(bytes: Uint8Array, length = bytes.length): void {
    const { lanes } = this;
    lanes.set(this.#key);
    let at = 0;
    for (; length - at > BLOCK_BYTES; at += BLOCK_BYTES) {
      mix(lanes, bytes, at, at + BLOCK_BYTES);
      permute(lanes, ROUNDS);
    }
    const left = length - at;
    mix(lanes, bytes, at, length);
    if (left < BLOCK_BYTES) lanes[left >>> 2]! ^= 1 << (8 * (left & 3));
    this.#finish(left < BLOCK_BYTES ? this.#partKey : this.#fullKey);
  }

  /** Hashes three words, the 12 bytes of a dot. */
  hashWords(first: number, second: number, third: number): void {
    const { lanes } = this;
    const key = this.#key;
    lanes[0] = key[0]! ^ first;
    lanes[1] = key[1]! ^ second;
    lanes[2] = key[2]! ^ third;
    lanes[3] = key[3]! ^ 1;
    this.#finish(this.#partKey);
  }

  #finish(subkey: Uint32Array): void {
    add(this.lanes, subkey);
    permute(this.lanes, ROUNDS);
    add(this.lanes, subkey);
  }
}

function add(lanes: Uint32Array, subkey: Uint32Array): void {
  lanes[0]! ^= subkey[0]!;
  lanes[1]! ^= subkey[1]!;
  lanes[2]! ^= subkey[2]!;
  lanes[3]! ^= subkey[3]!;
}

function mix(lanes: Uint32Array, bytes: Uint8Array, from: number, to: number): void {
  for (let at = from; at < to; at++) lanes[(at - from) >>> 2]! ^= bytes[at]! << (8 * ((at - from) & 3));
}

/** Multiplies by x in GF(2^128). */
function doubled(key: Uint32Array): Uint32Array {
  const [a = 0, b = 0, c = 0, d = 0] = key;
  return Uint32Array.of((a << 1) ^ (d >>> 31 === 1 ? 0x87 : 0), (b << 1) | (a >>> 31), (c << 1) | (b >>> 31), (d << 1) | (c >>> 31));
}
