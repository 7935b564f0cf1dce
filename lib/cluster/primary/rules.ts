/** The fixed rules by which nodes choose among each other. Nodes that see the same states come to the same result. */
import { compareClaims, type Claim } from "../../core/wire/heartbeat.ts";
import { comparePoints, isUnder, type Office, type Point } from "../../core/wire/point.ts";
import { isClaimant, type Reached } from "./peer.ts";
import type { Voters } from "./voters.ts";

/**
 * How well a node is suited to take over. Any node can, because it repairs first, but that takes longer the more it lacks.
 * `last`: its disk is full, or it has just failed in the role.
 */
export const PRIORITY = { never: 0, last: 1, empty: 2, behind: 3, current: 4 } as const;

export interface Contender {
  readonly id: string;
  readonly instance: string;
  readonly priority: number;
}

export function contenderOf({ member, state }: Reached): Contender {
  return { id: member.id, instance: state.instance, priority: state.priority };
}

/** The node that should claim: a named successor, or else the readiest, or else the one with the lowest id. */
export function bestOf<T extends Contender>(contenders: readonly T[], successors: readonly string[] = []): T | undefined {
  const isNamed = ({ instance }: Contender): number => Number(successors.includes(instance));
  const able = contenders.filter(({ priority }) => priority > PRIORITY.never);
  return able.sort((a, b) => isNamed(b) - isNamed(a) || b.priority - a.priority || (a.id + a.instance < b.id + b.instance ? -1 : 1))[0];
}

/** `by-points`: with the data that it has. `by-merging`: when it has fetched that of its voters. */
export type WayToWin = "by-points" | "by-merging" | "none";

/** What a candidate's copy stands for. */
export interface OwnCopy {
  /** The id of its node. */
  readonly id: string;
  /** See `Lineage.announced`. */
  readonly history: string | undefined;
  readonly point: Point | undefined;
  readonly doubt: Office | undefined;
}

/**
 * Raft's election restriction: a vote counts only if the voter's point is not later than the candidate's. A voter in doubt may have confirmed
 * more than its point, so its vote needs more proof, unless all voters take part.
 */
export function hasWon(voters: Voters, own: OwnCopy, votes: readonly Reached[]): boolean {
  const notAhead = votes.filter(({ point }) => comparePoints(point, own.point) <= 0);
  const sure = notAhead.filter(({ copy }) => copy?.doubt === undefined || covers(own, copy.doubt));
  return voters.isQuorum(sure, own.doubt === undefined) || voters.isEveryone(notAhead);
}

/** Whether the copy holds all that was acknowledged under the claim: it has a point of a later primary, or was that primary. */
function covers({ id, point, doubt }: OwnCopy, claim: Office): boolean {
  if (point === undefined) return false;
  return compareClaims(point, claim) > 0 || (isUnder(point, claim) && claim.id === id && doubt === undefined);
}

/**
 * How a node with one history can win. Without a majority that counts, it needs all voters. If one of them has no point in its
 * history, no point proves that it covers all acknowledged writes, so nothing may be discarded.
 */
export function wayToWin(voters: Voters, own: OwnCopy, reached: readonly Reached[]): WayToWin {
  const others = reached.filter(({ voter }) => voters.names.includes(voter!.name));
  // Only a copy with a history can tell which others are strangers.
  if (own.history === undefined && others.some(({ history }) => history !== undefined)) return "none";
  const lacksPoint = own.point === undefined || others.some(({ point }) => point?.history !== own.point!.history);
  if (lacksPoint && !voters.isMajority(reached)) return voters.mayClaim(reached) ? "by-merging" : "none";
  return own.point !== undefined && hasWon(voters, own, reached) ? "by-points" : "none";
}

/** What counts when two claims meet. A candidate has -1 followers, so that it loses to any primary. */
export interface Strength {
  readonly claim: Claim;
  readonly followers: number;
}

/** Positive if `a` keeps its claim. */
export function compareStrength(a: Strength, b: Strength): number {
  return a.followers - b.followers || compareClaims(a.claim, b.claim);
}

/**
 * The claimant that would win among the peers. A state can be older than a takeover, so followers do not count if they are known to
 * have accepted a higher claim. `own`: this node.
 */
export function strongestClaimant(
  reached: readonly Reached[],
  own: Acceptor,
  countsFollowers: boolean,
): (Strength & { readonly peer: Reached }) | undefined {
  const nodes = [own, ...reached.map(({ member, state }) => ({ id: member.id, claim: state.claim }))];
  const claimants = reached.filter(({ state }) => isClaimant(state));
  const strengths = claimants.map((peer) => {
    const { claim, report } = peer.state;
    const hasLeft = (id: string): boolean => nodes.some((node) => node.id === id && compareClaims(node.claim, claim) > 0);
    return { peer, claim, followers: countsFollowers ? (report?.followers.filter((id) => !hasLeft(id)).length ?? -1) : 0 };
  });
  return strengths.sort((a, b) => compareStrength(b, a))[0];
}

interface Acceptor {
  readonly id: string;
  readonly claim: Claim;
}

/** A peer that follows a node which this one cannot reach. `own`: this node's instance. */
export function followerOfUnreached(reached: readonly Reached[], own: string): Reached | undefined {
  const known = new Set([own, ...reached.map(({ state }) => state.instance)]);
  return reached.find(({ state }) => state.role === "follower" && !known.has(state.claim.instance));
}
