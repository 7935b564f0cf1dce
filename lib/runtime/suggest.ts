/**
 * Finds the closest known name for a "did you mean …?" hint.
 *
 * Case, dashes and underscores are ignored, so --pingFreq and --ping-freq both find --pingfreq. Up to a third of the letters may differ.
 * Beyond that, a suggestion is more likely to mislead than to help.
 */
const WRONG_SHARE_MAX = 1 / 3;

export function suggest(written: string, known: readonly string[]): string | undefined {
  const wanted = normalise(written);
  let best: string | undefined;
  let bestDistance = Infinity;
  for (const name of known) {
    const candidate = normalise(name);
    const allowed = Math.max(1, Math.floor(Math.max(wanted.length, candidate.length) * WRONG_SHARE_MAX));
    // A prefix also matches: --ping suggests --pingfreq.
    const distance = wanted.length >= 3 && candidate.startsWith(wanted) ? 0.5 : editDistance(wanted, candidate);
    if (distance <= allowed && distance < bestDistance) {
      best = name;
      bestDistance = distance;
    }
  }
  return best;
}

function normalise(name: string): string {
  return name.toLowerCase().replace(/[-_]/g, "");
}

/** Counts insertions, deletions, substitutions and swaps of adjacent letters (optimal string alignment distance). */
export function editDistance(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  const at = (i: number, j: number): number => rows[i]?.[j] ?? 0;
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    rows.push(row);
    for (let j = 1; j <= b.length; j++) {
      const replaced = at(i - 1, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1);
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? at(i - 2, j - 2) + 1 : Infinity;
      row.push(Math.min(at(i - 1, j) + 1, at(i, j - 1) + 1, replaced, swapped));
    }
  }
  return at(a.length, b.length);
}
