/** The fixed rules by which nodes choose among each other. Nodes that see the same standings come to the same result. */
import { compareClaims, type Standing } from "../../core/wire/heartbeat.ts";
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

/** Positive if `a` keeps its claim when it meets `b`. A primary beats a candidate, then more followers win, then the higher claim. */
export function compareClaimants(a: Pick<Standing, "claim" | "service">, b: Pick<Standing, "claim" | "service">): number {
  return (a.service?.followers ?? -1) - (b.service?.followers ?? -1) || compareClaims(a.claim, b.claim);
}

export function strongestClaimant(reached: readonly Reached[]): Reached | undefined {
  return reached.filter(({ standing }) => isClaimant(standing)).sort((a, b) => compareClaimants(b.standing, a.standing))[0];
}

/** A peer that follows a node which this one cannot reach. `own`: this node's instance. */
export function followerOfUnreached(reached: readonly Reached[], own: string): Reached | undefined {
  const known = new Set([own, ...reached.map(({ standing }) => standing.instance)]);
  return reached.find(({ standing }) => standing.role === "follower" && !known.has(standing.claim.instance));
}
