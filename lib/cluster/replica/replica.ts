/**
 * The replica: all decisions of a node as one deterministic state machine, step(input, now) → outputs.
 *
 * Inputs (a client write, a peer message, a tick) and outputs (send a message, reply to a client) are plain values. A step never waits and
 * has no clock, network or disk of its own. The surrounding node (lib/cluster/node/node.ts) makes the changes durable and then executes the
 * outputs.
 *
 * This lets the simulator run thousands of replicas through any order of events, and reproduce each run exactly.
 */
import type { ClusterTime } from "../../core/time/cluster-time.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Message, MessageName, MessageOf } from "../../core/wire/message.ts";
import type { Output, RepairProgress, StalledRepair } from "../../core/interface/output.ts";
import { everywhere, WHOLE, type Placement } from "../../core/data/placement.ts";
import type { Now, Random } from "../../core/ports.ts";
import type { RemovalLimits } from "../../core/store/guards.ts";
import type { Store } from "../../core/store/store.ts";
import { createStaticMembership, type CreateMembership, type Membership } from "../membership/membership.ts";
import type { PingerOptions } from "../membership/pinger.ts";
import { Comparer } from "../repair/comparer.ts";
import { Freeze } from "../repair/handoff.ts";
import { damageFound, Puller, type PullerOptions } from "../repair/puller.ts";
import { Sketches } from "../repair/sketches.ts";
import { Pusher, type PusherOptions } from "../repair/pusher.ts";
import { Identity, type IdentityOptions } from "./identity.ts";
import type { Input, Operation } from "./input.ts";
import { Leave, LEAVE_TIMEOUT_MS } from "./leave.ts";
import { isDamageFound, rejectClient, applySingleOperation, applyOperation, checkOperations, type Applied } from "./operations.ts";
import { MemberExchange, type MemberExchangeOptions } from "./member-exchange.ts";
import { MergeReports, receivePush, OwnDotsCheck } from "./peer-entries.ts";
import { PeerPings } from "./peer-pings.ts";
import { Reads } from "./reads.ts";
import { RepairMessages, type AnswerOptions } from "./repair-messages.ts";
import { Scrubber } from "./scrubber.ts";
import { Sweeper, SketchBuilder, type SweepOptions } from "./background-work.ts";
import { TimeExchange } from "./time-exchange.ts";

export interface ReplicaOptions
  extends IdentityOptions, MemberExchangeOptions, PingerOptions, PullerOptions, AnswerOptions, PusherOptions, RemovalLimits, SweepOptions {
  /** Addresses of the peers; the node's own may be among them. */
  readonly peers: readonly string[];
  /** A peer that leaves a ping unanswered for this long counts as dead. */
  readonly timeoutMs: number;
  /** Creates the membership. The default starts with `peers` and adds the nodes that ping this one. */
  readonly createMembership?: CreateMembership;
  /** Which nodes hold which keys; by default all hold everything. */
  readonly placement?: Placement;
}

/** The sender of a message: the peer's name, and the address that the message came from. */
interface Sender {
  readonly name: string;
  readonly address: string;
}

/** One handler per message kind in lib/core/wire/message.ts. */
type MessageHandlers = { readonly [Name in MessageName]: (message: MessageOf<Name>, from: Sender, now: Now) => Output[] };

export type { Member } from "../membership/member.ts";
export type { Input, Operation } from "./input.ts";

export class Replica {
  readonly store: Store;
  readonly membership: Membership;
  readonly time: TimeExchange;
  readonly members: MemberExchange;
  readonly #options: ReplicaOptions;
  readonly self: Identity;
  readonly #peers: PeerPings;
  readonly #freeze: Freeze;
  readonly #leave: Leave;
  readonly #sketches: Sketches;
  readonly #sketchBuilder: SketchBuilder;
  readonly #puller: Puller;
  readonly #pusher: Pusher;
  readonly #sweeper: Sweeper;
  readonly #reads: Reads;
  readonly #comparer: Comparer;
  readonly #ownDots: OwnDotsCheck;
  readonly #repairs: RepairMessages;
  readonly #reports = new MergeReports();
  readonly scrubber: Scrubber;
  readonly #placement: Placement;
  readonly #handlers: MessageHandlers = {
    ping: (message, _from, now) => [...this.#peers.onPing(message, now), ...this.#leave.onPing(message, now)],
    pong: (message, { address }, now) => [...this.#peers.onPong(address, message, now), ...this.#leave.onPing(message, now)],
    push: (message, { name }, now) => this.#onPush(name, message, now),
    "push-ack": (message, { name }, now) => this.#pusher.onAck(name, message, now),
    "repair-request": (message, { name }, now) => this.#repairs.onRequest(name, message, now),
    "repair-answer": (message, { name }, now) => this.#repairs.onAnswer(name, message, now),
    "read-request": (message) => this.#reads.answer(message),
    "read-answer": (message, { name }, now) => {
      const { outputs, merged } = this.#reads.onAnswer(name, message, now, this.#leave.isFrozen);
      return [...this.#reports.describe(name, merged), ...outputs];
    },
    // Handled by the node (lib/cluster/node/node.ts).
    publish: () => [],
    "publish-ack": () => [],
  };
  #exchange = 0;
  /** A `continue` output is outstanding: it has not come back as an input yet. */
  #isContinuePending = false;

  /** `time`: the shared cluster time, if enabled. Every `now` is then based on it. */
  constructor(store: Store, options: ReplicaOptions, random: Random, now: Now, time?: ClusterTime) {
    this.store = store;
    this.#options = options;
    store.removals.limit(options);
    const nextExchange = () => (this.#exchange = (this.#exchange + 1) >>> 0);
    // Starts at a random value, so that a late response from before a restart does not match a new request.
    this.#exchange = random.uint32();
    this.self = new Identity(store, options, random);
    const { address, instance } = this.self;
    const { createMembership = createStaticMembership, placement = everywhere } = options;
    this.membership = createMembership({ ...options, self: address, instance }, now.wallMs);
    this.#placement = placement;
    const isNew = () => store.context.isEmpty;
    this.members = new MemberExchange({ self: this.self, membership: this.membership, random, isNew }, options, now);
    this.time = new TimeExchange(time, this.membership, instance);
    this.#sketches = new Sketches(store);
    this.#sketchBuilder = new SketchBuilder(this.#sketches);
    this.scrubber = new Scrubber(store, this.#sketches, now);
    this.#puller = new Puller(store, options, random, nextExchange, this.#sketches);
    this.#comparer = new Comparer(store, this.#sketches, options, nextExchange);
    this.#ownDots = new OwnDotsCheck(store);
    this.#pusher = new Pusher(store, this.members, options, nextExchange, placement);
    this.#sweeper = new Sweeper(store, this.#pusher, options);
    this.#reads = new Reads(store, this.membership, this.#pusher, options, nextExchange, placement);
    this.#freeze = new Freeze(random);
    this.#repairs = this.#createRepairMessages();
    const others = { puller: this.#puller, comparer: this.#comparer, pusher: this.#pusher, reads: this.#reads };
    this.#peers = new PeerPings({
      store,
      self: this.self,
      membership: this.membership,
      members: this.members,
      ...others,
      options,
      nextExchange,
      placement,
    });
    const { membership, members } = this;
    this.#leave = new Leave({ freeze: this.#freeze, membership, members, peers: this.#peers, puller: this.#puller });
  }

  #createRepairMessages(): RepairMessages {
    const [sketches, puller, comparer, ownDots] = [this.#sketches, this.#puller, this.#comparer, this.#ownDots];
    const { store, membership } = this;
    return new RepairMessages({
      store,
      membership,
      sketches,
      puller,
      comparer,
      ownDots,
      freeze: this.#freeze,
      reports: this.#reports,
      options: this.#options,
    });
  }

  /** The current sizes of the bounded queues. */
  get load(): { readonly pushKeys: number; readonly waitingWrites: number; readonly waitingReads: number; readonly wantedPulls: number } {
    const { queuedKeys: pushKeys, waitingWrites } = this.#pusher;
    return { pushKeys, waitingWrites, waitingReads: this.#reads.waitingCount, wantedPulls: this.#puller.scheduledCount };
  }

  /** The mark under which the data is frozen because this node is leaving, or has left. */
  get frozenMark(): string | undefined {
    return this.#freeze.mark;
  }

  /** The text that the member has published with the `report` input. */
  reportOf(member: { readonly id: string }): string | undefined {
    return this.#peers.reports.of(member);
  }

  /** The peer of the running repair, if any. */
  get repairingWith(): string | undefined {
    return this.#puller.activePeer;
  }

  repairing(now: Now): RepairProgress | undefined {
    return this.#puller.progress(now);
  }

  stalledRepairs(now: Now): readonly StalledRepair[] {
    return this.#puller.stalls.list(now);
  }

  /** The number of repairs that have ended, which is also the number of the last receipt. */
  get repairsEnded(): number {
    return this.#puller.endedCount;
  }

  /** For invariant checks: whether the sketch matches the stored entries. */
  get isSketchSound(): boolean {
    return !this.#sketches.isReady || this.#sketches.isSound;
  }

  get sketchReady(): boolean {
    return this.#sketches.isReady;
  }

  step(input: Input, now: Now): Output[] {
    this.store.removals.setTime(now.monotonicMs);
    this.store.rotations.setTime(now.monotonicMs);
    if (input.type === "continue") this.#isContinuePending = false;
    const peer = input.type === "message" ? this.#peers.nameOf(input.from, input.message) : (this.#puller.activePeer ?? "");
    const outputs = this.#catchDamage(now, () => this.#dispatch(input, peer, now));
    const withMembers = this.members.withMembers(
      this.#peers.addressed(this.#withOneContinue(this.#ownDots.withRotationEvents(peer, outputs))),
      now,
    );
    return this.time.withTime(this.#leave.withHandoff(this.#peers.reports.withReport(withMembers)), now);
  }

  /** Keeps at most one `continue` outstanding. All background tasks share it and run in alternation. */
  #withOneContinue(outputs: Output[]): Output[] {
    const isWanted = this.#sketchBuilder.isWanted || (this.#sweeper.isWanted && !this.#leave.isFrozen);
    if (!isWanted && !outputs.some(({ type }) => type === "continue")) return outputs;
    const others = outputs.filter(({ type }) => type !== "continue");
    if (this.#isContinuePending) return others;
    this.#isContinuePending = true;
    return [...others, { type: "continue" }];
  }

  /** `peer`: the sender, if the input is a message. */
  #dispatch(input: Input, peer: string, now: Now): Output[] {
    switch (input.type) {
      case "write":
        return this.#leave.isFrozen ? rejectWhileLeaving(input.ticket) : this.#onWrite(input, now);
      case "read":
        return this.#leave.isFrozen ? rejectWhileLeaving(input.ticket) : this.#reads.begin(input, now);
      case "holders":
        return this.#reads.begin(input, now);
      case "message":
        return this.#onMessage(input.message, { name: peer, address: input.from }, now);
      case "sighted":
        return this.#peers.onDiscovered(input, now);
      case "unreachable":
        return this.#peers.onUnreachable(input.to, input.why, now);
      case "hung-up":
        return this.#peers.onHungUp(input.to, now);
      case "moving":
        return this.#peers.onProgress(input, now);
      case "base-pong":
        return this.#peers.onBasePong(input.from, now);
      case "repair":
        this.#puller.scheduleNow(input.peer, now, input.acceptsRemovals);
        return this.#puller.onTick(now);
      case "compare":
        return this.#comparer.start(input.peer, input.ticket, now);
      case "forget":
        return this.#peers.forget(input.id, input.address, now);
      case "leave":
        return input.withoutProof === true ? this.#peers.leave(now) : this.#leave.begin(input.timeoutMs ?? LEAVE_TIMEOUT_MS, now);
      case "report":
        return this.#peers.setReport(input.text, now);
      case "tick":
        return this.#onTick(now);
      case "continue":
        return this.#onContinue(now);
      case "scrub":
        return this.scrubber.begin(input.reason, now);
      case "scrub-slice":
        return this.#scrubSlice(now);
      case "wake":
        return [];
    }
  }

  /** Call after the last input of a write batch. Pushes the new writes, in one message per peer. */
  endBatch(now: Now): Output[] {
    return this.#peers.addressed(this.#catchDamage(now, () => this.#pusher.flush(now)));
  }

  /** A damaged record aborts only the work that read it. It then triggers a scrub, which quarantines the record. */
  #catchDamage(now: Now, work: () => Output[]): Output[] {
    let outputs: Output[];
    try {
      outputs = work();
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      outputs = [damageFound(error)];
    }
    if (!outputs.some(isDamageFound)) return outputs;
    return [...outputs, ...this.#puller.abandon(now), ...this.scrubber.begin("damage", now)];
  }

  #onContinue(now: Now): Output[] {
    const { activePeer } = this.#puller;
    const isRepairing = activePeer !== undefined;
    const sweep = () => this.#sweeper.step(this.time.forRemoving(now), isRepairing || this.#sketchBuilder.isWanted);
    const swept = this.#comparer.step(now) ?? (this.#leave.isFrozen ? undefined : sweep());
    const other = swept ?? this.#sketchBuilder.step(isRepairing);
    if (other !== undefined) return other;
    const outputs = this.#repairs.afterPull(activePeer ?? "", this.#puller.onContinue(now), now);
    return [...outputs, ...this.#leave.announceReceipt(outputs, now)];
  }

  #scrubSlice(now: Now): Output[] {
    return this.scrubber.step(now, () => {
      const outputs = this.#repairs.abandon(now);
      for (const { address, isUp } of this.#placement.holdersOf(WHOLE, this.membership.members()))
        if (isUp) this.#puller.schedule(address, true, now);
      return [...outputs, ...this.#puller.onTick(now)];
    });
  }

  #onTick(now: Now): Output[] {
    this.time.onTick(now);
    this.#sketchBuilder.onTick();
    const outputs = this.#peers.onTick(now);
    outputs.push(
      ...this.#leave.onTick(now),
      ...this.#pusher.onTick(now),
      ...this.#puller.onTick(now),
      ...this.#puller.stalls.onTick(now),
      ...this.#comparer.onTick(now),
    );
    outputs.push(...this.#scrubSlice(now), ...this.scrubber.onTick());
    const sweep = () => (!this.#leave.isFrozen && this.time.mayRemove(now) ? this.#sweeper.onTick(this.time.forRemoving(now)) : []);
    // The pings above must be sent even if one of these finds a damaged record.
    for (const work of [() => this.#reads.onTick(now), sweep]) outputs.push(...this.#catchDamage(now, work));
    return outputs;
  }

  #onWrite({ ticket, operations, copies, local = false }: Extract<Input, { type: "write" }>, now: Now): Output[] {
    const validated = this.#validate(operations, copies, now);
    if (validated instanceof ConcordError) return rejectClient(ticket, validated);
    const dots: (Applied["dots"] | undefined)[] = [];
    const changes: Applied[] = [];
    const outputs: Output[] = [];
    try {
      for (const operation of operations) {
        const applied =
          operations.length === 1
            ? applySingleOperation(this.store, operation, now.wallMs)
            : applyOperation(this.store, operation, now.wallMs, validated[dots.length]);
        if (applied instanceof ConcordError) return rejectClient(ticket, applied);
        dots.push(applied?.dots);
        if (applied === undefined) continue;
        if (!local) this.#pusher.add(applied.key, applied.gone, copies > 1 ? ticket : undefined, outputs);
        if (changes.push(applied) === 1) outputs.push({ type: "changed", changes });
      }
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      return [...outputs, ...rejectClient(ticket, error, dots.length)];
    }
    const reply = this.#pusher.replyOrWait(ticket, dots, copies, now);
    return reply === undefined ? outputs : [...outputs, reply];
  }

  /** In a large cluster the writer pushes only to its neighbours, and each receiver forwards what was new to it. */
  #onPush(from: string, push: MessageOf<"push">, now: Now): Output[] {
    if (this.#leave.isFrozen) return [{ type: "reply", message: { kind: "push-ack", exchange: push.exchange, accepted: false } }];
    const outputs = receivePush({ store: this.store, ownDots: this.#ownDots, reports: this.#reports }, from, push, now.wallMs);
    if (!this.members.isSparse) return outputs;
    const news = new Set(outputs.flatMap((output) => (output.type === "changed" ? output.changes.map(({ key }) => key) : [])));
    for (const { key, gone } of push.entries) if (news.has(key)) this.#pusher.forward(from, key, gone, outputs);
    return outputs;
  }

  #onMessage(message: Message, from: Sender, now: Now): Output[] {
    if (this.members.blocks(message)) return [];
    this.time.onMessage(from.address, message, now);
    const handle = this.#handlers[message.kind] as (message: Message, from: Sender, now: Now) => Output[];
    return handle(message, from, now);
  }

  /** Validates the request before any operation is applied. Returns an error to reject it. */
  #validate(operations: readonly Operation[], copies: number, now: Now): ReturnType<typeof checkOperations> {
    for (const { key } of copies > 1 ? operations : []) {
      const nodes = 1 + this.#placement.holdersOf(this.#placement.partitionOf(key), this.membership.members()).length;
      if (copies > nodes) return new ConcordError("invalid", `${copies} copies were requested, but this node knows of ${nodes} nodes`);
    }
    // A single operation is validated when it is applied.
    return operations.length === 1 ? [] : checkOperations(this.store, operations, now.wallMs);
  }
}

function rejectWhileLeaving(ticket: number): Output[] {
  return rejectClient(ticket, new ConcordError("stopping", "this node is leaving the cluster; use another node"));
}
