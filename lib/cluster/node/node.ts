/**
 * A node: takes requests from clients and messages from peers, lets its replica decide what to do, and carries that out.
 *
 *     inbox → replica.step() decides → storage.write() makes it durable → only then answers, messages and events go out
 *
 * Nothing goes out before the batch that holds it is durable. A node that answered earlier and then lost power would have promised what it
 * does not have: in a simulation that lost acknowledged writes in 77 of 500 runs; this order lost none.
 *
 * All inputs that come while the disk is busy share the next batch, called a turn (turn.ts): many clients then wait for one disk write
 * instead of one each. While a batch is being written, the next turn is already being decided.
 *
 * When the storage fails, nobody knows what the disk holds until it is opened again. So the node refuses everybody who waits, and takes
 * nothing more.
 */
import type { Dot } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Message, Publish, PublishAck } from "../../core/wire/message.ts";
import type { WriteResult, ReplicaEvent } from "../../core/interface/output.ts";
import type { StorageBatch, Clock, Storage } from "../../core/ports.ts";
import {
  shouldWaitForMore,
  mayTakeNextSlice,
  hasRoom,
  isLong,
  isLongBatch,
  newTurn,
  addInput,
  Pace,
  Returning,
  type Queued,
  type Turn,
  type DurableOutput,
  type Reply,
} from "./write-batch.ts";
import type { Input, Operation, Replica } from "../replica/replica.ts";
import type { Changed } from "../../core/store/change.ts";
import type { Transport } from "../../core/wire/transport.ts";
import { rebuildNeeded } from "../../core/rows/damaged.ts";
import { diskFull, hasDiskRoom } from "../../core/rows/disk-space.ts";

/** Inputs that may wait; further ones are refused as `overloaded`. At 1 KB each they take some 16 MB. */
export const INBOX_MAX = 16_384;

export class Node {
  readonly replica: Replica;
  readonly #deps: NodeDeps;
  readonly #listeners: NodeListeners;
  readonly #waiting = new WaitingClients();
  readonly #executors: Executors;
  #inbox: Queued[] = [];
  /** The turn that is being collected. */
  #open = newTurn();
  /** The turn whose batch is being written. */
  #writing: Turn | undefined;
  /** Decisions of a turn that is safely stored. They are carried out as soon as the disk has its next batch, so that it is not idle meanwhile. */
  #durable: Turn["outputs"] = [];
  readonly #pace: Pace;
  readonly #returning = new Returning();
  /** `#work` is called when the clients that are waited for have had their time. */
  #hasAlarm = false;
  readonly #diskRoom: DiskRoom;
  /** `#work` is going to run, or is running. */
  #scheduled = false;
  #isWorking = false;
  /** The last step took milliseconds. Requests that have arrived meanwhile are read before the next step. */
  #letsOthersFirst = false;
  /** The batch waits for the same reason: to hand it over takes milliseconds too. */
  #batchWaits = false;
  #stopped: Error | undefined;
  #failed = false;
  #idle: (() => void)[] = [];

  constructor(deps: NodeDeps, listeners: NodeListeners = {}) {
    this.replica = deps.replica;
    this.#deps = deps;
    this.#listeners = listeners;
    this.#pace = new Pace(deps.clock);
    this.#diskRoom = new DiskRoom(deps, (queued) => this.#take(queued));
    const [wake, fail] = [() => this.tick("wake"), (error: Error) => this.#fail(error)];
    this.#executors = { deps, listeners, waiting: this.#waiting, wake, fail };
  }

  /** Why the node takes no more requests; undefined while it does. */
  get stopped(): Error | undefined {
    return this.#stopped;
  }

  /** How much waits: inputs, and clients for their answers. `isFull`: no more inputs are taken. */
  get backlog(): { readonly inbox: number; readonly writes: number; readonly isFull: boolean } {
    return { inbox: this.#inbox.length, writes: this.#waiting.size, isFull: this.#inbox.length >= INBOX_MAX };
  }

  /** Resolves when the operations are durable here and on as many nodes as asked for, or when they are refused. */
  write(operations: readonly Operation[], copies: number, local = false): Promise<WriteResult> {
    return this.#ask((ticket) => ({ type: "write", ticket, operations, copies, local }));
  }

  /**
   * Each operation is a request of its own: it is stored or refused by itself. They are those of one look at the sockets, so that nothing else is waited for
   * when the disk is free.
   */
  writeEach(operations: readonly Operation[]): Promise<WriteResult> {
    const result = this.#ask((ticket) => ({ type: "write", ticket, operations, copies: 1, separate: true }));
    if (this.#mayHandOver) this.#work();
    return result;
  }

  /** Asks all peers what they hold of the key. */
  askHolders(key: EntryKey): Promise<WriteResult> {
    return this.#ask((ticket) => ({ type: "holders", ticket, key }));
  }

  /**
   * Asks other nodes for the key. Resolves when what `copies` nodes hold, and all writes in `seen`, are safely stored here, or with the reason why not.
   */
  read(key: EntryKey, copies: number, seen: readonly Dot[]): Promise<WriteResult> {
    return this.#ask((ticket) => ({ type: "read", ticket, key, copies, seen }));
  }

  /** A message from a peer. The first call of `reply` counts; it is given undefined when there is no answer. */
  receive(from: string, message: Message, reply?: (message: Message | undefined) => void): void {
    if (this.#refusal() !== undefined) return reply?.(undefined);
    if (message.kind === "publish" || message.kind === "publish-ack") return reply?.(this.#listeners.onPublish?.(from, message));
    const { messages } = this.#listeners;
    const answer = messages?.isOn === true ? listenIn(messages, from, message, reply) : reply;
    this.#take({ input: { type: "message", from, message }, reply: answer });
  }

  /** Somebody else has told where a node can be reached. */
  sighted(sighting: Omit<Extract<Input, { readonly type: "sighted" }>, "type">): void {
    if (this.#stopped === undefined) this.#take({ input: { type: "sighted", ...sighting }, reply: undefined });
  }

  /** The transport could not reach a peer. */
  unreachable(to: string, why: string): void {
    if (this.#stopped === undefined) this.#take({ input: { type: "unreachable", to, why }, reply: undefined });
  }

  /** The transport reports that a slow message is still making progress. `heard`: part of its answer has come. */
  moving(to: string, exchange: number, heard: boolean): void {
    if (this.#stopped === undefined) this.#take({ input: { type: "moving", to, exchange, heard }, reply: undefined });
  }

  /** A peer has closed its connection: it may have ended. */
  hungUp(to: string): void {
    if (this.#stopped === undefined) this.#take({ input: { type: "hung-up", to }, reply: undefined });
  }

  /** A peer that speaks only the base protocol answered a ping. */
  answeredBase(from: string): void {
    if (this.#stopped === undefined) this.#take({ input: { type: "base-pong", from }, reply: undefined });
  }

  /** A person wants a repair or a comparison with a peer, or something of the list of members. The result comes as an event. */
  operate(input: Extract<Input, { readonly type: "repair" | "compare" | "forget" | "leave" }>): void {
    if (this.#stopped === undefined) this.#take({ input, reply: undefined });
  }

  /** To be called about once a second. */
  tick(type: "tick" | "wake" | "scrub-slice" = "tick"): void {
    if (this.#stopped === undefined) this.#take({ input: { type }, reply: undefined });
  }

  /** Begins to check everything that is stored. Returns the number of this scrub in the status. */
  scrub(reason: Extract<Input, { readonly type: "scrub" }>["reason"]): number {
    if (this.#stopped === undefined) this.#take({ input: { type: "scrub", reason }, reply: undefined });
    return this.replica.scrubber.nextNumber;
  }

  /** Takes no more requests, and resolves when those that were taken are done. Does not close the storage. */
  async stop(): Promise<void> {
    this.#stopped ??= new ConcordError("stopping", "the node is stopping");
    if (this.#isBusy) await new Promise<void>((resolve) => this.#idle.push(resolve));
    this.#waiting.refuseAll(new ConcordError("stopping", "the node stopped before enough copies were made; the write is stored"), 1);
  }

  #ask(inputFor: (ticket: number) => Input): Promise<WriteResult> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.resolve({ ok: false, error: refusal, copies: 0 });
    return this.#waiting.add((ticket) => this.#take({ input: inputFor(ticket), reply: undefined }));
  }

  #refusal(): ConcordError | undefined {
    if (this.#stopped instanceof ConcordError) return this.#stopped;
    if (this.#stopped !== undefined) return new ConcordError("storage-failed", this.#stopped.message);
    if (this.#inbox.length < INBOX_MAX) return undefined;
    return new ConcordError("overloaded", `${INBOX_MAX} requests wait already; try again`);
  }

  get #isBusy(): boolean {
    return this.#inbox.length > 0 || this.#open.inputs.length > 0 || this.#writing !== undefined || this.#diskRoom.count > 0;
  }

  #take(queued: Queued): void {
    this.#inbox.push(queued);
    if (!this.#scheduled) this.#schedule();
    else if (this.#isBatchDue) this.#work();
  }

  /** The disk is free and enough time has passed: the batch goes now, without waiting for more inputs. */
  get #isBatchDue(): boolean {
    return this.#mayHandOver && !this.#returning.isOn && this.#pace.isBatchDue;
  }

  get #mayHandOver(): boolean {
    return this.#writing === undefined && !this.#isWorking && !this.#letsOthersFirst && this.#deps.defer !== undefined;
  }

  /** `answered`: how many requests the last turn had. Most came from clients, which will soon send their next request. */
  #schedule(answered = 0): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    const { defer } = this.#deps;
    if (defer === undefined) return this.#work();
    const waits = shouldWaitForMore(this.#open, answered);
    if (waits || this.#open.inputs.length === 0) this.#pace.beginGathering();
    defer(() => (waits ? defer(() => this.#work()) : this.#work()));
  }

  /** Lets the replica decide about everything that waits, and hands the changes to the disk if it is free. */
  #work(): void {
    this.#isWorking = true;
    this.#letsOthersFirst = false;
    while (!this.#letsOthersFirst && !this.#failed && this.#inbox.length + this.#open.inputs.length > 0) {
      const { store } = this.replica;
      const rowsBefore = store.pendingRows;
      const goesOn = !this.#batchWaits && this.#takeInputs();
      if (this.#writing !== undefined || this.#failed) break;
      if (goesOn && mayTakeNextSlice(this.#open, this.#deps.storage, rowsBefore, store.pendingRows)) break;
      if (this.#letsOthersFirst) this.#batchWaits = true;
      // A batch that has waited takes no more inputs, so nobody who returns could join it.
      else if (!this.#batchWaits && this.#waitsForReturning()) break;
      else this.#handOver();
    }
    this.#isWorking = false;
    this.#scheduled = false;
    if ((this.#letsOthersFirst && this.#inbox.length > 0) || this.#batchWaits) this.#schedule();
    if (!this.#isBusy) for (const resolve of this.#idle.splice(0)) resolve();
  }

  /** Whoever comes meanwhile has the batch looked at again; when nobody does, an alarm has. */
  #waitsForReturning(): boolean {
    if (!this.#returning.isOn) return false;
    const leftMs = this.#returning.leftMs(this.#open.writers, this.#deps.clock.now().monotonicMs);
    if (leftMs <= 0) return false;
    if (!this.#hasAlarm) {
      this.#hasAlarm = true;
      this.#deps.later?.(leftMs, () => {
        this.#hasAlarm = false;
        if (this.#returning.isOn && !this.#isWorking) this.#work();
      });
    }
    return true;
  }

  /** Returns true if the last input was a slice of long work, and the next slice is about to follow. */
  #takeInputs(): boolean {
    const now = this.#deps.clock.now();
    const turn = this.#open;
    let taken = 0;
    const later: Queued[] = [];
    try {
      while (!this.#letsOthersFirst && taken < this.#inbox.length && hasRoom(turn, this.replica.store.pendingRows)) {
        const queued = this.#inbox[taken++]!;
        addInput(turn, queued);
        const decided = this.#diskRoom.decide(queued) ?? this.replica.step(queued.input, now);
        for (const output of decided) {
          if (output.type === "continue") later.push({ input: { type: "continue" }, reply: undefined });
          else if (output.type === "again") later.push(queued);
          else turn.outputs.push([output, queued.reply]);
        }
        if (!decided.some(({ type }) => type === "reply" || type === "again")) queued.reply?.(undefined);
        this.#letsOthersFirst = this.#deps.defer !== undefined && isLong(queued.input);
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#inbox = taken === this.#inbox.length ? [] : this.#inbox.slice(taken);
    for (const queued of later) this.#takeLater(queued);
    return this.#letsOthersFirst && later.length > 0;
  }

  /** The next slice of long work. Requests that have arrived meanwhile come first. */
  #takeLater(queued: Queued): void {
    const { defer } = this.#deps;
    if (defer === undefined) return void this.#inbox.push(queued);
    defer(() => {
      if (this.#stopped === undefined) return this.#take(queued);
      queued.reply?.(undefined);
      // The changes of the slices before it still have to be written.
      this.#schedule();
    });
  }

  /** Ends the turn: its changes go to the disk as one batch. */
  #handOver(): void {
    const turn = this.#open;
    this.#letsOthersFirst = this.#batchWaits || (this.#deps.defer !== undefined && isLongBatch(this.replica.store.pendingRows));
    this.#batchWaits = false;
    this.#open = newTurn();
    this.#writing = turn;
    let batch: StorageBatch;
    try {
      for (const output of this.replica.endTurn(this.#deps.clock.now()))
        if (output.type !== "continue" && output.type !== "again") turn.outputs.push([output, undefined]);
      batch = this.replica.store.takeChanges();
    } catch (error) {
      return this.#fail(error);
    }
    if (batch.length > 0) this.#write(batch, turn);
    this.#carryOutDurable();
    if (batch.length === 0) this.#finish(turn);
  }

  #write(batch: StorageBatch, turn: Turn): void {
    this.#pace.handedOver();
    this.#deps.storage.write(batch).then(
      () => {
        this.replica.store.markDurable();
        const { monotonicMs } = this.#deps.clock.now();
        const tookMs = this.#pace.becameDurable(monotonicMs);
        if (this.#deps.later !== undefined) this.#returning.begin(turn.writers, this.#open.writers, tookMs, monotonicMs);
        this.#finish(turn);
        this.#schedule(turn.requests);
      },
      (error: unknown) => this.#fail(error),
    );
  }

  /** The turn is safely stored. If the next batch is due, the disk gets that first, since carrying out the decisions takes the processor a while. */
  #finish(turn: Turn): void {
    this.#writing = undefined;
    this.#durable = turn.outputs;
    if (this.#isBusy && this.#isBatchDue) this.#work();
    this.#carryOutDurable();
  }

  #carryOutDurable(): void {
    const outputs = this.#durable;
    this.#durable = [];
    for (const [output, reply] of outputs) carryOut(output, reply, this.#executors);
  }

  #fail(error: unknown): void {
    const cause = error instanceof Error ? error : new Error(String(error));
    if (this.#failed) return;
    this.#failed = true;
    this.#batchWaits = false;
    this.#carryOutDurable();
    this.#stopped = cause;
    const unanswered = [...(this.#writing?.inputs ?? []), ...this.#open.inputs, ...this.#inbox];
    this.#writing = undefined;
    this.#open = newTurn();
    this.#inbox = [];
    for (const { reply } of unanswered) reply?.(undefined);
    this.#waiting.refuseAll(cause instanceof ConcordError ? cause : new ConcordError("storage-failed", cause.message, { cause }), 0);
    for (const resolve of this.#idle.splice(0)) resolve();
    this.#listeners.onFailure?.(cause);
  }
}

/** What a node is made of. */
export interface NodeDeps {
  readonly replica: Replica;
  readonly storage: Storage;
  readonly transport: Transport;
  readonly clock: Clock;
  /**
   * Runs a turn a little later, so that inputs which come together share its batch: without it the first of fifty requests that one
   * look at the sockets brings would be written alone while the others wait. At once by default; `setImmediate` in production.
   */
  readonly defer?: (turn: () => void) => void;
  /** Runs something after a while. Without it what waits for its time goes with the next turn after that. */
  readonly later?: (afterMs: number, run: () => void) => void;
}

export interface NodeListeners {
  onEvent?(event: ReplicaEvent): void;
  onChanges?(changes: readonly Changed[]): void;
  /** Keys that held nothing. */
  onArrivals?(keys: readonly EntryKey[]): void;
  /** A message for those who listen at this node, or the answer to one. Returns the answer. */
  onPublish?(from: string, message: Publish | PublishAck): PublishAck | undefined;
  /** The storage failed or an invariant broke: the node has stopped taking writes. Called once. */
  onFailure?(error: Error): void;
  /** Hears what passes between this node and its peers. */
  readonly messages?: MessageListener;
}

/** For whoever looks on. Most of the time nobody does, and it is asked only whether it is on. */
export interface MessageListener {
  readonly isOn: boolean;
  sent(to: string, message: Message): void;
  received(from: string, message: Message): void;
  /** `asked`: what it answers. */
  replied(to: string, reply: Message, asked: Message): void;
}

/** Returns what the reply is to be given to. */
function listenIn(listener: MessageListener, from: string, message: Message, reply: Reply): Reply {
  listener.received(from, message);
  return (said) => {
    if (said !== undefined) listener.replied(from, said, message);
    reply?.(said);
  };
}

/** Who carries out what was decided. Called for an output when the batch that belongs to it is durable, never before. */
export interface Executors {
  readonly deps: Pick<NodeDeps, "transport" | "later">;
  readonly listeners: NodeListeners;
  readonly waiting: WaitingClients;
  readonly wake: () => void;
  /** What is stored cannot be gone on with. */
  readonly fail: (error: Error) => void;
}

function carryOut(output: DurableOutput, reply: Reply, { deps, listeners, waiting, wake, fail }: Executors): void {
  switch (output.type) {
    case "send":
      if (listeners.messages?.isOn === true) listeners.messages.sent(output.to, output.message);
      return deps.transport.send(output.to, output.message);
    case "reply":
      return reply?.(output.message);
    case "answer-client":
      return waiting.answer(output.ticket, output.result);
    case "changed":
      return listeners.onChanges?.(output.changes);
    case "arrived":
      return listeners.onArrivals?.(output.keys);
    case "event":
      listeners.onEvent?.(output.event);
      if (output.event.kind === "scrub-failed") fail(rebuildNeeded(output.event.problem));
      return;
    case "wake":
      return void deps.later?.(output.afterMs, wake);
  }
}

/** Clients that wait for the result of their request. Each has a number (its ticket), under which the replica gives the answer. */
class WaitingClients {
  readonly #resolves = new Map<number, (result: WriteResult) => void>();
  #ticket = 0;

  get size(): number {
    return this.#resolves.size;
  }

  /** Resolves when the ticket that `post` is given is answered. */
  add(post: (ticket: number) => void): Promise<WriteResult> {
    const ticket = ++this.#ticket;
    return new Promise((resolve) => {
      this.#resolves.set(ticket, resolve);
      post(ticket);
    });
  }

  answer(ticket: number, result: WriteResult): void {
    const resolve = this.#resolves.get(ticket);
    this.#resolves.delete(ticket);
    resolve?.(result);
  }

  /** `copies`: how many nodes hold what was asked for all the same. */
  refuseAll(error: ConcordError, copies: number): void {
    const resolves = [...this.#resolves.values()];
    this.#resolves.clear();
    for (const resolve of resolves) resolve({ ok: false, error, copies });
  }
}

/** Beside the value: its key, three times, and what is known of it. */
const ROW_BYTES = 512;

/**
 * Refuses a client's write when the disk has no room for it. This happens before anything changes, so the node can go on.
 *
 * Deletions that are still being written may be about to make room. So the write waits for them once, and is refused only if there is no
 * room after that.
 */
class DiskRoom {
  /** Writes that wait. */
  count = 0;
  readonly #deps: Pick<NodeDeps, "replica" | "storage">;
  readonly #post: (queued: Queued) => void;

  /** `post` brings a write once more. */
  constructor(deps: Pick<NodeDeps, "replica" | "storage">, post: (queued: Queued) => void) {
    this.#deps = deps;
    this.#post = post;
  }

  /** What is decided instead of the write; undefined when there is room for it. */
  decide(queued: Queued): DurableOutput[] | undefined {
    const { input } = queued;
    if (input.type !== "write") return undefined;
    const { replica, storage } = this.#deps;
    const valueBytes = bytesOf(input.operations);
    if (valueBytes === 0 || hasDiskRoom(replica.store.reader, valueBytes)) return undefined;
    if (queued.hasWaited === true)
      return [{ type: "answer-client", ticket: input.ticket, result: { ok: false, error: diskFull(), copies: 0 } }];
    this.count++;
    const again = (): void => {
      this.count--;
      this.#post({ ...queued, hasWaited: true });
    };
    // A storage that fails says so to the next batch as well.
    storage.write([]).then(again, again);
    return [];
  }
}

/** Nothing for deletions. */
function bytesOf(operations: readonly Operation[]): number {
  let bytes = 0;
  for (const { write, touch } of operations)
    if (write !== undefined || touch !== undefined) bytes += ROW_BYTES + (write?.value.length ?? 0);
  return bytes;
}
