/** Raft's election restriction, with points in place of log positions: who can win, and how. */
import { areRelated } from "../../../core/history/lineage.ts";
import { compareClaims } from "../../../core/wire/heartbeat.ts";
import { comparePoints, isUnder, type Office, type Point } from "../../../core/wire/point.ts";
import type { Reached } from "../peer.ts";
import type { Voters } from "./voters.ts";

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
 * Without a majority that counts, a node needs all voters. If one of them has no point in its history, no point proves that it covers all
 * acknowledged writes, so nothing may be discarded.
 */
export function wayToWin(voters: Voters, own: OwnCopy, reached: readonly Reached[]): WayToWin {
  const others = reached.filter((peer) => voters.isListed(peer));
  // Only a copy with a history can tell which others are strangers.
  if (own.history === undefined && others.some(({ history }) => history !== undefined)) return "none";
  const lacksPoint = own.point === undefined || others.some(({ point }) => point?.history !== own.point?.history);
  if (lacksPoint && !voters.isMajority(reached)) return voters.mayClaim(reached) ? "by-merging" : "none";
  return hasWon(voters, own, reached) ? "by-points" : "none";
}

/**
 * A vote counts only if the voter's point is not later than the candidate's. A voter in doubt may have confirmed more than its point, so
 * its vote needs more proof, unless all voters take part.
 */
export function hasWon(voters: Voters, own: OwnCopy, votes: readonly Reached[]): boolean {
  const ownPoint = own.point;
  if (ownPoint === undefined) return false;
  const related = votes.filter(({ point }) => point === undefined || areRelated(point.history, ownPoint.history));
  const notAhead = related.filter(({ point }) => !isAhead(point, ownPoint));
  const sure = notAhead.filter(({ copy }) => copy?.doubt === undefined || covers(own, copy.doubt));
  return voters.isQuorum(sure, own.doubt === undefined) || voters.isEveryone(notAhead);
}

function isAhead(theirs: Point | undefined, own: Point): boolean {
  return theirs !== undefined && comparePoints(theirs, own) > 0;
}

/** Whether the copy holds all that was acknowledged under the claim: it has a point of a later primary, or was that primary. */
function covers({ id, point, doubt }: OwnCopy, claim: Office): boolean {
  if (point === undefined) return false;
  return compareClaims(point, claim) > 0 || (isUnder(point, claim) && claim.id === id && doubt === undefined);
}
