/** Corrupts a data file according to a seed: flips bits, zeroes or overwrites pages, or truncates the file. */
import { Prng } from "../../lib/sim/prng.ts";
import { BRANCH, HEADER_BYTES } from "../../lib/storage/lmdb/page-check.ts";
import { placesOf } from "../support/bytes.ts";

const PAGE_BYTES = 4_096;

const KINDS = {
  "one bit": (file: Buffer, prng: Prng) => flip(file, prng, 1, 0, file.length),
  "a few bits": (file: Buffer, prng: Prng) => flip(file, prng, prng.between(2, 20), 0, file.length),
  "bits of one page": (file: Buffer, prng: Prng) => {
    const at = pageAt(file, prng);
    return flip(file, prng, prng.between(1, 8), at, at + PAGE_BYTES);
  },
  "a byte of a page header": (file: Buffer, prng: Prng) => {
    const at = pageAt(file, prng);
    return flip(file, prng, 1, at, at + 64);
  },
  // A name occurs in a leaf, in the index, in free pages and perhaps in a branch.
  "a bit of a name": (file: Buffer, prng: Prng) => {
    const name = prng.pick([`ekey ${prng.between(10, 399)}`, `field${prng.between(10, 60)}`, `member${prng.between(10, 60)}`, "stream"]);
    const places = placesOf(file, name);
    const [offset, bit] = [prng.below(name.length), 1 << prng.below(8)];
    for (const at of places.filter(() => prng.chance(name === "stream" ? 0.01 : 0.6))) file[at + offset]! ^= bit;
    return file;
  },
  "a bit of a branch": (file: Buffer, prng: Prng) => {
    const pages = Array.from({ length: file.length / PAGE_BYTES }, (_, page) => page * PAGE_BYTES);
    for (const at of pages.filter((page) => file.readUInt16LE(page + 18) === BRANCH))
      flip(file, prng, 1, at + HEADER_BYTES + file.readUInt16LE(at + 22), at + PAGE_BYTES);
    return file;
  },
  "a zeroed sector": (file: Buffer, prng: Prng) => {
    const at = 512 * prng.below(Math.floor(file.length / 512));
    return file.fill(0, at, at + 512);
  },
  "a zeroed page": (file: Buffer, prng: Prng) => {
    const at = pageAt(file, prng);
    return file.fill(0, at, at + PAGE_BYTES);
  },
  "a page over another": (file: Buffer, prng: Prng) => {
    const from = pageAt(file, prng);
    file.copy(file, pageAt(file, prng), from, from + PAGE_BYTES);
    return file;
  },
  truncation: (file: Buffer, prng: Prng) => file.subarray(0, prng.below(file.length)),
} as const;

export type DamageKind = keyof typeof KINDS;

/** Bit flips are the most common real fault, so most seeds choose them. */
const WEIGHTED: readonly DamageKind[] = [
  ...["one bit", "one bit", "a few bits", "a few bits", "bits of one page", "bits of one page", "a byte of a page header"],
  ...["a bit of a name", "a bit of a name", "a bit of a name", "a bit of a branch"],
  ...["a zeroed sector", "a zeroed page", "a page over another", "truncation"],
] as DamageKind[];

export function damageFile(seed: number, original: Buffer): { readonly kind: DamageKind; readonly file: Buffer } {
  const prng = new Prng(`damage ${seed}`);
  const kind = prng.pick(WEIGHTED);
  return { kind, file: KINDS[kind](Buffer.from(original), prng) };
}

function flip(file: Buffer, prng: Prng, bits: number, from: number, to: number): Buffer {
  for (let i = 0; i < bits; i++) {
    const at = from + prng.below(Math.min(to, file.length) - from);
    file[at]! ^= 1 << prng.below(8);
  }
  return file;
}

function pageAt(file: Buffer, prng: Prng): number {
  return PAGE_BYTES * prng.below(Math.floor(file.length / PAGE_BYTES));
}
