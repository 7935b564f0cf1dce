/**
 * Draws members with equal chance. A source numbers its candidates, which are its members and the rows that it hides, such as expired
 * fields. A draw takes the candidate at a random rank, and is repeated for a hidden one.
 */
import { isNewStep, type Steps } from "../steps.ts";
import type { Held, MemberSource } from "./source.ts";

/** After this many times the expected misses in a row, the source has changed meanwhile. */
const MISSES_FACTOR = 32;

/** One draw takes as long as reading this many members. */
export const DRAW_ITEMS = 16;

/** Undefined if the draws would not get on. Distinct members should be at most half of all. */
export function* drawByRank(source: MemberSource, count: number, mayRepeat: boolean, random: () => number): Steps<Held[] | undefined> {
  const candidates = yield* source.candidates();
  // Among many hidden rows, reading all members is quicker than the misses.
  const hiddenPerMember = candidates.count / source.count - 1;
  if (DRAW_ITEMS * count * hiddenPerMember > source.count) return undefined;
  const drawn = new Map<string | number, Held>();
  for (let misses = 0, draws = 0; drawn.size < count;) {
    if (candidates.count === 0 || misses > (MISSES_FACTOR * candidates.count) / source.count) return undefined;
    // In ascending order, each rank is counted from the one before.
    const ranks = Float64Array.from({ length: count - drawn.size }, () => Math.floor(random() * candidates.count)).sort();
    const before = drawn.size;
    for (const rank of ranks) {
      if (isNewStep(DRAW_ITEMS * ++draws)) yield;
      const member = yield* candidates.at(rank);
      if (member !== undefined) drawn.set(mayRepeat ? drawn.size : member.id, member);
    }
    misses = drawn.size > before ? 0 : misses + ranks.length;
  }
  return drawAmong([...drawn.values()], count, false, random);
}

/** Reorders `members`. */
export function drawAmong(members: Held[], count: number, mayRepeat: boolean, random: () => number): Held[] {
  const indexFrom = (from: number): number => from + Math.floor(random() * (members.length - from));
  if (mayRepeat) return Array.from({ length: members.length === 0 ? 0 : count }, () => members[indexFrom(0)]!);
  const wanted = Math.min(count, members.length);
  for (let i = 0; i < wanted; i++) {
    const other = indexFrom(i);
    [members[i], members[other]] = [members[other]!, members[i]!];
  }
  return members.slice(0, wanted);
}
