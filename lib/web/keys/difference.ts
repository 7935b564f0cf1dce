/**
 * A word-level diff that highlights how a key's concurrent values differ.
 *
 * It uses the longest common subsequence. A JSON string counts as one word.
 */
export interface Piece {
  readonly text: string;
  readonly differs: boolean;
}

/** Limit for the size of the LCS table. Above it, everything between the common prefix and suffix counts as different. */
const STEPS_MAX = 250_000;

/** Splits each text into shared and differing pieces. */
export function differencesIn(texts: readonly string[]): Piece[][] {
  const words = texts.map(wordsOf);
  const [first = [], ...others] = words;
  const shared = others.map((other) => sharedBy(first, other));
  const inAll = first.map((_, at) => shared.every(({ ofFirst }) => ofFirst.has(at)));
  return [piecesOf(first, (at) => !inAll[at]!), ...others.map((other, i) => piecesOf(other, (at) => !shared[i]!.ofOther.has(at)))];
}

function wordsOf(text: string): string[] {
  return text.match(/"(?:[^"\\]|\\.)*"|[\p{L}\p{N}_.+-]+|\s+|[^]/gu) ?? [];
}

interface Shared {
  readonly ofFirst: ReadonlySet<number>;
  readonly ofOther: ReadonlySet<number>;
}

/** Returns the positions of the longest common subsequence in both texts. */
function sharedBy(a: readonly string[], b: readonly string[]): Shared {
  const ofFirst = new Set<number>();
  const ofOther = new Set<number>();
  const share = (i: number, j: number): void => {
    ofFirst.add(i);
    ofOther.add(j);
  };
  let start = 0;
  while (start < a.length && start < b.length && a[start] === b[start]) share(start, start++);
  let endA = a.length;
  let endB = b.length;
  while (endA > start && endB > start && a[endA - 1] === b[endB - 1]) share(--endA, --endB);
  const rows = endA - start;
  const columns = endB - start;
  if (rows * columns > STEPS_MAX) return { ofFirst, ofOther };
  // lengths[i][j] is the LCS length of the suffixes that start at i and j.
  const lengths = Array.from({ length: rows + 1 }, () => new Uint16Array(columns + 1));
  for (let i = rows - 1; i >= 0; i--) {
    for (let j = columns - 1; j >= 0; j--) {
      const isSame = a[start + i] === b[start + j];
      lengths[i]![j] = isSame ? lengths[i + 1]![j + 1]! + 1 : Math.max(lengths[i + 1]![j]!, lengths[i]![j + 1]!);
    }
  }
  for (let i = 0, j = 0; i < rows && j < columns;) {
    if (a[start + i] === b[start + j]) share(start + i++, start + j++);
    else if (lengths[i + 1]![j]! >= lengths[i]![j + 1]!) i++;
    else j++;
  }
  return { ofFirst, ofOther };
}

function piecesOf(words: readonly string[], differsAt: (at: number) => boolean): Piece[] {
  const pieces: { text: string; differs: boolean }[] = [];
  words.forEach((word, at) => {
    const last = pieces.at(-1);
    const differs = differsAt(at);
    if (last?.differs === differs) last.text += word;
    else pieces.push({ text: word, differs });
  });
  return pieces;
}
