/**
 * What this node knows while it leads under one claim. It decides which replies may be sent: those up to the commit position, while the
 * lease lasts. Both need one follower, or with voters a quorum. Without voters, the node goes on alone if it has no follower.
 */
import type { PrimaryEvent } from "../../core/interface/primary.ts";
import type { Now } from "../../core/ports.ts";
import { invariant } from "../../core/history/invariant.ts";
import { sameClaim, type Claim, type LeaderReport } from "../../core/wire/heartbeat.ts";
import type { Pusher } from "../push/pusher.ts";
import { SLOW_FACTOR, type ElectionPeer, type SentHeartbeat } from "./peer.ts";
import { leaseMsOf } from "./vote.ts";
import type { Voters } from "./voters/voters.ts";

/** The share of a follower's promise on which the primary relies. The rest allows for clocks that run at different speeds. */
const LEASE_SHARE = 0.9;

const NOTHING = -1;

interface Progress {
  readonly instance: string;
  /** The follower held all changes up to this position at a time when it had accepted no later claim. */
  confirmed: number;
  /** It accepts no other claim until then. */
  leaseMs: number;
}

export class LeaderState {
  readonly claim: Claim;
  readonly sinceMs: number;
  /** Covers every batch that has been given to the storage, and so all that a reply can have seen. */
  position: number;
  /** Replies up to this position may be sent. */
  commitPosition = NOTHING;
  /** New requests wait, so that the claim can end with everything confirmed. */
  isHolding = false;
  /** `drained`: nothing was unconfirmed at the end. */
  end: "drained" | "deposed" | undefined;
  readonly #pusher: Pusher;
  readonly #failoverMs: number;
  readonly #progress = new Map<ElectionPeer, Progress>();
  #quorum: Voters | undefined;
  #leaseMs = -Infinity;
  /** The position at which this node went on alone. Undefined while replies wait for a follower. */
  #aloneFrom: number | undefined;
  /** This node was paused, and has not heard from all peers since. */
  #isInDoubt = false;
  /** When replies last had what they waited for. */
  #supportedMs: number;
  /** When this node could last expect a lease: at its start, or after a pause. */
  #awakeMs: number;
  /** When a follower last fetched entries by a repair, or took a push that ends at no point. */
  #repairedMs = -Infinity;
  #hadSecondCopy = false;

  constructor(claim: Claim, pusher: Pusher, failoverMs: number, sinceMs: number, now: Now) {
    this.claim = claim;
    this.sinceMs = sinceMs;
    this.#pusher = pusher;
    this.#failoverMs = failoverMs;
    this.#supportedMs = this.#awakeMs = now.monotonicMs;
    pusher.requireRepair();
    this.position = pusher.position;
  }

  get isAlone(): boolean {
    return this.#aloneFrom !== undefined;
  }

  get isDrained(): boolean {
    return this.commitPosition >= this.#pusher.position;
  }

  /** The nodes that hold the commit position. */
  get copies(): number {
    let copies = 1;
    for (const { confirmed } of this.#progress.values()) if (confirmed >= Math.max(0, this.commitPosition)) copies++;
    return copies;
  }

  /** From now on, replies need a quorum of this list. */
  requireQuorum(quorum: Voters, nowMs: number): void {
    this.#quorum = quorum;
    this.#aloneFrom = undefined;
    this.#supportedMs = this.#awakeMs = nowMs;
    for (const progress of this.#progress.values()) progress.leaseMs = Math.min(progress.leaseMs, nowMs + this.#leaseFor(undefined));
    this.#leaseMs = this.#agreed(Infinity, ({ leaseMs }) => leaseMs);
  }

  /** Whether this node may answer: no other can have taken over. Without voters, that holds only for the nodes in its reach. */
  isSure(nowMs: number): boolean {
    return this.isAlone ? !this.#isInDoubt : nowMs < this.#leaseMs;
  }

  /** Whether the quorum has confirmed nothing for a lease. New requests then wait, so that few writes can end without an answer. */
  isStalled(nowMs: number): boolean {
    return (
      this.#quorum !== undefined && this.commitPosition < this.position && nowMs - this.#supportedMs >= leaseMsOf(this.#failoverMs, true)
    );
  }

  /** With voters: why this node must resign. */
  whyUnsupported(nowMs: number): string | undefined {
    if (this.#quorum === undefined) return undefined;
    const followedMs = Math.max(this.#leaseMs - this.#leaseFor(undefined), this.#awakeMs);
    if (nowMs - followedMs >= this.#failoverMs) return `no majority has followed it for ${this.#failoverMs / 1000} s`;
    const limitMs = SLOW_FACTOR * this.#failoverMs;
    return nowMs - Math.max(this.#supportedMs, this.#repairedMs) >= limitMs
      ? `no majority has confirmed for ${limitMs / 1000} s`
      : undefined;
  }

  isFollowing(peer: ElectionPeer, nowMs: number): boolean {
    return peer.isReached(nowMs) && sameClaim(peer.state.claim, this.claim) && nowMs < this.#progressOf(peer).leaseMs;
  }

  /** The position up to which the peer's confirmations count. Negative if it does not follow, or has missed something. */
  confirmedBy(peer: ElectionPeer, nowMs: number): number {
    if (!this.isFollowing(peer, nowMs)) return NOTHING;
    return Math.min(this.#progressOf(peer).confirmed, this.#pusher.confirmedBy(peer.member.address));
  }

  /** The peer has caught up by a repair. That counts once it has answered another heartbeat under this claim. */
  needsHeartbeat(peer: ElectionPeer, nowMs: number): boolean {
    const held = this.#pusher.confirmedBy(peer.member.address);
    return this.isFollowing(peer, nowMs) && peer.lastSent === undefined && held > this.#progressOf(peer).confirmed;
  }

  report(peers: readonly ElectionPeer[], nowMs: number): LeaderReport {
    return {
      sinceMs: this.sinceMs,
      isHolding: this.isHolding,
      followers: peers.filter((peer) => this.isFollowing(peer, nowMs)).map(({ member }) => member.id),
      hasSecondCopy: this.#secondCopy(peers, nowMs) !== undefined,
      copies: peers.filter((peer) => this.confirmedBy(peer, nowMs) >= 0).map(({ member }) => member.id),
    };
  }

  /** The peer has answered a heartbeat as a follower of this claim. */
  onPromise(peer: ElectionPeer, { sentMs, held }: SentHeartbeat, nowMs: number): void {
    this.#progressOf(peer).leaseMs = sentMs + this.#leaseFor(peer);
    this.#leaseMs = Math.max(
      this.#leaseMs,
      this.#agreed(Infinity, ({ leaseMs }) => leaseMs),
    );
    this.onConfirmed(peer, held, nowMs);
  }

  onConfirmed(peer: ElectionPeer, position: number, nowMs: number): void {
    const progress = this.#progressOf(peer);
    progress.confirmed = Math.max(progress.confirmed, position);
    this.#commit(nowMs);
  }

  onCatchingUp(nowMs: number): void {
    this.#repairedMs = nowMs;
  }

  /** Call this before the batch's pushes are built. */
  hurry(now: Now): void {
    if (!this.isAlone && !this.isDrained) this.#pusher.hurry(this.#peersNeeded, now);
  }

  endBatch(nowMs: number): void {
    this.position = this.#pusher.position;
    if (this.isAlone && !this.#isInDoubt) this.commitPosition = this.position;
    if (this.#quorum?.names.length === 1) this.#commit(nowMs);
  }

  restartTimers(nowMs: number): void {
    this.#isInDoubt = true;
    this.#awakeMs = nowMs;
    this.extendWait(nowMs);
  }

  /** The time so far does not count against the followers. */
  extendWait(nowMs: number): void {
    this.#supportedMs = nowMs;
  }

  /** Without voters it goes on alone, or stops doing so. That must not happen while a rival is in reach. */
  review(peers: readonly ElectionPeer[], now: Now): PrimaryEvent[] {
    const nowMs = now.monotonicMs;
    if (peers.every((peer) => peer.isReached(nowMs) || peer.isAbsent(nowMs))) this.#isInDoubt = false;
    if (peers.some((peer) => this.isFollowing(peer, nowMs) && this.confirmedBy(peer, nowMs) < 0)) this.#pusher.hurry(1, now);
    if (peers.some((peer) => this.confirmedBy(peer, nowMs) >= (this.#aloneFrom ?? Infinity))) {
      this.#aloneFrom = undefined;
      this.#supportedMs = nowMs;
    }
    if (this.commitPosition >= this.position && nowMs < this.#leaseMs) this.#supportedMs = nowMs;
    if (this.#quorum !== undefined) return [];
    const why = this.isAlone ? undefined : this.#whyAlone(peers, nowMs);
    if (why === undefined) return this.#reportSecondCopy(peers, nowMs);
    this.#aloneFrom = this.position;
    this.#hadSecondCopy = false;
    return [{ kind: "primary-alone", why }];
  }

  /** The pusher picks the fastest peers. If some peer's vote does not count, those may not be enough. */
  get #peersNeeded(): number {
    const quorum = this.#quorum;
    if (quorum === undefined) return 1;
    for (const peer of this.#progress.keys()) if (peer.member.isUp && !quorum.isCounted(peer)) return Infinity;
    return quorum.counts ? quorum.majority - 1 : Infinity;
  }

  /** The highest value that enough followers have reached. `own`: this node's. */
  #agreed(own: number, valueOf: (progress: Progress) => number): number {
    const peers = [...this.#progress.keys()];
    const ofPeer = (peer: ElectionPeer): number => valueOf(this.#progressOf(peer));
    return this.#quorum?.agreedValue(own, peers, ofPeer) ?? Math.max(...peers.map(ofPeer));
  }

  #commit(nowMs: number): void {
    const position = this.#agreed(this.#pusher.position, ({ confirmed }) => confirmed);
    if (position <= this.commitPosition) return;
    invariant(this.end === undefined, "a primary confirms nothing after its term has ended");
    this.commitPosition = position;
    if (nowMs < this.#leaseMs) this.#supportedMs = nowMs;
  }

  #leaseFor(peer: ElectionPeer | undefined): number {
    return LEASE_SHARE * leaseMsOf(Math.min(this.#failoverMs, peer?.options?.failoverMs ?? Infinity), this.#quorum !== undefined);
  }

  #whyAlone(peers: readonly ElectionPeer[], nowMs: number): string | undefined {
    if (peers.every(({ isOutside }) => isOutside)) return "no other member runs with a primary";
    if (peers.every((peer) => peer.isAbsent(nowMs))) return "no other member answers";
    // A follower that has confirmed before and still answers heartbeats is probably busy, for example with a repair after a large write.
    const isSlow = (peer: ElectionPeer): boolean => this.isFollowing(peer, nowMs) && this.#progressOf(peer).confirmed >= 0;
    const limitMs = peers.some(isSlow) ? SLOW_FACTOR * this.#failoverMs : this.#failoverMs;
    return nowMs - this.#supportedMs >= limitMs ? `no follower has confirmed for ${limitMs / 1000} s` : undefined;
  }

  #reportSecondCopy(peers: readonly ElectionPeer[], nowMs: number): PrimaryEvent[] {
    const follower = this.#hadSecondCopy ? undefined : this.#secondCopy(peers, nowMs);
    if (follower === undefined) return [];
    this.#hadSecondCopy = true;
    return [{ kind: "primary-second-copy", follower: follower.named }];
  }

  #secondCopy(peers: readonly ElectionPeer[], nowMs: number): ElectionPeer | undefined {
    return this.isAlone ? undefined : peers.find((peer) => this.confirmedBy(peer, nowMs) >= Math.max(0, this.commitPosition));
  }

  /** A restarted peer starts again from nothing, because it may have lost its disk. */
  #progressOf(peer: ElectionPeer): Progress {
    const instance = peer.state?.instance ?? "";
    let progress = this.#progress.get(peer);
    if (progress?.instance !== instance) this.#progress.set(peer, (progress = { instance, confirmed: NOTHING, leaseMs: -Infinity }));
    return progress;
  }
}
