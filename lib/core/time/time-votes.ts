/**
 * Decides which node's time the cluster follows. This is a pure function of the reports, so nodes with the same reports decide alike.
 *
 * - A time that has run continuously beats one that was guessed from the system clock after a boot.
 * - Among those, the majority wins, so with three or more nodes one broken clock has no effect. A time that began in the last minute is
 *   ignored if older ones exist, because it may be one node's guess that others have just copied.
 * - Without a majority (usually with two nodes): if the two agreed before, the later time wins, because a paused machine falls behind and
 *   none runs ahead. Otherwise the time that has run longer wins, because more data was written under it.
 * - If all nodes are guessing (the whole cluster was off, or is new): a guess shared by a majority of all known nodes wins. Failing that,
 *   once all nodes have reported, the time that has run longer wins.
 * - A node with a floor (time-at-start.ts) is stricter, because its cluster has data. It ignores guesses below the floor. Without a
 *   majority, a guess that is over a minute from its own is neither followed nor confirmed: either clock may be the wrong one.
 */
export const TRUST = {
  /** Taken from the system clock after a boot. */
  guessed: 0,
  /** The system clock was set while the node ran, or the machine was paused. The node cannot distinguish the two. */
  shaken: 1,
  sure: 2,
} as const;

export type Trust = (typeof TRUST)[keyof typeof TRUST];

/** Times at most this far apart count as agreeing, and converge by slewing. */
export const AGREE_MS = 1_000;

/** Among times whose ages are this close, the earliest wins: a value kept too long can still be removed later. */
const SAME_AGE_MS = 10_000;

/** A time younger than this may still be a guess that a few nodes have copied. */
const YOUNG_MS = 60_000;

/** Clocks that nobody has set for months differ by less than this. */
const NEAR_MS = 60_000;

/** One node's report, relative to the local cluster time. */
export interface Vote {
  /** The node's cluster time minus the local one. */
  readonly aheadMs: number;
  /** The node's initial guess minus the local cluster time. */
  readonly guessAheadMs: number;
  readonly errorMs: number;
  /** How long the node's time has run without a new guess, on any node. */
  readonly ageMs: number;
  readonly trust: Trust;
  /** The node's time has agreed with the local time earlier in this process's lifetime. */
  readonly hasAgreed: boolean;
}

export interface Verdict {
  /** The winning time minus the local one. */
  readonly aheadMs: number;
  readonly errorMs: number;
  readonly ageMs: number;
  readonly trust: Trust;
  /** Whether the local time agrees with the winning time within a second. */
  readonly isOurs: boolean;
}

/** `known`: the cluster size, including this node and nodes that have not reported. `floorAheadMs`: the floor minus the local time. */
export function judgeTime(ours: Vote, others: readonly Vote[], known: number, floorAheadMs: number | undefined): Verdict {
  const all = [ours, ...others];
  const trust = Math.max(...all.map((vote) => vote.trust)) as Trust;
  if (trust === TRUST.guessed) return judgeGuesses(ours, all, known, floorAheadMs);
  const pool = establishedOf(all.filter((vote) => vote.trust === trust));
  const majority = agreeing(pool);
  return verdictOf(2 * majority.length > pool.length ? majority : leadersOf(pool, ours), all.length > 1 ? TRUST.sure : trust, ours);
}

function judgeGuesses(ours: Vote, all: readonly Vote[], known: number, floorAheadMs: number | undefined): Verdict {
  const asGuess = (vote: Vote): Vote => ({ ...vote, aheadMs: vote.guessAheadMs });
  const shared = agreeing(all.filter(({ guessAheadMs }) => guessAheadMs >= (floorAheadMs ?? -Infinity) - NEAR_MS).map(asGuess));
  if (known > 1 && 2 * shared.length > known) return verdictOf(shared, TRUST.sure, ours);
  const isNear = (aheadMs: number): boolean => floorAheadMs === undefined || Math.abs(aheadMs - ours.guessAheadMs) <= NEAR_MS;
  const pool = all.filter(({ aheadMs, guessAheadMs }) => isNear(aheadMs) && isNear(guessAheadMs));
  const isCertain = known > 1 && pool.length >= known;
  return verdictOf(pool.length > 0 ? leadersOf(pool, ours) : [asGuess(ours)], isCertain ? TRUST.sure : TRUST.guessed, ours);
}

/** The largest set of votes that agree. A tie goes to the earlier time. */
export function agreeing<V extends Pick<Vote, "aheadMs" | "errorMs">>(votes: readonly V[]): V[] {
  let largest: V[] = [];
  for (const vote of [...votes].sort((a, b) => a.aheadMs - b.aheadMs)) {
    const group = votes.filter((other) => agree(vote, other));
    if (group.length > largest.length) largest = group;
  }
  return largest;
}

/** The median. */
export function medianOf(votes: readonly Pick<Vote, "aheadMs">[]): number {
  const sorted = votes.map(({ aheadMs }) => aheadMs).sort((a, b) => a - b);
  const half = (sorted.length - 1) / 2;
  return (sorted[Math.floor(half)]! + sorted[Math.ceil(half)]!) / 2;
}

function establishedOf(votes: readonly Vote[]): Vote[] {
  const oldestMs = Math.max(...votes.map(({ ageMs }) => ageMs));
  return votes.filter(({ ageMs }) => ageMs >= YOUNG_MS || oldestMs - ageMs <= SAME_AGE_MS);
}

function leadersOf(pool: readonly Vote[], ours: Vote): Vote[] {
  const isHalted = pool.length === 2 && pool.includes(ours) && pool.some(({ hasAgreed }) => hasAgreed);
  const oldestMs = Math.max(...pool.map(({ ageMs }) => ageMs));
  const leaders = isHalted ? pool : pool.filter(({ ageMs }) => oldestMs - ageMs <= SAME_AGE_MS);
  const leader = leaders.reduce((best, vote) => (vote.aheadMs > best.aheadMs === isHalted ? vote : best));
  return pool.filter((vote) => agree(vote, leader));
}

function agree(a: Pick<Vote, "aheadMs" | "errorMs">, b: Pick<Vote, "aheadMs" | "errorMs">): boolean {
  return a === b || Math.abs(a.aheadMs - b.aheadMs) <= AGREE_MS + a.errorMs + b.errorMs;
}

function verdictOf(winners: readonly Vote[], trust: Trust, ours: Vote): Verdict {
  const isOurs = winners.some((vote) => agree(vote, { aheadMs: 0, errorMs: ours.errorMs }));
  const errorMs = Math.min(...winners.map((vote) => vote.errorMs));
  // A report that took seconds to arrive agrees with a wide range, and must not shift a more precise time.
  const exact = winners.filter((vote) => vote.errorMs <= errorMs + AGREE_MS);
  return { aheadMs: medianOf(exact), errorMs, ageMs: Math.max(...winners.map(({ ageMs }) => ageMs)), trust, isOurs };
}
