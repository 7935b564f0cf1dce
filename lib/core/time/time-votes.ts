/**
 * Whose time counts, when nodes tell each other what time it is. A pure function of what they said, so that nodes which heard the same decide
 * the same.
 *
 * - A time that went on running counts before one that its node has only guessed by its own clock, after the machine was started.
 * - Of those, the time on which more than half agree. So one broken clock moves nobody, as soon as there are three nodes. A time that began within
 *   the last minute does not count beside older ones: it was somebody's guess, and whoever took it over a moment ago only repeats it.
 * - Without such a majority (two nodes, most often): when the two agreed before, the later time, because a machine that was halted falls behind
 *   and none runs ahead. Else the time that has run for longer: more was written by it.
 * - Nobody has more than a guess (the whole cluster was off, or is new): the guess that more than half of all known nodes share; without that, and
 *   when everybody was heard, the time that has run for longer.
 */
export const TRUST = {
  /** By the machine's own clock, after a start of the machine. */
  guessed: 0,
  /** The machine's clock was set while the node ran, or the machine was halted: which of the two cannot be told from inside. */
  shaken: 1,
  sure: 2,
} as const;

export type Trust = (typeof TRUST)[keyof typeof TRUST];

/** Times that are no further apart are one time, and come together slowly. */
export const AGREE_MS = 1_000;

/** Of times that have run for about as long, the earlier counts: what is kept for too long can still be removed. */
const SAME_AGE_MS = 10_000;

/** A time that has run for less than this may still be a guess that a few nodes have passed on. */
const YOUNG_MS = 60_000;

/** What one node said, by the time of the node that judges. */
export interface Vote {
  /** Its time, less ours. */
  readonly aheadMs: number;
  /** What it made of its own clock when it started, less our time. */
  readonly guessAheadMs: number;
  readonly errorMs: number;
  /** How long its time has run without a guess, by whichever nodes. */
  readonly ageMs: number;
  readonly trust: Trust;
  /** Its time was ours before, as this process remembers. */
  readonly hasAgreed: boolean;
}

export interface Verdict {
  /** The time that counts, less ours. */
  readonly aheadMs: number;
  readonly errorMs: number;
  readonly ageMs: number;
  readonly trust: Trust;
  /** Our own time is that, to a second. */
  readonly isOurs: boolean;
}

/** `known`: how many nodes there are, with this one and with those that said nothing. */
export function judgeTime(ours: Vote, others: readonly Vote[], known: number): Verdict {
  const all = [ours, ...others];
  const trust = Math.max(...all.map((vote) => vote.trust)) as Trust;
  const trusted = all.filter((vote) => vote.trust === trust);
  const isGuess = trust === TRUST.guessed;
  const pool = isGuess ? trusted : establishedOf(trusted);
  if (isGuess && known > 1) {
    const guesses = pool.map((vote) => ({ ...vote, aheadMs: vote.guessAheadMs }));
    const shared = agreeing(guesses);
    if (2 * shared.length > known) return verdictOf(shared, TRUST.sure, ours);
  }
  const majority = agreeing(pool);
  const winners = 2 * majority.length > pool.length && !isGuess ? majority : leadersOf(pool, ours);
  const isCertain = isGuess ? all.length >= known && known > 1 : all.length > 1;
  return verdictOf(winners, isCertain ? TRUST.sure : trust, ours);
}

/** The largest set of votes that say the same; of two as large, the earlier. */
export function agreeing<V extends Pick<Vote, "aheadMs" | "errorMs">>(votes: readonly V[]): V[] {
  let largest: V[] = [];
  for (const vote of [...votes].sort((a, b) => a.aheadMs - b.aheadMs)) {
    const group = votes.filter((other) => areOne(vote, other));
    if (group.length > largest.length) largest = group;
  }
  return largest;
}

/** The one in the middle; of an even number, the mean of the two. */
export function middleOf(votes: readonly Pick<Vote, "aheadMs">[]): number {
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
  return pool.filter((vote) => areOne(vote, leader));
}

function areOne(a: Pick<Vote, "aheadMs" | "errorMs">, b: Pick<Vote, "aheadMs" | "errorMs">): boolean {
  return a === b || Math.abs(a.aheadMs - b.aheadMs) <= AGREE_MS + a.errorMs + b.errorMs;
}

function verdictOf(winners: readonly Vote[], trust: Trust, ours: Vote): Verdict {
  const isOurs = winners.some((vote) => areOne(vote, { aheadMs: 0, errorMs: ours.errorMs }));
  const errorMs = Math.min(...winners.map((vote) => vote.errorMs));
  // An answer that took seconds agrees with much, and must not move a time that is known better.
  const exact = winners.filter((vote) => vote.errorMs <= errorMs + AGREE_MS);
  return { aheadMs: middleOf(exact), errorMs, ageMs: Math.max(...winners.map(({ ageMs }) => ageMs)), trust, isOurs };
}
