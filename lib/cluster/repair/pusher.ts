/**
 * Replicates new writes to the peers, and delays the reply to a client until the write quorum is reached.
 *
 * A client that requests two copies gets its reply when one peer has acknowledged the write as durable. On a timeout, the error reports how
 * many copies are confirmed. The write is not rolled back, and reaches the other nodes later.
 */
import type { Dot, Incarnation } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { PushAck } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import { PushQueue, recordsOf, type RecordOf } from "./push.ts";

/** The part of the member list that the pusher needs. */
export interface PushPeers {
  members(): readonly PushPeer[];
}

export interface PushPeer {
  readonly address: string;
  readonly isUp: boolean;
  readonly takesDeltas?: boolean;
  /** When the peer last had the same summary as this copy. */
  readonly agreedMs?: number | undefined;
}

export interface PusherOptions {
  /** Capacity of each peer's queue, in keys. */
  readonly pushKeysMax: number;
  /** The longest delay between batches that no client is waiting for. The first batch is sent immediately. */
  readonly pushEveryMs: number;
  /** An unacknowledged batch is abandoned after this long without progress. */
  readonly pushTimeoutMs: number;
  /** How long a write waits for its quorum. */
  readonly copiesTimeoutMs: number;
  /** Limit on the writes that wait for a quorum at the same time. */
  readonly waitingWritesMax: number;
}

interface WaitingWrite {
  readonly dots: readonly (Dot | readonly Dot[] | undefined)[];
  readonly needed: number;
  readonly holders: Set<string>;
  readonly parts: number;
  /** For each peer, how many of the write's keys it has acknowledged. */
  readonly acked: Map<string, number>;
  readonly deadlineMs: number;
}

const NO_QUEUES: readonly PushQueue[] = [];

export class Pusher {
  readonly #store: Store;
  readonly #peers: PushPeers;
  readonly #options: PusherOptions;
  readonly #nextExchange: () => number;
  readonly #queues = new Map<string, PushQueue>();
  readonly #waiting = new Map<number, WaitingWrite>();
  /**
   * The incarnations whose values were added or removed here most recently, the latest last. Pushes from different nodes overtake each
   * other, and with these in its context a push also removes the predecessors that its receiver still holds.
   */
  readonly #recent = new Set<Incarnation>();
  /** One for each node and one for the writer of an old value. */
  #recentMax = 2;
  #latest: Incarnation | undefined;
  /** When the node will wake this replica for the next batch. In the past if no wake-up is pending. */
  #wakeMs = -Infinity;
  /** The time of the last local change. Infinity until its batch ends. */
  #changedMs = -Infinity;

  constructor(store: Store, peers: PushPeers, options: PusherOptions, nextExchange: () => number) {
    this.#store = store;
    this.#peers = peers;
    this.#options = options;
    this.#nextExchange = nextExchange;
    store.listen(({ incarnation }) => this.#noteRecent(incarnation));
  }

  get queuedKeys(): number {
    let keys = 0;
    for (const queue of this.#queues.values()) keys += queue.size;
    return keys;
  }

  /** Backpressure signal: some peer's queue is at least half full. Background work should leave the remaining capacity to clients. */
  get isCongested(): boolean {
    const { pushKeysMax } = this.#options;
    for (const queue of this.#queues.values()) if (2 * queue.size >= pushKeysMax) return true;
    return false;
  }

  /** A client waits for some of the queued keys. */
  get isUrgent(): boolean {
    for (const queue of this.#queues.values()) if (queue.isUrgent) return true;
    return false;
  }

  get waitingWrites(): number {
    return this.#waiting.size;
  }

  /** Queues a local change for the peers that hold the key. Appends any events to `outputs`. */
  add(key: EntryKey, gone: readonly Dot[], ticket: number | undefined, outputs: Output[] = []): Output[] {
    for (const { address, isUp } of this.#peers.members()) {
      if (isUp) this.#addFor(address, key, gone, ticket, outputs);
      else this.#noteLoss(address, Infinity);
    }
    this.#changedMs = Infinity;
    return outputs;
  }

  /** Forwards a change received from one peer to the others. */
  forward(from: string, key: EntryKey, gone: readonly Dot[], outputs: Output[]): void {
    for (const { address, isUp } of this.#peers.members())
      if (isUp && address !== from) this.#addFor(address, key, gone, undefined, outputs);
  }

  /** Read repair: queues the key for one peer. Skips a peer that has left, because its queue would never be drained. */
  addFor(address: string, key: EntryKey, gone: readonly Dot[], outputs: Output[]): void {
    if (this.#peers.members().some((peer) => peer.address === address)) this.#addFor(address, key, gone, undefined, outputs);
  }

  /** Called after the write is applied locally. Returns the reply to the client, or undefined if it must wait for a quorum. */
  replyOrWait(ticket: number, dots: WaitingWrite["dots"], copies: number, now: Now, pushedEntries?: number): Output | undefined {
    const reply: Output = { type: "answer-client", ticket, result: { ok: true, dots, copies: 1 } };
    if (copies <= 1) return reply;
    const parts = pushedEntries ?? dots.filter((dot) => dot !== undefined).length;
    if (parts === 0) return reply;
    if (this.#waiting.size >= this.#options.waitingWritesMax) {
      const error = new ConcordError("overloaded", "too many writes are waiting for copies; the write is stored on this node");
      return { type: "answer-client", ticket, result: { ok: false, error, copies: 1, dots } };
    }
    for (const queue of this.#queues.values()) queue.want(copies - 1);
    const deadlineMs = now.monotonicMs + this.#options.copiesTimeoutMs;
    this.#waiting.set(ticket, { dots, needed: copies, holders: new Set(), parts, acked: new Map(), deadlineMs });
    return undefined;
  }

  /** Gives the changes since the last call their time. */
  stampChanges({ monotonicMs }: Now): void {
    if (this.#changedMs === Infinity) this.#changedMs = monotonicMs;
    for (const queue of this.#queues.values()) if (queue.lostMs === Infinity) queue.lostMs = monotonicMs;
  }

  /** Returns the batches that are due, and a `wake` output for the next ones. `mayPush` can hold back the batches for a peer. */
  flush(now: Now, mayPush?: (peer: string) => boolean): Output[] {
    const outputs: Output[] = [];
    for (const { key, entry } of this.#store.touches.unsent.splice(0)) this.add(key, entry.gone, undefined, outputs);
    this.stampChanges(now);
    const recordOf = memoised(recordsOf(this.#store));
    let nextMs = Infinity;
    const members = this.#peers.members();
    this.#recentMax = members.length + 2;
    for (const { address, isUp, takesDeltas } of members) {
      for (const queue of isUp && mayPush?.(address) !== false ? this.#queuesOf(address) : NO_QUEUES) {
        const dueMs = queue.dueMs(this.#options.pushEveryMs, () => this.#fasterThan(address, now)) ?? Infinity;
        if (dueMs > now.monotonicMs) nextMs = Math.min(nextMs, dueMs);
        const push =
          dueMs > now.monotonicMs
            ? undefined
            : queue.next(this.#store, this.#nextExchange, now.monotonicMs, { recordOf, recent: this.#recent, takesDeltas });
        if (push !== undefined) outputs.push({ type: "send", to: address, message: push });
      }
    }
    if (nextMs === Infinity || this.#wakeMs > now.monotonicMs) return outputs;
    this.#wakeMs = nextMs;
    outputs.push({ type: "wake", afterMs: nextMs - now.monotonicMs });
    return outputs;
  }

  /**
   * Returns a function that counts the peers which hold all local changes from `sinceMs` until now; undefined if there were none. A peer
   * that has missed a push counts again once its summary has equalled this copy's. `peers`: how many the caller waits for.
   */
  barrier(sinceMs: number, nowMs: number, peers?: number): (() => number) | undefined {
    if (this.#changedMs < sinceMs) return undefined;
    const barriers = new Map([...this.#queues.values()].map((queue) => [queue, queue.barrier(peers)]));
    const holds = ({ address, isUp, agreedMs = -Infinity }: PushPeer): boolean => {
      const queue = this.#queues.get(address);
      const lostMs = queue?.lostMs ?? this.#changedMs;
      const isAcknowledged = (lostMs < sinceMs || lostMs < agreedMs) && (queue && barriers.get(queue))?.() !== false;
      return isUp && (isAcknowledged || agreedMs > nowMs);
    };
    return () => this.#peers.members().filter(holds).length;
  }

  onAck(from: string, ack: PushAck, now: Now): Output[] {
    const sender = this.#queuesOf(from).find(({ inFlight }) => inFlight?.exchange === ack.exchange);
    const [finished] = this.#queuesOf(from).flatMap((queue) => queue.finish(ack.exchange) ?? []);
    sender?.noteRoundTrip(ack.accepted, now.monotonicMs);
    if (finished !== undefined && !ack.accepted) this.#queue(from).retryInFull(finished);
    if (finished !== undefined && !ack.accepted) this.#noteLoss(from, now.monotonicMs);
    if (finished === undefined || !ack.accepted) return [];
    const outputs: Output[] = [];
    for (const ticket of finished.tickets) {
      const write = this.#waiting.get(ticket);
      if (write === undefined) continue;
      const acked = (write.acked.get(from) ?? 0) + 1;
      write.acked.set(from, acked);
      if (acked === write.parts) write.holders.add(from);
      if (1 + write.holders.size < write.needed) continue;
      this.#waiting.delete(ticket);
      outputs.push({ type: "answer-client", ticket, result: { ok: true, dots: write.dots, copies: 1 + write.holders.size } });
    }
    return outputs.concat(this.#failTimedOutWrites(now));
  }

  onPeerDown(peer: string): void {
    this.#queues.delete(peer);
  }

  /** The batch is slow but still making progress, so its timeout restarts. */
  onProgress(exchange: number, now: Now): void {
    for (const { inFlight } of this.#allQueues()) if (inFlight?.exchange === exchange) inFlight.lastProgressMs = now.monotonicMs;
  }

  /** Times out batches and waiting writes. */
  onTick(now: Now): Output[] {
    for (const [peer, { queues }] of this.#queues) {
      for (const queue of queues) {
        const batch = queue.inFlight;
        if (batch === undefined || now.monotonicMs - batch.lastProgressMs < this.#options.pushTimeoutMs) continue;
        queue.finish(batch.exchange);
        queue.noteRoundTrip(false, now.monotonicMs);
        this.#noteLoss(peer, batch.lastProgressMs);
      }
    }
    return this.#failTimedOutWrites(now);
  }

  /** The number of other peers that are expected to acknowledge a batch sooner. Ties go by address. */
  #fasterThan(peer: string, { monotonicMs }: Now): number {
    const ownMs = this.#queue(peer).latencyMs(monotonicMs);
    const isFaster = ({ address, isUp }: PushPeer): boolean => {
      const otherMs = this.#queues.get(address)?.latencyMs(monotonicMs) ?? Infinity;
      return isUp && otherMs !== Infinity && (otherMs < ownMs || (otherMs === ownMs && address < peer));
    };
    return this.#peers.members().filter(isFaster).length;
  }

  /** A peer without a queue counts as having missed every change so far. */
  #noteLoss(peer: string, untilMs: number): void {
    const queue = this.#queues.get(peer);
    if (queue !== undefined) queue.lostMs = Math.max(queue.lostMs, untilMs);
  }

  #noteRecent(incarnation: Incarnation): void {
    if (incarnation === this.#latest && this.#recent.size <= this.#recentMax) return;
    this.#latest = incarnation;
    this.#recent.delete(incarnation);
    this.#recent.add(incarnation);
    for (const oldest of this.#recent) {
      if (this.#recent.size <= this.#recentMax) break;
      this.#recent.delete(oldest);
    }
  }

  #addFor(address: string, key: EntryKey, gone: readonly Dot[], ticket: number | undefined, outputs: Output[]): void {
    const droppedKeys = this.#queue(address).add(key, gone, ticket);
    if (droppedKeys > 0) outputs.push({ type: "event", event: { kind: "push-dropped", peer: address, keys: droppedKeys } });
  }

  #failTimedOutWrites(now: Now): Output[] {
    const outputs: Output[] = [];
    for (const [ticket, write] of this.#waiting) {
      if (write.deadlineMs > now.monotonicMs) continue;
      this.#waiting.delete(ticket);
      const copies = 1 + write.holders.size;
      const message = `${copies} of ${write.needed} nodes hold the write durably; it stays, and reaches the others when they are back`;
      const error = new ConcordError("too-few-copies", message);
      outputs.push({ type: "answer-client", ticket, result: { ok: false, error, copies, dots: write.dots } });
    }
    return outputs;
  }

  #queuesOf(peer: string): readonly PushQueue[] {
    return this.#queues.get(peer)?.queues ?? NO_QUEUES;
  }

  #allQueues(): PushQueue[] {
    return [...this.#queues.values()].flatMap(({ queues }) => queues);
  }

  #queue(peer: string): PushQueue {
    let queue = this.#queues.get(peer);
    if (queue === undefined) {
      queue = new PushQueue(this.#options.pushKeysMax);
      queue.lostMs = this.#changedMs;
      this.#queues.set(peer, queue);
    }
    return queue;
  }
}

/** Memoises record reads, since most writes are sent to all peers at the same time. */
function memoised(recordOf: RecordOf): RecordOf {
  const records = new Map<EntryKey, Uint8Array>();
  return (key) => {
    let record = records.get(key);
    if (record === undefined) records.set(key, (record = recordOf(key)));
    return record;
  };
}
