/**
 * A store's hash, to be seen and to be said: a pattern, a colour and a word.
 *
 * Nobody compares forty digits. Equal hashes give the same three, and different ones differ in at least two of them where they are shown together: whoever sees no
 * colours has the pattern and the word, and whoever sees nothing has the word.
 */
export interface Print {
  /** Five rows of five, the right half as the left one in a mirror. */
  readonly cells: readonly boolean[];
  /** One of COLOURS. */
  readonly colour: number;
  readonly word: string;
}

export const COLOURS = 8;

const CONSONANTS = "bdfgklmnprst";
const VOWELS = "aeiou";

/** By hash. Give all that are seen at once: one that would look like another gets the next colour, and a longer word. */
export function printsOf(hashes: readonly (string | undefined)[]): ReadonlyMap<string, Print> {
  const prints = new Map<string, Print>();
  for (const hash of hashes) {
    if (hash === undefined || prints.has(hash)) continue;
    const others = [...prints.values()];
    const [shape, sound] = [mixed(hash, 1), mixed(hash, 2)];
    let colour = shape % COLOURS;
    if (others.length < COLOURS) while (others.some((other) => other.colour === colour)) colour = (colour + 3) % COLOURS;
    let syllables = 2;
    while (syllables < 4 && others.some(({ word }) => word === wordOf(sound, syllables))) syllables++;
    prints.set(hash, { cells: cellsOf(shape >>> 3), colour, word: wordOf(sound, syllables) });
  }
  return prints;
}

/** Fifteen bits, of which each row takes three. None is empty or full: they would look like no pattern. */
function cellsOf(bits: number): boolean[] {
  const fifteen = bits & 0x7fff;
  const drawn = fifteen === 0 || fifteen === 0x7fff ? 0x2a95 : fifteen;
  return Array.from({ length: 25 }, (_, at) => {
    const [row, column] = [Math.floor(at / 5), at % 5];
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

/** 32 bits that depend on every character (FNV-1a, and the last steps of MurmurHash3). */
function mixed(text: string, seed: number): number {
  let hash = 0x811c9dc5 ^ seed;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
