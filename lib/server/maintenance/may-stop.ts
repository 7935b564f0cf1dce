/**
 * Answers whether this node may be stopped, or its disk replaced.
 *
 * The proof that the peers hold its data is the one that a primary asks of its followers (cluster/repair/push-stream.ts): the node opens a
 * gap in its pushes, and each peer closes it with the receipt of a repair, or with an equal digest and context. That covers deletions, and
 * the writes of other nodes. The proof ends at a position in the log of changes, so later writes do not hold it up.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Node } from "../../cluster/node/node.ts";
import type { Copy } from "../../cluster/replica/copy.ts";
import type { ClusterMember } from "../../cluster/replica/replica.ts";
import type { Clock } from "../../core/ports.ts";
import type { NodeParts } from "../parts.ts";

export interface MayStopDeps {
  readonly node: Pick<Node, "replica" | "primary" | "tick">;
  readonly clock: Clock;
  readonly parts: Pick<NodeParts, "whyNeeded">;
}

/** How long one request waits for the receipts. */
const RESPONSE_WAIT_MS = 3_000;
const POLL_MS = 20;

/** A request within this time continues an unfinished proof. Starting over could keep a large ring from ever finishing one. */
const RESUME_MS = 10_000;

/** The returned function resolves with the reasons against stopping, each a clause. */
export function createMayStop({ node, clock, parts }: MayStopDeps): () => Promise<string[]> {
  const { placement } = node.replica;
  let unfinishedMs = -Infinity;

  const obstacles = (): string[] => {
    const reasons = parts.whyNeeded();
    const isAlone = [...placement.copies].some((copy) => holdersOf(copy).length === 0);
    return reasons.length === 0 && isAlone ? ["no other node that is up has a copy of its data"] : reasons;
  };
  /** Returns a function that lists the holders whose proof is missing. */
  const askForProof = (): (() => ClusterMember[]) => {
    const now = clock.now();
    // A primary opened the gaps when it took over, and has pushed everything since. New ones would hold up its replies.
    const primary = node.primary?.route === "here" ? node.primary : undefined;
    const startsOver = now.monotonicMs - unfinishedMs > RESUME_MS && primary === undefined;
    const positions = new Map<Copy, number>();
    for (const copy of placement.copies) {
      if (startsOver) copy.pusher.requireRepair();
      copy.pusher.hurry(Infinity, now);
      positions.set(copy, copy.pusher.position);
    }
    unfinishedMs = now.monotonicMs;
    node.tick();
    const isSilent = (peer: string): boolean => primary?.status().reached.every(({ address }) => address !== peer) === true;
    const missingFor = (copy: Copy) =>
      holdersOf(copy).filter(({ address }) => copy.pusher.confirmedBy(address) < (positions.get(copy) ?? 0) || isSilent(address));
    return () => [...new Set([...placement.copies].flatMap(missingFor))];
  };
  return async () => {
    if (obstacles().length > 0) return obstacles();
    const missing = askForProof();
    const untilMs = performance.now() + RESPONSE_WAIT_MS;
    while (missing().length > 0 && performance.now() < untilMs) await pause(POLL_MS);
    if (missing().length === 0) unfinishedMs = -Infinity;
    return [
      ...obstacles(),
      ...missing().map(({ name, address }) => `${name || address} has not confirmed yet that it holds all of this node's data`),
    ];
  };
}

/** The peers that are up, serve the same keys, and get this copy's pushes. */
function holdersOf({ peers }: Copy): ClusterMember[] {
  const targets = new Set(peers.members().map(({ address }) => address));
  return peers.readable().filter(({ address, isUp }) => isUp && targets.has(address));
}
