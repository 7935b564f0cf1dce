/**
 * Finds out when other nodes hold all that this node has now. Each proof makes them repair from this node, so callers share one: those that
 * come while a proof is under way wait for the next.
 */
import { setTimeout as pause } from "node:timers/promises";
import { StopCheck } from "../../cluster/maintenance/stop-check.ts";
import type { Node } from "../../cluster/node/node.ts";
import { FullCopy } from "../../cluster/replica/full-copy.ts";
import type { Peer, Replica } from "../../cluster/replica/replica.ts";
import { BoundedMap } from "../../core/bounded-map.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Clock } from "../../core/ports.ts";

const WAIT_MS = 3_000;
const POLL_MS = 20;

/** Different lists of peers. */
const SERIES_MAX = 64;

/** The proofs for one list of peers, numbered from 1. */
interface Series {
  readonly id: string;
  begun: number;
  proven: number;
  /** Of the proof under way. */
  isProven: (() => boolean) | undefined;
}

/** Resolves with undefined once they do. After 3 s it resolves with a ticket, with which the next call goes on. */
export type AskSynced = (names: readonly string[], ticket: string | undefined) => Promise<string | undefined>;

export function createSynced(node: Node, clock: Clock, stopping: AbortSignal): AskSynced {
  const all = new BoundedMap<string, Series>(SERIES_MAX);
  return async (names, ticket) => {
    checkNames(node, names);
    const key = JSON.stringify(names.toSorted());
    const series = all.getOrInsertComputed(key, () => ({ id: crypto.randomUUID(), begun: 0, proven: 0, isProven: undefined }));
    all.renew(key, series);
    const [id, number] = ticket?.split(".") ?? [];
    const needed = Math.min(series.begun + 1, (id === series.id && Number(number)) || Infinity);
    for (const untilMs = performance.now() + WAIT_MS; performance.now() < untilMs; await pause(POLL_MS)) {
      if (stopping.aborted) throw new ConcordError("stopping", "this node is stopping");
      if (series.isProven?.() === true) Object.assign(series, { proven: series.begun, isProven: undefined });
      if (series.proven >= needed) return undefined;
      if (series.isProven === undefined) Object.assign(series, { begun: series.begun + 1, isProven: proofOf(node, clock, names) });
    }
    return `${series.id}.${needed}`;
  };
}

function proofOf(node: Node, clock: Clock, names: readonly string[]): () => boolean {
  const check = new StopCheck(node, clock);
  if (names.length === 0) return check.prove((peer) => hubsOf(node).includes(peer));
  const proofs = names.map((name) => check.prove((peer) => isCalled(peer, name)));
  return () => proofs.filter((isProven) => !isProven()).length === 0;
}

/** Another laptop may be in reach while the office is not, so the configured peers come first. On a ring, any holder counts. */
function hubsOf({ replica }: Node): Peer[] {
  const hubs = replica.membership.peers().filter(({ isSpoke }) => !isSpoke);
  const listed = hubs.filter((peer) => peer.listed);
  return listed.length > 0 && !isRing(replica) ? listed : hubs;
}

function isCalled(peer: Peer, name: string): boolean {
  return peer.name === name || peer.routes.includes(name);
}

/** A peer that has never answered may turn out to have any name. */
function checkNames(node: Node, names: readonly string[]): void {
  const peers = node.replica.membership.peers();
  if (names.length > 0 && isRing(node.replica))
    throw new ConcordError("invalid", "no node of a ring holds all keys; name no peer, to wait for a second copy of each");
  if (names.length === 0 && hubsOf(node).length === 0)
    throw new ConcordError("invalid", "this node has no hub or other peer to wait for; give it one, or name the spokes to wait for");
  const unknown = names.find((name) => !peers.some((peer) => peer.name === "" || isCalled(peer, name)));
  if (unknown === undefined) return;
  const known = peers.length === 0 ? "it has none" : `its peers are ${peers.map(({ name }) => name).join(", ")}`;
  throw new ConcordError("invalid", `${JSON.stringify(unknown)} is no peer of this node; ${known}`);
}

function isRing({ placement }: Replica): boolean {
  return !(placement instanceof FullCopy);
}
