/**
 * Turns a store's hash into a fingerprint that people can compare at a glance: a pattern, a colour and a pronounceable word.
 *
 * Equal hashes give equal fingerprints. Different hashes that are shown together differ in at least two of the three parts. The pattern
 * serves colour-blind users, and the word serves screen readers.
 */
export interface Fingerprint {
  /** A 5×5 grid, mirrored left to right. */
  readonly cells: readonly boolean[];
  /** An index below COLOURS. */
  readonly colour: number;
  readonly word: string;
}

export const COLOURS = 8;

const CONSONANTS = "bdfgklmnprst";
const VOWELS = "aeiou";

/** Maps hashes to fingerprints. Pass all visible hashes at once, so that a collision gets another colour or a longer word. */
export function fingerprintsOf(hashes: readonly (string | undefined)[]): ReadonlyMap<string, Fingerprint> {
  const prints = new Map<string, Fingerprint>();
  for (const hash of hashes) {
    if (hash === undefined || prints.has(hash)) continue;
    const others = [...prints.values()];
    const shape = hash32(hash, 1);
    const sound = hash32(hash, 2);
    let colour = shape % COLOURS;
    if (others.length < COLOURS) while (others.some((other) => other.colour === colour)) colour = (colour + 3) % COLOURS;
    let syllables = 2;
    while (syllables < 4 && others.some(({ word }) => word === wordOf(sound, syllables))) syllables++;
    prints.set(hash, { cells: cellsOf(shape >>> 3), colour, word: wordOf(sound, syllables) });
  }
  return prints;
}

/** Uses three bits per row. Avoids an empty or full grid, which would not look like a pattern. */
function cellsOf(bits: number): boolean[] {
  const fifteen = bits & 0x7fff;
  const drawn = fifteen === 0 || fifteen === 0x7fff ? 0x2a95 : fifteen;
  return Array.from({ length: 25 }, (_, at) => {
    const row = Math.floor(at / 5);
    const column = at % 5;
    return ((drawn >>> (row * 3 + (column > 2 ? 4 - column : column))) & 1) === 1;
  });
}

function wordOf(bits: number, syllables: number): string {
  let word = "";
  for (let rest = bits, left = syllables; left > 0; left--) {
    word += CONSONANTS[rest % CONSONANTS.length]!;
    rest = Math.floor(rest / CONSONANTS.length);
    word += VOWELS[rest % VOWELS.length]!;
    rest = Math.floor(rest / VOWELS.length);
  }
  return word;
}

/** A 32-bit hash: FNV-1a followed by the MurmurHash3 finalizer. */
function hash32(text: string, seed: number): number {
  let hash = 0x811c9dc5 ^ seed;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
