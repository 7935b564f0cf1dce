/** How nodes rank each other and their claims. Nodes that see the same states come to the same result. */
import { compareClaims, type Claim } from "../../core/wire/heartbeat.ts";
import { isClaimant, type Reached } from "./peer.ts";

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

export function highestOf(claims: readonly Claim[]): Claim {
  return claims.reduce((highest, claim) => (compareClaims(claim, highest) > 0 ? claim : highest));
}

/** What counts when two claims meet. A candidate has -1 followers, so that it loses to any primary. */
export interface Strength {
  readonly claim: Claim;
  readonly followers: number;
}

/** Positive if `a` keeps its claim. Two copies of one folder can claim the same term under the same id, so the process breaks that tie. */
export function compareStrength(a: Strength, b: Strength): number {
  const byProcess = Number(a.claim.instance > b.claim.instance) - Number(a.claim.instance < b.claim.instance);
  return a.followers - b.followers || compareClaims(a.claim, b.claim) || byProcess;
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
