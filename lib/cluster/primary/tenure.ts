/**
 * The time for which this node serves under one claim. It decides which replies may be sent: those that a follower has confirmed, while
 * that follower's promise lasts, or all of them once the node has gone on alone.
 */
import type { PrimaryEvent } from "../../core/interface/primary.ts";
import type { Now } from "../../core/ports.ts";
import { sameClaim, type Claim, type Service } from "../../core/wire/heartbeat.ts";
import type { Pusher } from "../repair/pusher.ts";
import { SLOW_FACTOR, type Peer, type Question } from "./peer.ts";

/** The share of a follower's promise on which the primary relies. The rest allows for clocks that run at different speeds. */
const LEASE_SHARE = 0.9;

const NOTHING = -1;

interface Follower {
  readonly instance: string;
  /** It held all changes up to this position at a time when it had accepted no later claim. */
  confirmed: number;
  /** It accepts no other claim until then. */
  leaseMs: number;
}

export class Tenure {
  readonly claim: Claim;
  readonly sinceMs: number;
  /** Covers every batch that has been given to the storage, and so all that a reply can have seen. */
  position: number;
  /** Replies up to this position may be sent. */
  released = NOTHING;
  /** New requests wait, so that the claim can end with everything confirmed. */
  isHolding = false;
  /** `drained`: nothing was unconfirmed at the end. */
  end: "drained" | "deposed" | undefined;
  readonly #pusher: Pusher;
  readonly #failoverMs: number;
  readonly #followers = new Map<Peer, Follower>();
  #leaseMs = -Infinity;
  /** The position at which this node went on alone. Undefined while replies wait for a follower. */
  #aloneFrom: number | undefined;
  /** This node was paused, and has not heard from all peers since. */
  #isInDoubt = false;
  /** When replies last had what they waited for. */
  #supportedMs: number;
  #hadSecondCopy = false;

  constructor(claim: Claim, pusher: Pusher, failoverMs: number, sinceMs: number, now: Now) {
    this.claim = claim;
    this.sinceMs = sinceMs;
    this.#pusher = pusher;
    this.#failoverMs = failoverMs;
    this.#supportedMs = now.monotonicMs;
    pusher.requireRepair();
    this.position = pusher.position;
  }

  get isAlone(): boolean {
    return this.#aloneFrom !== undefined;
  }

  get isDrained(): boolean {
    return this.released >= this.#pusher.position;
  }

  /** Whether this node may answer: nobody in its reach can have taken over. */
  isSure(nowMs: number): boolean {
    return this.isAlone ? !this.#isInDoubt : nowMs < this.#leaseMs;
  }

  /** The position up to which the peer's confirmations count. Negative if it does not follow, or has missed something. */
  confirmedBy(peer: Peer, nowMs: number): number {
    if (!this.#isFollowing(peer, nowMs)) return NOTHING;
    return Math.min(this.#followerOf(peer).confirmed, this.#pusher.confirmedBy(peer.member.address));
  }

  /** The peer has caught up by a repair. That counts once it has answered another heartbeat under this claim. */
  needsQuestion(peer: Peer, nowMs: number): boolean {
    const held = this.#pusher.confirmedBy(peer.member.address);
    return this.#isFollowing(peer, nowMs) && peer.lastQuestion === undefined && held > this.#followerOf(peer).confirmed;
  }

  service(peers: readonly Peer[], nowMs: number): Service {
    return {
      sinceMs: this.sinceMs,
      isHolding: this.isHolding,
      followers: peers.filter((peer) => this.#isFollowing(peer, nowMs)).map(({ member }) => member.id),
      hasSecondCopy: this.#secondCopy(peers, nowMs) !== undefined,
      copies: peers.filter((peer) => this.confirmedBy(peer, nowMs) >= 0).map(({ member }) => member.id),
    };
  }

  /** The peer has answered a heartbeat as a follower of this claim. */
  onPromise(peer: Peer, { sentMs, held }: Question, nowMs: number): void {
    const leaseMs = sentMs + LEASE_SHARE * Math.min(this.#failoverMs, peer.options?.failoverMs ?? Infinity);
    this.#followerOf(peer).leaseMs = leaseMs;
    this.#leaseMs = Math.max(this.#leaseMs, leaseMs);
    this.onConfirmed(peer, held, nowMs);
  }

  onConfirmed(peer: Peer, position: number, nowMs: number): void {
    const follower = this.#followerOf(peer);
    follower.confirmed = Math.max(follower.confirmed, position);
    if (position <= this.released) return;
    this.released = position;
    if (nowMs < this.#leaseMs) this.#supportedMs = nowMs;
  }

  /** Call this before the batch's pushes are built. */
  hurry(now: Now): void {
    if (!this.isAlone && !this.isDrained) this.#pusher.hurry(1, now);
  }

  endBatch(): void {
    this.position = this.#pusher.position;
    if (this.isAlone && !this.#isInDoubt) this.released = this.position;
  }

  restartTimers(nowMs: number): void {
    this.#isInDoubt = true;
    this.extendWait(nowMs);
  }

  /** The time so far does not count against the followers. */
  extendWait(nowMs: number): void {
    this.#supportedMs = nowMs;
  }

  /** Goes on alone, or stops doing so. Call this only while no rival is in reach. */
  review(peers: readonly Peer[], now: Now): PrimaryEvent[] {
    const nowMs = now.monotonicMs;
    if (peers.every((peer) => peer.isReached(nowMs) || peer.isAbsent(nowMs))) this.#isInDoubt = false;
    if (peers.some((peer) => this.#isFollowing(peer, nowMs) && this.confirmedBy(peer, nowMs) < 0)) this.#pusher.hurry(1, now);
    if (peers.some((peer) => this.confirmedBy(peer, nowMs) >= (this.#aloneFrom ?? Infinity))) {
      this.#aloneFrom = undefined;
      this.#supportedMs = nowMs;
    }
    if (this.released >= this.position && nowMs < this.#leaseMs) this.#supportedMs = nowMs;
    const why = this.isAlone ? undefined : this.#whyAlone(peers, nowMs);
    if (why === undefined) return this.#reportSecondCopy(peers, nowMs);
    this.#aloneFrom = this.position;
    this.#hadSecondCopy = false;
    return [{ kind: "primary-alone", why }];
  }

  #whyAlone(peers: readonly Peer[], nowMs: number): string | undefined {
    if (peers.every(({ isOutside }) => isOutside)) return "no other member runs with a primary";
    if (peers.every((peer) => peer.isAbsent(nowMs))) return "no other member answers";
    // A follower that has confirmed before, and still answers heartbeats, is only slow, or repairs after a write too large to push.
    const isSlow = (peer: Peer): boolean => this.#isFollowing(peer, nowMs) && this.#followerOf(peer).confirmed >= 0;
    const limitMs = peers.some(isSlow) ? SLOW_FACTOR * this.#failoverMs : this.#failoverMs;
    return nowMs - this.#supportedMs >= limitMs ? `no follower has confirmed for ${limitMs / 1000} s` : undefined;
  }

  #reportSecondCopy(peers: readonly Peer[], nowMs: number): PrimaryEvent[] {
    const follower = this.#hadSecondCopy ? undefined : this.#secondCopy(peers, nowMs);
    if (follower === undefined) return [];
    this.#hadSecondCopy = true;
    return [{ kind: "primary-second-copy", follower: follower.named }];
  }

  #secondCopy(peers: readonly Peer[], nowMs: number): Peer | undefined {
    return this.isAlone ? undefined : peers.find((peer) => this.confirmedBy(peer, nowMs) >= Math.max(0, this.released));
  }

  #isFollowing(peer: Peer, nowMs: number): boolean {
    return peer.isReached(nowMs) && sameClaim(peer.standing.claim, this.claim) && nowMs < this.#followerOf(peer).leaseMs;
  }

  /** A restarted peer starts again from nothing, because it may have lost its disk. */
  #followerOf(peer: Peer): Follower {
    const instance = peer.standing?.instance ?? "";
    let follower = this.#followers.get(peer);
    if (follower?.instance !== instance) this.#followers.set(peer, (follower = { instance, confirmed: NOTHING, leaseMs: -Infinity }));
    return follower;
  }
}
