/**
 * Reads for which the client wants more than this node's own data: what several nodes hold, or what another node has already shown to it.
 *
 * The other nodes are asked, the nearest first. Their answers are merged here as any data from peers is, and then the client is answered.
 * If a peer fails or is silent for a second, the next one is asked. A peer that turns out to lack something is sent it. So such a read
 * also repairs the key that it is about.
 */
import type { MergeOutcome } from "../../core/store/change.ts";
import { Context } from "../../core/data/context.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { includesDot, type Dot } from "../../core/data/dot.ts";
import { dotsOf, sameSiblings, NO_SIBLINGS } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { ReadAnswer, ReadRequest } from "../../core/wire/message.ts";
import type { Output, Held } from "../../core/interface/output.ts";
import type { Placement } from "../../core/data/placement.ts";
import type { Now } from "../../core/ports.ts";
import { heldDots } from "../../core/data/token.ts";
import type { Store } from "../../core/store/store.ts";
import type { Member } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import type { Pusher } from "../repair/pusher.ts";
import { refusedOf } from "../repair/puller.ts";
import { refuseClient } from "./operations.ts";
import type { Input } from "./input.ts";
import { decodeSiblings } from "../../core/data/codec.ts";

export interface ReadsOptions {
  /** How long a client waits for the answers of other nodes. */
  readonly copiesTimeoutMs: number;
  /** How many reads may wait at once; the same limit holds for writes. */
  readonly waitingWritesMax: number;
}

/** How long a person waits who wants to know which nodes hold a key. */
const HOLDERS_MS = 2_000;

type ReadInput = Extract<Input, { readonly type: "read" }>;
type HoldersInput = Extract<Input, { readonly type: "holders" }>;

interface WaitingRead extends ReadInput {
  /** Peers that may still be asked, the nearest last. */
  readonly others: string[];
  /** Peers that have neither answered nor failed yet, and the number of the exchange with each. */
  readonly asked: Map<string, number>;
  answered: number;
  readonly untilMs: number;
}

/** What follows from a peer's answer. */
export interface ReadStep {
  readonly outputs: Output[];
  readonly merged: readonly MergeOutcome[];
}

export class Reads {
  readonly #store: Store;
  readonly #membership: Membership;
  readonly #pusher: Pusher;
  readonly #options: ReadsOptions;
  readonly #placement: Placement;
  readonly #nextExchange: () => number;
  readonly #waiting = new Map<number, WaitingRead>();
  /** For each exchange the ticket of its read. */
  readonly #tickets = new Map<number, number>();
  readonly #holderQueries: HolderQueries;

  constructor(
    store: Store,
    membership: Membership,
    pusher: Pusher,
    options: ReadsOptions,
    nextExchange: () => number,
    placement: Placement,
  ) {
    this.#store = store;
    this.#membership = membership;
    this.#pusher = pusher;
    this.#options = options;
    this.#placement = placement;
    this.#nextExchange = nextExchange;
    this.#holderQueries = new HolderQueries(nextExchange);
  }

  get waitingCount(): number {
    return this.#waiting.size + this.#holderQueries.waitingCount;
  }

  /** If this node's own record is damaged, the client is told so. */
  begin(input: ReadInput | HoldersInput, now: Now): Output[] {
    try {
      return input.type === "holders" ? this.#askHolders(input, now) : this.#read(input, now);
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      return refuseClient(input.ticket, error);
    }
  }

  #read(input: ReadInput, now: Now): Output[] {
    const nodes = 1 + this.#holdersOf(input.key).length;
    if (input.copies > nodes)
      return [this.#refuse(input, "invalid", `${input.copies} nodes were to be read, and this node knows of ${nodes}`)];
    if (this.#isFull) return [this.#refuse(input, "overloaded", "too many reads wait for other nodes")];
    const others = this.#readable(input.key);
    const read = {
      ...input,
      seen: heldDots(input.seen),
      others,
      asked: new Map<string, number>(),
      answered: 0,
      untilMs: now.monotonicMs + this.#options.copiesTimeoutMs,
    };
    // Who holds what the client has seen is not known: everybody is asked.
    const outputs: Output[] = [];
    const wanted = this.#hasSeen(read) ? read.copies - 1 : others.length;
    for (let i = 0; i < wanted; i++) this.#askNext(read, outputs);
    this.#waiting.set(input.ticket, read);
    return [...outputs, ...this.#answerIfDone(read)];
  }

  #askHolders(input: HoldersInput, now: Now): Output[] {
    if (this.#isFull) return [this.#refuse(input, "overloaded", "too many reads wait for other nodes")];
    return this.#holderQueries.begin(input, dotsOf(this.#store.read(input.key)), this.#readable(input.key), now.monotonicMs + HOLDERS_MS);
  }

  get #isFull(): boolean {
    return this.waitingCount >= this.#options.waitingWritesMax;
  }

  #holdersOf(key: EntryKey): readonly Member[] {
    return this.#placement.holdersOf(this.#placement.partitionOf(key), this.#membership.members());
  }

  /** The peers that can be asked, the nearest last. Those that know only the base protocol cannot. */
  #readable(key: EntryKey): string[] {
    return this.#holdersOf(key)
      .filter((member) => member.isUp && member.summary !== undefined)
      .sort((a, b) => (b.roundTripMs ?? Infinity) - (a.roundTripMs ?? Infinity))
      .map(({ address }) => address);
  }

  /** A peer asks. It gets no answer while the value is missing here because of a damaged disk, so that it asks somebody else. */
  answer({ exchange, key, held }: ReadRequest): Output[] {
    if (this.#store.quarantine.isWaiting(key)) return [];
    const live = dotsOf(this.#store.read(key));
    const gone = held.filter((dot) => this.#store.context.has(dot) && !includesDot(live, dot));
    const entry = this.#store.wireEntry(key, this.#withReasons(key, gone, live));
    return [{ type: "reply", message: { kind: "read-answer", exchange, entry } }];
  }

  /** Adds the writes by which these were replaced or deleted, if they are remembered. Without a reason no node gives up a value (claims.ts). */
  #withReasons(key: EntryKey, gone: readonly Dot[], live: readonly Dot[]): Dot[] {
    const all = [...gone];
    if (gone.length === 0) return all;
    for (const { dot, by } of this.#store.recentRemovals.of(key)) {
      if (includesDot(gone, dot)) all.push(...by.filter((write) => !includesDot(live, write) && !includesDot(all, write)));
    }
    return all;
  }

  /** `isFrozen`: nothing may be merged, so the answer counts as a failure. */
  onAnswer(from: string, answer: ReadAnswer, now: Now, isFrozen = false): ReadStep {
    const { exchange, entry } = answer;
    const outputs: Output[] = [];
    try {
      const held = this.#holderQueries.onAnswer(from, answer);
      if (held !== undefined) return { outputs: held, merged: [] };
      const read = this.#waiting.get(this.#tickets.get(exchange) ?? -1);
      if (read?.asked.get(from) !== exchange || entry.key !== read.key) return { outputs: [], merged: [] };
      if (isFrozen) return { outputs: this.onPeerFailed(from), merged: [] };
      const outcome = this.#store.merge(entry, new Context(), now.wallMs, "asked");
      this.#pushWhatLacks(from, outcome, outputs);
      // What the breaker (guards.ts) keeps, the peer does not hold: this node does not show what both know.
      const isTaken = !dotsOf(outcome.after).some((dot) => includesDot(entry.gone, dot));
      if (!isTaken) return { outputs: [...outputs, ...this.onPeerFailed(from)], merged: [outcome] };
      this.#close(read, from);
      read.answered++;
      outputs.push(...this.#answerIfDone(read));
      return { outputs, merged: [outcome] };
    } catch (error) {
      if (!(error instanceof ConcordError) || error instanceof DamagedRecordError) throw error;
      outputs.push(refusedOf(from, error));
      return { outputs: [...outputs, ...this.onPeerFailed(from)], merged: [] };
    }
  }

  /** A peer cannot be reached, so the next one is asked. */
  onPeerFailed(peer: string): Output[] {
    const outputs = this.#holderQueries.onPeerFailed(peer);
    for (const read of this.#waiting.values()) {
      if (!read.asked.has(peer)) continue;
      this.#close(read, peer);
      this.#askNext(read, outputs);
      outputs.push(...this.#answerIfDone(read));
    }
    return outputs;
  }

  onTick(now: Now): Output[] {
    const outputs = this.#holderQueries.onTick(now);
    for (const read of this.#waiting.values()) {
      if (read.untilMs <= now.monotonicMs) outputs.push(this.#giveUp(read));
      else this.#askNext(read, outputs);
    }
    return outputs;
  }

  #askNext(read: WaitingRead, outputs: Output[]): void {
    if (read.others.length === 0) return;
    const held = [...dotsOf(this.#store.read(read.key)), ...read.seen];
    const peer = read.others.pop()!;
    const exchange = this.#nextExchange();
    read.asked.set(peer, exchange);
    this.#tickets.set(exchange, read.ticket);
    outputs.push({ type: "send", to: peer, message: { kind: "read-request", exchange, key: read.key, held } });
  }

  #pushWhatLacks(peer: string, { key, theirs, after }: MergeOutcome, outputs: Output[]): void {
    if (sameSiblings(theirs, after)) return;
    const live = dotsOf(after);
    const gone = dotsOf(theirs).filter((dot) => !includesDot(live, dot));
    this.#pusher.addFor(peer, key, this.#withReasons(key, gone, live), outputs);
  }

  #answerIfDone(read: WaitingRead): Output[] {
    if (1 + read.answered >= read.copies && this.#hasSeen(read)) {
      this.#forget(read);
      return [{ type: "answer-client", ticket: read.ticket, result: { ok: true, dots: [], copies: 1 + read.answered } }];
    }
    return read.asked.size === 0 && read.others.length === 0 ? [this.#giveUp(read)] : [];
  }

  #giveUp(read: WaitingRead): Output {
    this.#forget(read);
    const copies = 1 + read.answered;
    if (copies < read.copies) return this.#refuse(read, "too-few-copies", `${copies} of ${read.copies} nodes answered the read`);
    return this.#refuse(read, "behind", "no node that answers has seen yet what the token names");
  }

  #refuse({ ticket }: { readonly ticket: number }, code: ConcordError["code"], message: string): Output {
    return { type: "answer-client", ticket, result: { ok: false, error: new ConcordError(code, message), copies: 0 } };
  }

  #hasSeen({ seen }: ReadInput): boolean {
    return seen.every((dot: Dot) => this.#store.context.has(dot));
  }

  #close(read: WaitingRead, peer: string): void {
    this.#tickets.delete(read.asked.get(peer) ?? -1);
    read.asked.delete(peer);
  }

  #forget(read: WaitingRead): void {
    this.#waiting.delete(read.ticket);
    for (const exchange of read.asked.values()) this.#tickets.delete(exchange);
  }
}

interface WaitingQuery extends HoldersInput {
  /** As in a read. */
  readonly asked: Map<string, number>;
  readonly held: Held[];
  readonly untilMs: number;
}

/**
 * Asks all peers which values of a key they hold, for a person who wants to know. Other than a read it merges nothing: a question must not
 * change the answer.
 */
export class HolderQueries {
  readonly #waiting = new Map<number, WaitingQuery>();
  readonly #nextExchange: () => number;

  constructor(nextExchange: () => number) {
    this.#nextExchange = nextExchange;
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  /** `own`: what this node holds of the key. */
  begin(input: HoldersInput, own: readonly Dot[], peers: readonly string[], untilMs: number): Output[] {
    const asked = new Map(peers.map((peer) => [peer, this.#nextExchange()]));
    this.#waiting.set(input.ticket, { ...input, asked, held: [], untilMs });
    const outputs = [...asked].map(([to, exchange]): Output => {
      return { type: "send", to, message: { kind: "read-request", exchange, key: input.key, held: own } };
    });
    return [...outputs, ...this.#answerIfDone(input.ticket)];
  }

  /** Returns undefined if the answer belongs to something else. Throws `malformed`. */
  onAnswer(from: string, { exchange, entry }: ReadAnswer): Output[] | undefined {
    for (const { ticket, key, asked, held } of this.#waiting.values()) {
      if (asked.get(from) !== exchange || entry.key !== key) continue;
      asked.delete(from);
      held.push({ peer: from, dots: dotsOf(entry.record.length === 0 ? NO_SIBLINGS : decodeSiblings(entry.record)) });
      return this.#answerIfDone(ticket);
    }
    return undefined;
  }

  onPeerFailed(peer: string): Output[] {
    return [...this.#waiting.values()].flatMap(({ ticket, asked }) => (asked.delete(peer) ? this.#answerIfDone(ticket) : []));
  }

  /** Peers that have not answered in time are left out. */
  onTick(now: Now): Output[] {
    return [...this.#waiting.values()].flatMap(({ ticket, asked, untilMs }) => {
      if (untilMs > now.monotonicMs) return [];
      asked.clear();
      return this.#answerIfDone(ticket);
    });
  }

  #answerIfDone(ticket: number): Output[] {
    const { asked, held } = this.#waiting.get(ticket)!;
    if (asked.size > 0) return [];
    this.#waiting.delete(ticket);
    return [{ type: "answer-client", ticket, result: { ok: true, dots: [], copies: 1 + held.length, held } }];
  }
}
