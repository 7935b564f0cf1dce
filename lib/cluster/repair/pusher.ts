/**
 * Sends new writes to the peers, and keeps clients waiting until enough nodes hold their write.
 *
 * A client that asks for two copies is answered when one peer has confirmed that the write is on its disk. If that takes too long, the
 * client is told how many nodes hold the write for certain. The write is not undone, and reaches the other nodes later.
 */
import type { Dot, Incarnation } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { PushAck } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import { everywhere, type Placement } from "../../core/data/placement.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import { PushQueue, recordsOf, type RecordOf } from "./push.ts";

/** The list of peers, as far as it is needed here. */
export interface PushPeers {
  members(): readonly { readonly address: string; readonly isUp: boolean; readonly takesDeltas?: boolean }[];
}

export interface PusherOptions {
  /** Keys that may wait for one peer. */
  readonly pushKeysMax: number;
  /** The longest pause between two batches for which no client waits. The first one goes at once. */
  readonly pushEveryMs: number;
  /** A batch that is not confirmed and makes no progress for so long is given up. */
  readonly pushTimeoutMs: number;
  /** How long a client waits until enough nodes hold its write. */
  readonly copiesTimeoutMs: number;
  /** How many writes may wait for that at once. */
  readonly waitingWritesMax: number;
}

interface WaitingWrite {
  readonly dots: readonly (Dot | readonly Dot[] | undefined)[];
  readonly needed: number;
  readonly holders: Set<string>;
  readonly parts: number;
  /** For each peer, how many of the write's keys it has acknowledged. */
  readonly acked: Map<string, number>;
  readonly untilMs: number;
}

const NO_LANES: readonly PushQueue[] = [];

export class Pusher {
  readonly #store: Store;
  readonly #peers: PushPeers;
  readonly #placement: Placement;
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
  /** When the node will wake this replica for the next batch. In the past if it was not asked to. */
  #wakeMs = -Infinity;

  constructor(store: Store, peers: PushPeers, options: PusherOptions, nextExchange: () => number, placement = everywhere) {
    this.#store = store;
    this.#peers = peers;
    this.#placement = placement;
    this.#options = options;
    this.#nextExchange = nextExchange;
    store.listen(({ incarnation }) => this.#noteRecent(incarnation));
  }

  get queuedKeys(): number {
    let keys = 0;
    for (const queue of this.#queues.values()) keys += queue.size;
    return keys;
  }

  /** The queue of some peer is half full. Work that can wait should leave the rest to clients. */
  get isCrowded(): boolean {
    const { pushKeysMax } = this.#options;
    for (const queue of this.#queues.values()) if (2 * queue.size >= pushKeysMax) return true;
    return false;
  }

  get waitingWrites(): number {
    return this.#waiting.size;
  }

  /** A client has changed a key here: the peers that hold it are to get the change. Adds to `outputs` what it decides. */
  add(key: EntryKey, gone: readonly Dot[], ticket: number | undefined, outputs: Output[] = []): Output[] {
    const holders = this.#placement.holdersOf(this.#placement.partitionOf(key), this.#peers.members());
    for (const { address, isUp } of holders) if (isUp) this.#addFor(address, key, gone, ticket, outputs);
    return outputs;
  }

  /** A peer has sent this change, and others may not have it. */
  passOn(from: string, key: EntryKey, gone: readonly Dot[], outputs: Output[]): void {
    const holders = this.#placement.holdersOf(this.#placement.partitionOf(key), this.#peers.members());
    for (const { address, isUp } of holders) if (isUp && address !== from) this.#addFor(address, key, gone, undefined, outputs);
  }

  /** A read has shown that this peer lacks something of the key. If it has left meanwhile, nothing would ever empty its queue. */
  addFor(address: string, key: EntryKey, gone: readonly Dot[], outputs: Output[]): void {
    if (this.#peers.members().some((peer) => peer.address === address)) this.#addFor(address, key, gone, undefined, outputs);
  }

  /** The write is done here. Returns the answer for the client, unless it has to wait for other nodes. */
  answerOrWait(ticket: number, dots: readonly (Dot | readonly Dot[] | undefined)[], copies: number, now: Now): Output | undefined {
    const clientAnswer: Output = { type: "answer-client", ticket, result: { ok: true, dots, copies: 1 } };
    if (copies <= 1) return clientAnswer;
    const parts = dots.filter((dot) => dot !== undefined).length;
    if (parts === 0) return clientAnswer;
    if (this.#waiting.size >= this.#options.waitingWritesMax) {
      const error = new ConcordError("overloaded", "too many writes wait for copies; the write is stored on this node");
      return { type: "answer-client", ticket, result: { ok: false, error, copies: 1, dots } };
    }
    const untilMs = now.monotonicMs + this.#options.copiesTimeoutMs;
    this.#waiting.set(ticket, { dots, needed: copies, holders: new Set(), parts, acked: new Map(), untilMs });
    return undefined;
  }

  /** Returns the batches that are due, and a request to be woken for the next ones. */
  flush(now: Now): Output[] {
    const outputs: Output[] = [];
    for (const { key, entry } of this.#store.touches.unsent.splice(0)) this.add(key, entry.gone, undefined, outputs);
    const recordOf = once(recordsOf(this.#store));
    let nextMs = Infinity;
    const members = this.#peers.members();
    this.#recentMax = members.length + 2;
    for (const { address, isUp, takesDeltas } of members) {
      for (const queue of isUp ? this.#lanesOf(address) : NO_LANES) {
        const dueMs = queue.dueMs(this.#options.pushEveryMs) ?? Infinity;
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

  onAck(from: string, ack: PushAck, now: Now): Output[] {
    const [finished] = this.#lanesOf(from).flatMap((queue) => queue.finish(ack.exchange) ?? []);
    if (finished !== undefined && !ack.accepted) this.#queue(from).retryInFull(finished);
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
    return outputs.concat(this.#giveUpLate(now));
  }

  onPeerDown(peer: string): void {
    this.#queues.delete(peer);
  }

  /** This batch is slow, and still making progress. */
  onMoving(exchange: number, now: Now): void {
    for (const { inFlight } of this.#allLanes()) if (inFlight?.exchange === exchange) inFlight.movedMs = now.monotonicMs;
  }

  /** Gives up batches and clients that have waited too long. */
  onTick(now: Now): Output[] {
    for (const queue of this.#allLanes()) {
      const batch = queue.inFlight;
      if (batch !== undefined && now.monotonicMs - batch.movedMs >= this.#options.pushTimeoutMs) queue.finish(batch.exchange);
    }
    return this.#giveUpLate(now);
  }

  #noteRecent(incarnation: Incarnation): void {
    this.#recent.delete(incarnation);
    this.#recent.add(incarnation);
    for (const oldest of this.#recent) {
      if (this.#recent.size <= this.#recentMax) break;
      this.#recent.delete(oldest);
    }
  }

  #addFor(address: string, key: EntryKey, gone: readonly Dot[], ticket: number | undefined, outputs: Output[]): void {
    const givenUp = this.#queue(address).add(key, gone, ticket);
    if (givenUp > 0) outputs.push({ type: "event", event: { kind: "push-dropped", peer: address, keys: givenUp } });
  }

  #giveUpLate(now: Now): Output[] {
    const outputs: Output[] = [];
    for (const [ticket, write] of this.#waiting) {
      if (write.untilMs > now.monotonicMs) continue;
      this.#waiting.delete(ticket);
      const copies = 1 + write.holders.size;
      const message = `${copies} of ${write.needed} nodes hold the write durably; it stays, and reaches the others when they are back`;
      const error = new ConcordError("too-few-copies", message);
      outputs.push({ type: "answer-client", ticket, result: { ok: false, error, copies, dots: write.dots } });
    }
    return outputs;
  }

  #lanesOf(peer: string): readonly PushQueue[] {
    return this.#queues.get(peer)?.lanes ?? NO_LANES;
  }

  #allLanes(): PushQueue[] {
    return [...this.#queues.values()].flatMap(({ lanes }) => lanes);
  }

  #queue(peer: string): PushQueue {
    let queue = this.#queues.get(peer);
    if (queue === undefined) {
      queue = new PushQueue(this.#options.pushKeysMax);
      this.#queues.set(peer, queue);
    }
    return queue;
  }
}

/** Reads each record only once, since most writes go to all peers at the same moment. */
function once(recordOf: RecordOf): RecordOf {
  const records = new Map<EntryKey, Uint8Array>();
  return (key) => {
    let record = records.get(key);
    if (record === undefined) records.set(key, (record = recordOf(key)));
    return record;
  };
}
