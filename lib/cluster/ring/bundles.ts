/**
 * Carries the messages of the copies in bundles. The pushes of all partitions for one peer share a bundle, and one such bundle is in flight
 * per peer, so a node sends no more requests than an unpartitioned one. A repair or a read travels alone.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Bundle, BundleAnswer, BundlePart, CopyMessage, Push } from "../../core/wire/message.ts";
import { CHANGES_AT_ONCE, PAUSE_MS_MIN } from "../push/push-stream.ts";
import type { PlacementDeps } from "../replica/placement.ts";
import type { Alarm } from "./alarm.ts";
import type { Copies, RingCopy } from "./copies.ts";
import type { Layout } from "./layout.ts";
import { isComplete } from "./peers.ts";

/** No further push is added to a bundle of this size. Merging it takes the peer a few milliseconds. */
const BUNDLE_BYTES = 256 * 1024;
const BUNDLE_ENTRIES = 1_024;

interface Pushes {
  readonly parts: (BundlePart & { readonly message: Push })[];
  entries: number;
  bytes: number;
}

interface InFlight {
  readonly exchange: number;
  readonly pushes: readonly { readonly copy: RingCopy | undefined; readonly exchange: number }[];
  lastProgressMs: number;
}

export class Bundles {
  readonly #node: PlacementDeps;
  readonly #copies: Copies;
  readonly #layout: Layout;
  readonly #alarm: Alarm;
  /** The pushes of the current flush, by peer. */
  readonly #collected = new Map<string, Pushes>();
  readonly #inFlight = new Map<string, InFlight>();
  #nextFlushMs = -Infinity;

  constructor(node: PlacementDeps, copies: Copies, layout: Layout, alarm: Alarm) {
    this.#node = node;
    this.#copies = copies;
    this.#layout = layout;
    this.#alarm = alarm;
  }

  /** Returns the output that sends a copy's request. Undefined for a push, which waits for the end of the flush. */
  wrap({ partition }: RingCopy, to: string, message: CopyMessage): Output | undefined {
    if (message.kind !== "push") return this.#send(to, message.exchange, [{ partition, message }]);
    const pushes = this.#collected.get(to) ?? { parts: [], entries: 0, bytes: 0 };
    this.#collected.set(to, pushes);
    pushes.parts.push({ partition, message });
    pushes.entries += message.entries.length;
    for (const { key, record, gone } of message.entries) pushes.bytes += key.length + record.length + 16 * gone.length;
    return undefined;
  }

  flush(now: Now): Output[] {
    const { unpushed } = this.#copies;
    if (unpushed.size === 0) return [];
    if (now.monotonicMs < this.#nextFlushMs && !this.#isUrgent) return this.#alarm.at(this.#nextFlushMs, now);
    const outputs: Output[] = [];
    let hasPushed = false;
    const mayPush = (peer: string): boolean => {
      const { entries = 0, bytes = 0 } = this.#collected.get(peer) ?? {};
      return !this.#inFlight.has(peer) && entries < BUNDLE_ENTRIES && bytes < BUNDLE_BYTES;
    };
    for (const copy of Array.from(unpushed)) {
      if (copy.peers.open.length > 0 && !copy.peers.open.some(({ address }) => mayPush(address))) continue;
      // A copy that has more to push is added again at the end, so that the others go first next time.
      unpushed.delete(copy);
      outputs.push(...this.#copies.run(copy, now, () => copy.pusher.flush(now, mayPush)));
      hasPushed = true;
    }
    return hasPushed ? [...outputs, ...this.#sendCollected(now)] : outputs;
  }

  onBundle(from: string, bundle: Bundle, now: Now): Output[] {
    const outputs: Output[] = [];
    const parts: BundlePart[] = [];
    const isOwnRing = this.#isOwnRing(bundle);
    for (const { partition, message } of bundle.parts) {
      const copy = isOwnRing ? this.#copies.get(partition) : undefined;
      const state = copy && this.#copies.stateOf(copy);
      // A read must not count a copy that lacks data, or that misses new writes.
      const isRead = message?.kind === "read-request" && message.extras?.removalQuestion === undefined;
      if (message === undefined || copy === undefined || (isRead && state !== "ready")) {
        parts.push({ partition, message: message?.kind === "push" ? refusalOf(message) : undefined });
        continue;
      }
      // A client of another node may be waiting for these.
      if (message.kind === "push" || isRead) this.#copies.stores.clientRequests++;
      for (const output of this.#copies.run(copy, now, () => copy.onMessage(message, from, now), from)) {
        if (output.type !== "reply") outputs.push(output);
        else parts.push({ partition, message: output.message as CopyMessage, isComplete: isComplete(state) });
      }
    }
    if (parts.length === 0) return outputs;
    const { exchange, origin, partitions } = bundle;
    return [...outputs, { type: "reply", message: { kind: "bundle-answer", exchange, origin, partitions, parts } }];
  }

  onAnswer(from: string, answer: BundleAnswer, now: Now): Output[] {
    if (this.#inFlight.get(from)?.exchange === answer.exchange) this.#inFlight.delete(from);
    if (!this.#isOwnRing(answer)) return [];
    const outputs: Output[] = [];
    for (const part of answer.parts) {
      const copy = this.#copies.get(part.partition);
      if (copy !== undefined) outputs.push(...this.#onAnswerPart(copy, part, answer.exchange, from, now));
    }
    return outputs;
  }

  #onAnswerPart(copy: RingCopy, part: BundlePart, exchange: number, from: string, now: Now): Output[] {
    const { message } = part;
    const isForRepair = copy.puller.awaits(exchange);
    if (isForRepair) copy.isSourceComplete = part.isComplete === true;
    const run = (work: () => Output[]): Output[] => this.#copies.run(copy, now, work, from);
    if (message !== undefined) return run(() => copy.onMessage(message, from, now));
    // The peer has no such copy. Waiting for a timeout would hold up the repairs of all other partitions.
    if (isForRepair) return run(() => copy.puller.onPeerDown(from, now));
    return run(() => copy.onPeerFailed(from));
  }

  onProgress(exchange: number, now: Now): void {
    for (const bundle of this.#inFlight.values()) {
      if (bundle.exchange !== exchange) continue;
      bundle.lastProgressMs = now.monotonicMs;
      for (const push of bundle.pushes) push.copy?.pusher.onProgress(push.exchange, now);
    }
  }

  onPeerDown(peer: string): void {
    this.#inFlight.delete(peer);
  }

  /** The queues for a peer that does not answer are left to repair. Together they could take many times the memory of a single queue. */
  onTick({ monotonicMs }: Now): void {
    const { pushTimeoutMs, pushKeysMax } = this.#node.options;
    for (const [peer, { lastProgressMs }] of this.#inFlight) {
      if (monotonicMs - lastProgressMs < pushTimeoutMs) continue;
      this.#inFlight.delete(peer);
      if (this.#queuedKeys > pushKeysMax) for (const { pusher } of this.#copies.all) pusher.onPeerDown(peer);
    }
  }

  get #queuedKeys(): number {
    let keys = 0;
    for (const { pusher } of this.#copies.unpushed) keys += pusher.queuedKeys;
    return keys;
  }

  get #isUrgent(): boolean {
    for (const { pusher } of this.#copies.unpushed) if (pusher.waitingWrites > 0 || pusher.isUrgent) return true;
    return this.#queuedKeys >= CHANGES_AT_ONCE;
  }

  #sendCollected({ monotonicMs }: Now): Output[] {
    let entriesMax = 0;
    const outputs = Array.from(this.#collected, ([to, { parts, entries }]) => {
      const exchange = this.#node.nextExchange();
      const pushes = parts.map(({ partition, message }) => ({ copy: this.#copies.get(partition), exchange: message.exchange }));
      this.#inFlight.set(to, { exchange, pushes, lastProgressMs: monotonicMs });
      entriesMax = Math.max(entriesMax, entries);
      return this.#send(to, exchange, parts);
    });
    this.#collected.clear();
    // The pause between bundles that no client waits for grows with their size.
    if (outputs.length > 0) this.#nextFlushMs = monotonicMs + Math.min(this.#node.options.pushEveryMs, Math.max(PAUSE_MS_MIN, entriesMax));
    return outputs;
  }

  #send(to: string, exchange: number, parts: readonly BundlePart[]): Output {
    const origin = this.#layout.origin!;
    const { partitions } = this.#copies.stores;
    return { type: "send", to, message: { kind: "bundle", exchange, origin, partitions, parts } };
  }

  #isOwnRing({ origin, partitions }: Bundle | BundleAnswer): boolean {
    return origin === this.#layout.origin && partitions === this.#copies.stores.partitions;
  }
}

export function refusalOf({ exchange }: Push): CopyMessage {
  return { kind: "push-ack", exchange, accepted: false };
}
