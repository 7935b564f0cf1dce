/**
 * Sets of numbers as sorted ranges, such as 1–5, 8–9. Contexts are built from them (context.ts).
 *
 * There may be 100,000 ranges, but a change usually affects one place. The unaffected ranges are copied in bulk.
 */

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

/** Whether each range of `b` is contained in a range of `a`. */
export function includes(a: readonly number[], b: readonly number[]): boolean {
  let i = 0;
  for (let j = 0; j < b.length; j += 2) {
    while (i < a.length && a[i + 1]! < b[j + 1]!) i += 2;
    if (i >= a.length || a[i]! > b[j]!) return false;
  }
  return true;
}

/** The union. Only the part of `a` that `b` spans is processed. `b` must not be empty. */
export function joined(a: readonly number[], b: readonly number[]): Ranges {
  const from = firstRangeEndingAtOrAfter(a, b[0]! - 1);
  const to = endOfRangesBeginningBefore(a, b[b.length - 1]! + 2);
  if (from >= to) return a.slice(0, from).concat(b, a.slice(from));
  return isAll(a, from, to) ? union(a, b) : a.slice(0, from).concat(union(a.slice(from, to), b), a.slice(to));
}

/** The difference `a` minus `b`. Only the part of `a` that `b` spans is processed. `b` may be empty. */
export function without(a: readonly number[], b: readonly number[]): Ranges {
  if (b.length === 0) return a.slice();
  const from = firstRangeEndingAtOrAfter(a, b[0]!);
  const to = endOfRangesBeginningBefore(a, b[b.length - 1]! + 1);
  if (from >= to) return a.slice();
  return isAll(a, from, to) ? subtract(a, b) : a.slice(0, from).concat(subtract(a.slice(from, to), b), a.slice(to));
}

/** If the part is all of `a`, slicing and reassembling would only add cost. */
function isAll(a: readonly number[], from: number, to: number): boolean {
  return from === 0 && to === a.length;
}

function endOfRangesBeginningBefore(ranges: readonly number[], counter: number): number {
  const at = firstRangeEndingAtOrAfter(ranges, counter);
  return at < ranges.length && ranges[at]! < counter ? at + 2 : at;
}

/** Neither is empty. */
function union(a: readonly number[], b: readonly number[]): Ranges {
  const out: Ranges = [];
  let i = 0;
  let j = 0;
  let from = Math.min(a[0]!, b[0]!);
  let to = from;
  while (i < a.length || j < b.length) {
    const takeA = j >= b.length || (i < a.length && a[i]! <= b[j]!);
    const nextFrom = takeA ? a[i]! : b[j]!;
    const nextTo = takeA ? a[i + 1]! : b[j + 1]!;
    if (takeA) i += 2;
    else j += 2;
    if (nextFrom > to + 1) {
      out.push(from, to);
      from = nextFrom;
      to = nextTo;
    } else if (nextTo > to) to = nextTo;
  }
  out.push(from, to);
  return out;
}

function subtract(a: readonly number[], b: readonly number[]): Ranges {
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
