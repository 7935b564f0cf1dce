/**
 * Finds out whether other nodes hold this node's data, so that it may be stopped and its disk deleted.
 *
 * The proof is the one that a primary asks of its followers (../push/push-stream.ts): the node opens a gap in its pushes, and each peer
 * closes it with the receipt of a repair, or with an equal digest and context. That covers deletions, and the writes of other nodes. The
 * proof ends at a position in the log of changes, so later writes do not hold it up.
 *
 * With one history nobody repairs from a follower, so its proof is a point that the peers' heartbeats must reach.
 *
 * Each peer must also answer a new ping. Its pong shows that the process that gave the proof still runs, and whether its copy counts.
 */
import type { Clock } from "../../core/ports.ts";
import type { Unfit } from "../../core/wire/extras.ts";
import { isUnder, type Point } from "../../core/wire/point.ts";
import type { Node } from "../node/node.ts";
import type { Copy } from "../replica/copy.ts";
import type { Peer } from "../replica/replica.ts";

/** A question within this time continues an unfinished proof. Starting over could keep a large ring from ever finishing one. */
const RESUME_MS = 10_000;

/** A stop within this time of a question continues even a finished proof, because it has no time for a long one. */
const STOP_RESUME_MS = 60_000;

/** A peer is asked for its receipt only for some seconds after each request. */
const HURRY_EVERY_MS = 1_000;

const UNFIT_CLAUSES: Readonly<Record<Unfit, string>> = {
  leaving: "is stopping or leaving",
  full: "has a full disk",
  damaged: "has damaged keys",
  memory: "keeps its data only in memory",
};

export interface StopVerdict {
  /** Why the other copies are not enough, each a clause. */
  readonly reasons: readonly string[];
  /** Answers are outstanding that may change the verdict. */
  readonly isPending: boolean;
}

export interface StopQuestion {
  /** About the data that the node had when it was asked. Call it until nothing is pending. */
  poll(): StopVerdict;
  /** Also about the writes that the node has accepted since. For a node that has stopped. */
  readonly conclude: () => readonly string[];
  /** Whether answers are outstanding that may change the conclusion. */
  readonly isPending: () => boolean;
}

export class StopCheck {
  readonly #node: Pick<Node, "replica" | "primary" | "tick" | "operate">;
  readonly #clock: Clock;
  /** Each holder's instance when the proof began. */
  #instances = new Map<Peer, string>();
  /** On a follower: the point (core/history/history.ts) that the peers must reach, and the position of its own log that this proves. */
  #followed: { readonly point: Point; readonly position: number } | undefined;
  #askedMs = -Infinity;
  /** The last verdict was final. */
  #isFinished = false;

  constructor(node: Pick<Node, "replica" | "primary" | "tick" | "operate">, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  ask(): StopQuestion {
    return this.#ask({ resumes: !this.#isFinished, withinMs: RESUME_MS });
  }

  /** From now on the peers do not count this node, so two nodes that stop together cannot rely on each other. */
  askBeforeStop(): StopQuestion {
    this.#node.replica.isStopping = true;
    return this.#ask({ resumes: true, withinMs: STOP_RESUME_MS });
  }

  /**
   * Begins a proof of its own, for which only the chosen peers repair. Returns a function to poll: whether each copy, as it is now, is held
   * by one of them. A peer that is down has a gap when it returns.
   */
  prove(isChosen: (peer: Peer) => boolean): () => boolean {
    const proofs = new Map(this.#copies.map((copy) => [copy, { position: copy.pusher.position, asked: new Set<Peer>() }]));
    let hurriedMs = -Infinity;
    const isHeld = (copy: Copy): boolean => {
      const { position, asked } = proofs.get(copy)!;
      const chosen = holdersOf(copy).filter(isChosen);
      for (const peer of chosen) if (!asked.has(peer) && this.#node.primary?.route !== "here") copy.pusher.requireRepair(peer.address);
      for (const peer of chosen) asked.add(peer);
      return chosen.some((peer) => this.#heldBy(peer, copy) >= position);
    };
    return () => {
      // A ring gives up a copy only on a receipt.
      const current = new Set(this.#copies);
      for (const copy of proofs.keys()) if (!current.has(copy) || isHeld(copy)) proofs.delete(copy);
      const { monotonicMs } = this.#clock.now();
      if (proofs.size === 0 || monotonicMs - hurriedMs < HURRY_EVERY_MS) return proofs.size === 0;
      hurriedMs = monotonicMs;
      this.#hurry();
      return false;
    };
  }

  /** Undefined if the peer's copy counts. A node that has no disk itself may rely on another one without. */
  whyUnfit({ name, address, unfit }: Peer): string | undefined {
    if (unfit === undefined || (unfit === "memory" && this.#node.replica.isInMemory)) return undefined;
    return `${name || address} ${UNFIT_CLAUSES[unfit]}`;
  }

  get #copies(): Copy[] {
    return [...this.#node.replica.placement.copies];
  }

  #ask({ resumes, withinMs }: { resumes: boolean; withinMs: number }): StopQuestion {
    const askedMs = this.#clock.now().monotonicMs;
    if (!resumes || askedMs - this.#askedMs > withinMs) this.#beginProof();
    this.#hurry();
    this.#askedMs = askedMs;
    this.#isFinished = false;
    const positions = new Map(this.#copies.map((copy) => [copy, copy.pusher.position]));
    const judgeAll = () => this.#judge(askedMs, ({ pusher }) => pusher.position);
    return {
      poll: () => this.#judge(askedMs, (copy) => positions.get(copy) ?? 0),
      conclude: () => judgeAll().reasons,
      isPending: () => judgeAll().isPending,
    };
  }

  #beginProof(): void {
    this.#instances = new Map(this.#copies.flatMap(holdersOf).map((peer) => [peer, peer.instance]));
    this.#followed = undefined;
    for (const { pusher, senders } of this.#copies) {
      senders.clear();
      // A primary opened the gaps when it took over, and has pushed everything since. New ones would hold up its replies.
      if (this.#node.primary?.route !== "here") pusher.requireRepair();
    }
  }

  /** Asks all peers for their receipts now. */
  #hurry(): void {
    for (const { pusher } of this.#copies) pusher.hurry(Infinity, this.#clock.now());
    this.#node.tick();
  }

  /** What a node has sent since the proof began is safe only as long as that node has it. */
  #hasLostSource(present: ReadonlySet<Peer>): boolean {
    if ([...this.#instances].some(([peer, instance]) => !present.has(peer) || peer.instance !== instance)) return true;
    const peers = this.#node.replica.membership.peers();
    const senders = this.#copies.flatMap((copy) => [...copy.senders]);
    return senders.some(([peer, instance]) => peer?.isUp !== true || peer.instance !== instance || !peers.includes(peer));
  }

  /** The position of this node's log that the peer is known to hold. */
  #heldBy(peer: Peer, { store: { history }, pusher }: Copy): number {
    // A follower uses its first intact point under each primary, so that later writes do not hold up the proof.
    const point = history?.isLeading === false && !history.isTorn ? history.point : undefined;
    if (point !== undefined && !isUnder(this.#followed?.point, point)) this.#followed = { point, position: pusher.position };
    const followed = this.#followed;
    const hasPoint = followed !== undefined && this.#node.replica.primary!.hasStored(peer, followed.point);
    return Math.max(pusher.confirmedBy(peer.address), hasPoint ? followed.position : -1);
  }

  #judge(askedMs: number, positionOf: (copy: Copy) => number): StopVerdict {
    const present = new Set(this.#copies.flatMap(holdersOf));
    if (this.#hasLostSource(present)) {
      this.#beginProof();
      this.#hurry();
    }
    const { primary } = this.#node;
    // A primary counts only the peers that follow it.
    const followers = primary?.route === "here" ? primary.status().reached : undefined;
    const reasons = new Set<string>();
    const silent = new Set([...present].filter(({ answeredPingMs }) => answeredPingMs < askedMs));
    const follows = (peer: Peer): boolean => followers?.some(({ address }) => address === peer.address) ?? true;
    const hasConfirmed = (peer: Peer, copy: Copy): boolean =>
      !silent.has(peer) && this.#heldBy(peer, copy) >= positionOf(copy) && follows(peer);
    let isPending = false;
    for (const copy of this.#copies) {
      const holders = holdersOf(copy);
      const fit = holders.filter((peer) => this.whyUnfit(peer) === undefined);
      const missing = fit.filter((peer) => !hasConfirmed(peer, copy));
      if (holders.length === 0) reasons.add("no other node that is up has a copy of its data");
      if (fit.length === 0) for (const peer of holders) reasons.add(this.whyUnfit(peer)!);
      for (const { name, address } of missing)
        reasons.add(`${name || address} has not confirmed yet that it holds all of this node's data`);
      // An unfit holder may report in its next pong that it is fit again.
      isPending ||= fit.length === 0 ? holders.some((peer) => silent.has(peer)) : missing.length > 0;
    }
    const unpinged = [...silent].filter(({ ping }) => ping === undefined);
    if (unpinged.length > 0) this.#node.operate({ type: "ping", peers: unpinged.map(({ address }) => address) });
    this.#isFinished = !isPending;
    return { reasons: [...reasons], isPending };
  }
}

/** The peers that are up, serve the same keys, and get this copy's pushes. */
function holdersOf({ peers }: Copy): Peer[] {
  const targets = new Set(peers.targets().map(({ address }) => address));
  return peers.readable().filter(({ address, isUp }) => isUp && targets.has(address));
}
