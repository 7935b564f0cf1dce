/** Sets of numbers as sorted ranges, such as 1–5, 8–9. Contexts are built from them (context.ts). */

/** Flat pairs: from, to, from, to, … */
export type Ranges = number[];

/** Index of the first range whose end is at or after the counter; the length when there is none. */
export function firstRangeEndingAtOrAfter(ranges: readonly number[], counter: number): number {
  let low = 0;
  let high = ranges.length / 2;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (ranges[2 * middle + 1]! < counter) low = middle + 1;
    else high = middle;
  }
  return 2 * low;
}

/** Adds the numbers from..to in place. Returns by how much the number of ranges has changed. */
export function insert(ranges: Ranges, from: number, to: number): number {
  const first = firstRangeEndingAtOrAfter(ranges, from - 1);
  let end = first;
  while (end < ranges.length && ranges[end]! <= to + 1) end += 2;
  if (end === first) ranges.splice(first, 0, from, to);
  else ranges.splice(first, end - first, Math.min(from, ranges[first]!), Math.max(to, ranges[end - 1]!));
  return 1 - (end - first) / 2;
}

/** The difference `a` minus `b`. */
export function without(a: readonly number[], b: readonly number[]): Ranges {
  const out: Ranges = [];
  let j = a.length === 0 ? 0 : firstRangeEndingAtOrAfter(b, a[0]!);
  for (let i = 0; i < a.length; i += 2) {
    let from = a[i]!;
    const to = a[i + 1]!;
    while (j < b.length && b[j + 1]! < from) j += 2;
    for (let k = j; k < b.length && b[k]! <= to; k += 2) {
      if (b[k]! > from) out.push(from, b[k]! - 1);
      from = b[k + 1]! + 1;
    }
    if (from <= to) out.push(from, to);
  }
  return out;
}
