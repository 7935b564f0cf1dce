/**
 * Lets data flow one way, as Raft's AppendEntries does: from the primary whose claim this node has accepted. The primary's messages carry
 * its points, and a follower confirms by storing them. VOTERS.md gives the rules. They apply once the list of voters says so.
 */
import { clearingKeysIn, CollectionWriter } from "../../core/collections/writer.ts";
import { newIncarnation } from "../../core/data/dot.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now, Random } from "../../core/ports.ts";
import type { History } from "../../core/store/history.ts";
import type { Extras } from "../../core/wire/extras.ts";
import { sameClaim, type Claim } from "../../core/wire/heartbeat.ts";
import type { Message, Push, RepairAnswer } from "../../core/wire/message.ts";
import { comparePoints, isUnder, type Point } from "../../core/wire/point.ts";
import type { Mirror } from "../repair/pull.ts";
import type { RepairSources } from "../repair/puller.ts";
import type { PushRights } from "../push/pusher.ts";
import type { Election, ElectionDeps } from "./election.ts";
import type { LeaderState } from "./leader-state.ts";
import { Rewind } from "./rewind.ts";

export class OneHistory implements RepairSources, PushRights {
  discardedWrites = 0;
  readonly #election: Election;
  readonly #deps: ElectionDeps;
  readonly #random: Random;
  /** The term of office whose points the store makes. */
  #leader: LeaderState | undefined;
  /** The claim under which the last repair began. */
  #repairClaim: Claim | undefined;
  /** The latest point of the primary. A running repair may still arrive there. */
  #offered: Point | undefined;
  readonly #events: Output[] = [];

  constructor(election: Election, deps: ElectionDeps, random: Random) {
    this.#election = election;
    this.#deps = deps;
    this.#random = random;
    if (election.voters?.hasOneHistory !== true) return;
    const history = this.#begin();
    if (election.voters.counts && history.point === undefined) election.voters.suspend("its data has no point");
  }

  get #history(): History | undefined {
    return this.#deps.copy.store.history;
  }

  /** The address of the node whose data this one takes. A node that has lost its record may follow a claim that its own point has outdated. */
  get #upstream(): string | undefined {
    const { followed, claim } = this.#election;
    return (this.#history?.point?.term ?? 0) > claim.term ? undefined : followed?.member.address;
  }

  /** The copy has not matched a live primary's, so a rewind may still discard some of its writes. */
  get mayHaveDiverged(): boolean {
    if (this.#history?.isLeading !== false) return false;
    return this.#upstream === undefined || !isUnder(this.#history.point, this.#election.claim);
  }

  get mayPush(): boolean {
    return this.#election.serving !== undefined;
  }

  extrasOf(isComplete: boolean): Extras {
    return { claim: this.#election.claim, history: this.#history!.id, point: isComplete ? this.#history!.point : undefined };
  }

  mayRepairFrom(peer: string): boolean {
    return this.#election.isMerging || peer === this.#upstream;
  }

  /** A primary holds all acknowledged writes of its history. */
  isCoveredBy(peer: string): boolean {
    const point = this.#election.followed?.point;
    return peer === this.#upstream && isUnder(point, this.#election.claim) && point.history === this.#history!.id;
  }

  beginRepair(): Mirror | undefined {
    const { copy, stepEntriesMax } = this.#deps;
    this.#repairClaim = this.#election.claim;
    if (this.#election.isMerging) return undefined;
    return new Rewind(copy.store, stepEntriesMax, (event) => {
      this.discardedWrites += event.writes;
      this.#events.push({ type: "event", event });
    });
  }

  /** Brings the store and the repairs in line with the role. Call this around each decision of the election. */
  review(now: Now): Output[] {
    const { serving, voters, claim } = this.#election;
    const { puller } = this.#deps.copy;
    if (voters?.hasOneHistory !== true) return [];
    const history = this.#history ?? this.#begin();
    history.isMerging = this.#election.isMerging;
    if (serving !== this.#leader) this.#changeLeader(history, serving);
    const isOutdated = puller.activePeer !== undefined && (claim !== this.#repairClaim || !this.mayRepairFrom(puller.activePeer));
    return isOutdated ? this.#election.observe(puller.abandon(now)) : [];
  }

  /** Returns undefined if the copy may handle the message. */
  refuse(from: string, message: Push | RepairAnswer, now: Now): Output[] | undefined {
    if (this.#history === undefined) return undefined;
    return message.kind === "push" ? this.#refusePush(from, message, now) : this.#refuseAnswer(message, now);
  }

  /** Call this after each step. `message`: its input, if that is one. */
  afterStep(from: string, message: Message | undefined, now: Now): Output[] {
    const [history, { claim }, point] = [this.#history, this.#election, message?.extras?.point];
    if (history === undefined) return [];
    history.sweepSome();
    const events = this.#events.splice(0);
    if (this.#upstream === undefined) return events;
    const isOffered = from === this.#upstream && isUnder(point, claim);
    if (isOffered) history.take(point);
    if (isOffered && comparePoints(point, this.#offered) > 0) this.#offered = point;
    if (isUnder(this.#offered, claim)) history.take(this.#offered);
    const hasDiverged = isOffered && message!.kind === "push" && comparePoints(point, history.point) > 0;
    return hasDiverged ? [...events, ...this.#repair(from, now)] : events;
  }

  /** The primary's pages name its point, and a follower's acknowledgement names its own. */
  withPoint(output: Output): Output {
    if (output.type !== "reply" || this.#history === undefined) return output;
    const { message } = output;
    if (message.kind !== "push-ack" && !(message.kind === "repair-answer" && this.mayPush)) return output;
    return { ...output, message: { ...message, extras: { ...message.extras, point: this.#history.point } } };
  }

  #begin(): History {
    const { store, puller, pusher } = this.#deps.copy;
    puller.sources = pusher.rights = this;
    const history = store.keepHistory();
    // This comes before the node's next vote, so the merge of all voters includes it.
    if (history.id === undefined)
      for (const key of clearingKeysIn(store)) new CollectionWriter(store, key, store.latestMs).announceClearing();
    return history;
  }

  #changeLeader(history: History, leader: LeaderState | undefined): void {
    const { pusher } = this.#deps.copy;
    history.stopLeading();
    this.#leader = leader;
    if (leader === undefined) return;
    // A member that did not take part in the merge may hold the last copy of an acknowledged write.
    if (this.#election.hasMerged) history.join(newIncarnation(this.#random));
    history.lead(() => ({ term: leader.claim.term, id: leader.claim.id, position: pusher.position }));
  }

  /** A copy joins a history by a repair, which compares the contexts first. */
  #refusePush(from: string, { exchange, extras }: Push, now: Now): Output[] | undefined {
    const isFromPrimary = from === this.#upstream && extras?.claim !== undefined && sameClaim(extras.claim, this.#election.claim);
    if (isFromPrimary && extras.history === this.#history!.id) return undefined;
    return [{ type: "reply", message: { kind: "push-ack", exchange, accepted: false } }, ...(isFromPrimary ? this.#repair(from, now) : [])];
  }

  /** A page without a point comes from a node that is not, or no longer, the primary. Or it was streamed by 0.7.0. */
  #refuseAnswer({ exchange, extras, part }: RepairAnswer, now: Now): Output[] | undefined {
    const isForRewind = this.#deps.copy.puller.awaits(exchange) && !this.#election.isMerging;
    if (!isForRewind || isUnder(extras?.point, this.#election.claim)) return undefined;
    return part?.is === "page" ? this.#deps.copy.puller.stopStreaming(now) : [];
  }

  #repair(primary: string, now: Now): Output[] {
    const { puller } = this.#deps.copy;
    puller.schedule(primary, true, now);
    return puller.onTick(now);
  }
}
