/** The fixed rules by which nodes choose among each other. Nodes that see the same standings come to the same result. */
import { compareClaims, type Claim } from "../../core/wire/heartbeat.ts";
import { isClaimant, type Reached } from "./peer.ts";

/** How well a node is suited to take over. Any node can, because it repairs first, but that takes longer the more it lacks. */
export const READINESS = { never: 0, diskFull: 1, empty: 2, behind: 3, current: 4 } as const;

export interface Contender {
  readonly id: string;
  readonly instance: string;
  readonly readiness: number;
}

export function contenderOf({ member, standing }: Reached): Contender {
  return { id: member.id, instance: standing.instance, readiness: standing.readiness };
}

/** The node that should claim: a named successor, or else the readiest, or else the one with the lowest id. */
export function bestOf<T extends Contender>(contenders: readonly T[], successors: readonly string[] = []): T | undefined {
  const isNamed = ({ instance }: Contender): number => Number(successors.includes(instance));
  const able = contenders.filter(({ readiness }) => readiness > READINESS.never);
  return able.sort((a, b) => isNamed(b) - isNamed(a) || b.readiness - a.readiness || (a.id + a.instance < b.id + b.instance ? -1 : 1))[0];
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
 * The claimant that would win among the peers. A standing can be older than a takeover, so followers do not count if they are known to
 * have accepted a higher claim. `own`: this node.
 */
export function strongestClaimant(reached: readonly Reached[], own: Acceptor): (Strength & { readonly peer: Reached }) | undefined {
  const nodes = [own, ...reached.map(({ member, standing }) => ({ id: member.id, claim: standing.claim }))];
  const claimants = reached.filter(({ standing }) => isClaimant(standing));
  const strengths = claimants.map((peer) => {
    const { claim, service } = peer.standing;
    const hasLeft = (id: string): boolean => nodes.some((node) => node.id === id && compareClaims(node.claim, claim) > 0);
    return { peer, claim, followers: service?.followers.filter((id) => !hasLeft(id)).length ?? -1 };
  });
  return strengths.sort((a, b) => compareStrength(b, a))[0];
}

interface Acceptor {
  readonly id: string;
  readonly claim: Claim;
}

/** A peer that follows a node which this one cannot reach. `own`: this node's instance. */
export function followerOfUnreached(reached: readonly Reached[], own: string): Reached | undefined {
  const known = new Set([own, ...reached.map(({ standing }) => standing.instance)]);
  return reached.find(({ standing }) => standing.role === "follower" && !known.has(standing.claim.instance));
}
