/** Which times agree. Each is given by how far it is ahead of the local time, and by its uncertainty. */
interface Reading {
  readonly aheadMs: number;
  readonly errorMs: number;
}

/** Times at most this far apart count as agreeing, and converge by slewing. */
export const AGREE_MS = 1_000;

/** Clocks that nobody has set for months differ by less than this. */
export const NEAR_MS = 60_000;

export function agree(a: Reading, b: Reading, withinMs = AGREE_MS): boolean {
  return Math.abs(a.aheadMs - b.aheadMs) <= withinMs + a.errorMs + b.errorMs;
}

/** The largest set of times that agree. */
export function agreeing<R extends Reading>(times: readonly R[]): R[] {
  return largestGroup(times, agree);
}

/** The largest set of clocks that lie within a minute. Errors do not count, so that an old report agrees with no more. */
export function nearGroupOf<R extends Reading>(clocks: readonly R[]): R[] {
  return largestGroup(clocks, (first, { aheadMs }) => aheadMs >= first.aheadMs && aheadMs <= first.aheadMs + NEAR_MS);
}

/** A tie goes to the earlier time. */
function largestGroup<R extends Reading>(times: readonly R[], belongs: (to: R, time: R) => boolean): R[] {
  let largest: R[] = [];
  for (const first of sorted(times)) {
    const group = times.filter((time) => belongs(first, time));
    if (group.length > largest.length) largest = group;
    if (largest.length === times.length) break;
  }
  return largest;
}

/** The earliest time, and those that agree with it. */
export function earliestOf<R extends Reading>(times: readonly R[]): R[] {
  return sorted(times).filter((time, _, [first]) => agree(time, first!));
}

export function medianOf(times: readonly Reading[]): number {
  const [inOrder, half] = [sorted(times), (times.length - 1) / 2];
  return (inOrder[Math.floor(half)]!.aheadMs + inOrder[Math.ceil(half)]!.aheadMs) / 2;
}

export function sorted<R extends Reading>(times: readonly R[]): R[] {
  return times.toSorted((a, b) => a.aheadMs - b.aheadMs);
}
