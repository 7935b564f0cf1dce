/** The primary's changes of the voters: it puts a new list into effect, and admits the voters that are new or have lost data. */
import { epochOf } from "../../../core/interface/voters.ts";
import { comparePoints, isUnder } from "../../../core/wire/point.ts";
import type { Admission } from "../../../core/wire/voter-state.ts";
import type { Self } from "../../membership/ping-sender.ts";
import type { Pusher } from "../../push/pusher.ts";
import type { LeaderState } from "../leader-state.ts";
import { isVoting, type ElectionPeer, type Voting } from "../peer.ts";
import type { Voters } from "./voters.ts";

/** `position`: the end of the log when it began. An earlier process under that name may have confirmed all of it. */
type Begun = Admission & { readonly position: number };

export class Admissions {
  /** The admissions that the heartbeats announce. */
  granted: readonly Admission[] = [];
  /** The processes that may drop their point. The heartbeats announce them too. */
  released: readonly string[] = [];
  readonly #self: Self;
  readonly #voters: Voters;
  readonly #leader: LeaderState;
  readonly #pusher: Pusher;
  /** By name. */
  readonly #begun = new Map<string, Begun>();

  constructor(self: Self, voters: Voters, leader: LeaderState, pusher: Pusher) {
    this.#self = self;
    this.#voters = voters;
    this.#leader = leader;
    this.#pusher = pusher;
  }

  /** Returns true if a new list waits for followers that lag. New requests must then wait too, or those might never catch up. */
  review(peers: readonly ElectionPeer[], nowMs: number): boolean {
    const followers = peers.filter(isVoting).filter((peer) => this.#leader.isFollowing(peer, nowMs));
    const isDue = this.#voters.isPending && this.areVotersReady(peers, nowMs);
    const isLagging = isDue && !this.#keepsWrites(followers, nowMs);
    if (isDue && !isLagging) this.#changeList(nowMs);
    this.released = followers.flatMap((peer) => (this.#release(peer, followers) ? peer.state.instance : []));
    this.granted = this.#voters.isInEffect ? this.#voters.names.flatMap((name) => this.#admit(name, followers, nowMs) ?? []) : [];
    return isLagging;
  }

  /**
   * Whether all voters of this node's list follow, and have caught up. They include a quorum of the list in effect, so no later quorum of
   * that list can miss a change.
   */
  areVotersReady(peers: readonly ElectionPeer[], nowMs: number): boolean {
    const voters = this.#voters;
    const own = this.#self.name;
    const isListed = (peer: Voting): boolean => voters.hasSameList(peer) && voters.wanted.includes(peer.voter.name);
    const ready = peers.filter(isVoting).filter((peer) => isListed(peer) && this.#leader.confirmedBy(peer, nowMs) >= 0);
    if (!voters.wanted.every((name) => name === own || ready.some(({ voter }) => voter.name === name))) return false;
    return !voters.isInEffect || voters.isQuorum(ready, voters.wanted.includes(own));
  }

  /**
   * Whether the voters that stay hold each acknowledged write on a quorum of the list in effect. If five voters become a, b and c, a write
   * that a, d and e have confirmed would otherwise be on one voter's disk.
   */
  #keepsWrites(followers: readonly Voting[], nowMs: number): boolean {
    const voters = this.#voters;
    const staying = followers.filter(({ voter }) => voters.wanted.includes(voter.name));
    const current = staying.filter((peer) => this.#leader.confirmedBy(peer, nowMs) >= this.#leader.commitPosition);
    return !voters.isInEffect || voters.isQuorum(current, voters.wanted.includes(this.#self.name));
  }

  #changeList(nowMs: number): void {
    this.#voters.establish(this.#leader.claim.term);
    this.#leader.requireQuorum(this.#voters, nowMs);
    this.#begun.clear();
  }

  /** Returns the admission of a follower, once it has caught up and a quorum has stored its epoch. */
  #admit(name: string, followers: readonly Voting[], nowMs: number): Admission | undefined {
    const voters = this.#voters;
    const named = followers.filter(({ voter }) => voter.name === name);
    if (name === this.#self.name) {
      const own = voters.counts ? undefined : this.#begin(name, this.#self.instance, voters.losses);
      if (own !== undefined && this.#isStored(name, followers)) voters.admit(own.epoch);
      return undefined;
    }
    // If two machines run under the name, the first must not restart the admission of the second whenever it comes back.
    const peer = named.find(({ state }) => state.instance === this.#begun.get(name)?.instance) ?? named[0];
    if (peer === undefined || named.some((one) => voters.isCounted(one))) return undefined;
    const admission = this.#begin(name, peer.state.instance, peer.voter.losses, peer);
    const hasCaughtUp = this.#leader.confirmedBy(peer, nowMs) >= 0 && this.#hasPointFor(peer, admission);
    return hasCaughtUp && this.#isStored(name, followers) ? admission : undefined;
  }

  /**
   * A voter whose undo rows leave no room to catch up is treated like a replaced disk. Returns true once it may drop its point: the others
   * can do without it, and a quorum knows that it does not count.
   */
  #release(peer: Voting, followers: readonly Voting[]): boolean {
    if (peer.copy?.needsRoom !== true || !this.#isSpare(peer, followers)) return false;
    const { name, losses } = peer.voter;
    const { instance } = peer.state;
    if (this.#voters.isCounted(peer)) {
      this.#begun.delete(name);
      this.#begin(name, instance, losses, peer);
    }
    const isLeftOut = this.#begun.get(name)?.instance === instance || this.#isReplaced(name, followers);
    return isLeftOut && this.#isStored(name, followers);
  }

  /** Whether another process counts under the name. The one that it replaced is never admitted. */
  #isReplaced(name: string, followers: readonly Voting[]): boolean {
    const voters = this.#voters;
    return name === this.#self.name ? voters.counts : followers.some((one) => one.voter.name === name && voters.isCounted(one));
  }

  #isSpare(peer: Voting, followers: readonly Voting[]): boolean {
    const voters = this.#voters;
    const others = followers.filter((other) => other.voter.name !== peer.voter.name);
    if (voters.isCounted(peer)) return voters.isMajority(others.filter(({ point }) => comparePoints(point, peer.point) >= 0));
    // After a change of the list, a majority may count only once a full voter has caught up. They then go one at a time.
    const isFirst = peer === followers.find((one) => one.copy?.needsRoom === true && voters.isListed(one) && !voters.isCounted(one));
    return voters.isMajority(others) || (isFirst && voters.isEveryone([peer, ...others.filter(({ point }) => point !== undefined)]));
  }

  #hasPointFor({ point }: ElectionPeer, { position }: Begun): boolean {
    return !this.#voters.hasOneHistory || (isUnder(point, this.#leader.claim) && point.position >= position);
  }

  #begin(name: string, instance: string, losses: number, peer?: ElectionPeer): Begun {
    const begun = this.#begun.get(name);
    if (begun?.instance === instance && begun.losses === losses && begun.epoch === epochOf(this.#voters.list, name)) return begun;
    const admission = { instance, losses, epoch: this.#voters.raiseEpoch(name), position: this.#pusher.position };
    this.#begun.set(name, admission);
    // What it has confirmed so far may be lost.
    if (peer !== undefined) this.#pusher.requireRepair(peer.member.address);
    return admission;
  }

  #isStored(name: string, followers: readonly Voting[]): boolean {
    return this.#voters.isQuorum(followers.filter(({ voter }) => this.#voters.agrees(voter.list, name)));
  }
}
