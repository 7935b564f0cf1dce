/**
 * Quorum reads with read repair. Used when a client wants the values of several nodes, or has a token with writes that this node has not
 * seen.
 *
 * Peers are queried nearest first. Their responses are merged like any other peer data before the client gets its reply. If a peer fails or
 * is silent for a second, the next one is queried. A peer whose response is out of date is sent the current entry.
 *
 * A copy that mirrors a history merges nothing. It waits until the primary has sent it the writes that the token and the responses name.
 */
import type { MergeOutcome } from "../../core/store/change.ts";
import { Context } from "../../core/data/context.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { includesDot, type Dot } from "../../core/data/dot.ts";
import { dotsOf, sameSiblings } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { ReadAnswer, ReadRequest } from "../../core/wire/message.ts";
import type { Output, Held } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { heldDots } from "../../core/data/token.ts";
import type { Store } from "../../core/store/store.ts";
import type { Peer } from "../membership/peer.ts";
import { RELAYED_DO_NOT_COUNT, type Pusher } from "../push/pusher.ts";
import { refusedOf } from "../repair/puller.ts";
import { rejectClient } from "./operations.ts";
import type { Input } from "./input.ts";
import { mergeMemberEntries, readMemberEntries } from "./member-pages.ts";
import { valueCount } from "../../core/collections/rows.ts";
import { siblingsIn } from "../../core/data/codec.ts";

export interface ReadsOptions {
  /** How long a read waits for responses from other nodes. */
  readonly copiesTimeoutMs: number;
  /** How many reads may wait at once; the same limit holds for writes. */
  readonly waitingWritesMax: number;
}

export interface ReadPeers {
  /** The peers that are up and can answer reads. */
  readable(): readonly Peer[];
  /** The largest possible quorum, including this node. */
  nodeCount(): number;
  /** A clause for error messages that ends with that number. */
  describeNodes(): string;
  hasRelayed?(): boolean;
}

/** Timeout of a query for the holders of a key. */
const HOLDERS_MS = 2_000;

type ReadInput = Extract<Input, { readonly type: "read" }>;
type HoldersInput = Extract<Input, { readonly type: "holders" }>;

interface WaitingRead extends ReadInput {
  seen: readonly Dot[];
  /** Peers not queried yet, the nearest last. */
  readonly others: string[];
  /** Peers with a pending request, each with its exchange number. */
  readonly pending: Map<string, number>;
  answered: number;
  readonly differing: string[];
  membersAfter?: EntryKey | undefined;
  readonly deadlineMs: number;
}

/** The result of processing a peer's response. */
export interface ReadStep {
  readonly outputs: Output[];
  readonly merged: readonly MergeOutcome[];
}

export class Reads {
  readonly #store: Store;
  readonly #peers: ReadPeers;
  readonly #pusher: Pusher;
  readonly #options: ReadsOptions;
  readonly #nextExchange: () => number;
  readonly #waiting = new Map<number, WaitingRead>();
  /** Maps each exchange number to the ticket of its read. */
  readonly #tickets = new Map<number, number>();
  readonly #holderQueries: HolderQueries;

  constructor(store: Store, peers: ReadPeers, pusher: Pusher, options: ReadsOptions, nextExchange: () => number) {
    this.#store = store;
    this.#peers = peers;
    this.#pusher = pusher;
    this.#options = options;
    this.#nextExchange = nextExchange;
    this.#holderQueries = new HolderQueries(nextExchange);
  }

  get waitingCount(): number {
    return this.#waiting.size + this.#holderQueries.waitingCount;
  }

  /** Replies with an error if the local record is damaged. */
  begin(input: ReadInput | HoldersInput, now: Now): Output[] {
    try {
      return input.type === "holders" ? this.#queryHolders(input, now) : this.#read(input, now);
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      return rejectClient(input.ticket, error);
    }
  }

  #read(input: ReadInput, now: Now): Output[] {
    if (input.copies > this.#peers.nodeCount())
      return [this.#errorReply(input, "invalid", `the read needs ${input.copies} nodes, but ${this.#peers.describeNodes()}`)];
    if (this.#isFull) return [this.#errorReply(input, "overloaded", "too many reads are waiting for other nodes")];
    const others = this.#readable().filter((peer) => input.fetch === undefined || peer === input.fetch.peer);
    const read = {
      ...input,
      seen: heldDots(input.seen),
      others,
      pending: new Map<string, number>(),
      answered: 0,
      differing: [],
      deadlineMs: now.monotonicMs + this.#options.copiesTimeoutMs,
    };
    // Any peer may hold the writes in the client's token, so all are queried if this node lacks some.
    const outputs: Output[] = [];
    const wanted = this.#hasSeen(read) || this.#store.history !== undefined ? read.copies - 1 : others.length;
    for (let i = 0; i < wanted; i++) this.#queryNext(read, outputs);
    this.#waiting.set(input.ticket, read);
    return [...outputs, ...this.#replyIfDone(read)];
  }

  #queryHolders(input: HoldersInput, now: Now): Output[] {
    if (this.#isFull) return [this.#errorReply(input, "overloaded", "too many reads are waiting for other nodes")];
    return this.#holderQueries.begin(input, dotsOf(this.#store.read(input.key)), this.#readable(), now.monotonicMs + HOLDERS_MS);
  }

  get #isFull(): boolean {
    return this.waitingCount >= this.#options.waitingWritesMax;
  }

  /** The peers that can be queried, the nearest last. */
  #readable(): string[] {
    return [...this.#peers.readable()]
      .sort((a, b) => (b.roundTripMs ?? Infinity) - (a.roundTripMs ?? Infinity))
      .map(({ address }) => address);
  }

  /** Handles a peer's read request. Sends no response while the value is lost to disk damage, so that the peer tries another node. */
  answer({ exchange, key, held, extras: asked }: ReadRequest): Output[] {
    const { quarantine } = this.#store;
    if (quarantine.isQuarantined(key) || quarantine.hasLostMembers(key)) return [];
    const live = dotsOf(this.#store.read(key));
    const gone = held.filter((dot) => this.#store.context.has(dot) && !includesDot(live, dot));
    const entry = this.#store.wireEntry(key, this.#withReasons(key, gone, live));
    const memberSum = memberSumOf(this.#store, key);
    const hasPage = memberSum !== undefined && asked?.membersAfter !== undefined;
    const extras = { memberSum, ...(hasPage && { memberEntries: readMemberEntries(this.#store, key, asked.membersAfter) }) };
    return [{ type: "reply", message: { kind: "read-answer", exchange, entry, ...(memberSum !== undefined && { extras }) } }];
  }

  /** Adds the dots of the writes that replaced or deleted `gone`, if still known. A node drops no value without that evidence. */
  #withReasons(key: EntryKey, gone: readonly Dot[], live: readonly Dot[]): Dot[] {
    const all = [...gone];
    if (gone.length === 0) return all;
    for (const { dot, by } of this.#store.recentRemovals.of(key)) {
      if (includesDot(gone, dot)) all.push(...by.filter((write) => !includesDot(live, write) && !includesDot(all, write)));
    }
    return all;
  }

  /** If `isFrozen` is true, nothing may be merged, so the response counts as a failure. */
  onAnswer(from: string, answer: ReadAnswer, now: Now, isFrozen = false): ReadStep {
    const { exchange, entry } = answer;
    const outputs: Output[] = [];
    const merged: MergeOutcome[] = [];
    try {
      const held = this.#holderQueries.onAnswer(from, answer);
      if (held !== undefined) return { outputs: held, merged: [] };
      const read = this.#waiting.get(this.#tickets.get(exchange) ?? -1);
      if (read?.pending.get(from) !== exchange || entry.key !== read.key) return { outputs: [], merged: [] };
      if (isFrozen) return { outputs: this.onPeerFailed(from), merged: [] };
      if (this.#store.history !== undefined) return { outputs: this.#awaitWrites(read, from, entry), merged: [] };
      const { memberSum, memberEntries } = answer.extras ?? {};
      const lacksPage = memberSum !== undefined && memberEntries === undefined;
      const differs = (read.fetch === undefined || lacksPage) && memberSum !== memberSumOf(this.#store, read.key);
      const outcome = this.#store.merge(entry, new Context(), now.wallMs, "asked");
      merged.push(outcome);
      if (read.fetch !== undefined && memberEntries !== undefined)
        read.membersAfter = mergeMemberEntries(this.#store, read.key, read.fetch.after, memberEntries, { nowMs: now.wallMs, merged });
      this.#readRepair(from, outcome, outputs);
      // If the removal guard kept a value that the peer has removed, the local result does not reflect both nodes.
      const isFullyMerged = !dotsOf(outcome.after).some((dot) => includesDot(entry.gone, dot));
      if (!isFullyMerged) return { outputs: [...outputs, ...this.onPeerFailed(from)], merged };
      this.#close(read, from);
      read.answered++;
      if (differs) read.differing.push(from);
      outputs.push(...this.#replyIfDone(read));
      return { outputs, merged };
    } catch (error) {
      if (!(error instanceof ConcordError) || error instanceof DamagedRecordError) throw error;
      outputs.push(refusedOf(from, error));
      return { outputs: [...outputs, ...this.onPeerFailed(from)], merged };
    }
  }

  #awaitWrites(read: WaitingRead, peer: string, { record, gone }: ReadAnswer["entry"]): Output[] {
    read.seen = [...read.seen, ...dotsOf(siblingsIn(record)), ...gone];
    this.#close(read, peer);
    read.answered++;
    return this.#replyIfDone(read);
  }

  /** Call this when a mirror may have got writes from its primary. */
  onCaughtUp(): Output[] {
    return this.#waiting.size === 0 ? [] : [...this.#waiting.values()].flatMap((read) => this.#replyIfDone(read));
  }

  /** Moves the reads that wait for this peer on to the next one. */
  onPeerFailed(peer: string): Output[] {
    const outputs = this.#holderQueries.onPeerFailed(peer);
    for (const read of this.#waiting.values()) {
      if (!read.pending.has(peer)) continue;
      this.#close(read, peer);
      this.#queryNext(read, outputs);
      outputs.push(...this.#replyIfDone(read));
    }
    return outputs;
  }

  onTick(now: Now): Output[] {
    const outputs = this.#holderQueries.onTick(now);
    for (const read of this.#waiting.values()) {
      if (read.deadlineMs <= now.monotonicMs) outputs.push(this.#fail(read));
      else this.#queryNext(read, outputs);
    }
    return outputs;
  }

  #queryNext(read: WaitingRead, outputs: Output[]): void {
    if (read.others.length === 0) return;
    const held = [...dotsOf(this.#store.read(read.key)), ...read.seen];
    const peer = read.others.pop()!;
    const exchange = this.#nextExchange();
    read.pending.set(peer, exchange);
    this.#tickets.set(exchange, read.ticket);
    const page = read.fetch && { extras: { membersAfter: read.fetch.after } };
    outputs.push({ type: "send", to: peer, message: { kind: "read-request", exchange, key: read.key, held, ...page } });
  }

  #readRepair(peer: string, { key, theirs, after }: MergeOutcome, outputs: Output[]): void {
    if (sameSiblings(theirs, after)) return;
    const live = dotsOf(after);
    const gone = dotsOf(theirs).filter((dot) => !includesDot(live, dot));
    this.#pusher.addFor(peer, key, this.#withReasons(key, gone, live), outputs);
  }

  #replyIfDone(read: WaitingRead): Output[] {
    if (1 + read.answered >= read.copies && this.#hasSeen(read)) {
      this.#forget(read);
      const { ticket, answered, differing, membersAfter } = read;
      const more = { ...(differing.length > 0 && { differing }), ...(membersAfter !== undefined && { membersAfter }) };
      return [{ type: "answer-client", ticket, result: { ok: true, dots: [], copies: 1 + answered, ...more } }];
    }
    const mayCatchUp = this.#store.history !== undefined && 1 + read.answered >= read.copies;
    return read.pending.size === 0 && read.others.length === 0 && !mayCatchUp ? [this.#fail(read)] : [];
  }

  #fail(read: WaitingRead): Output {
    this.#forget(read);
    const copies = 1 + read.answered;
    if (copies < read.copies) {
      const hint = this.#peers.hasRelayed?.() === true ? RELAYED_DO_NOT_COUNT : "";
      return this.#errorReply(read, "too-few-copies", `${copies} of ${read.copies} nodes answered the read${hint}`);
    }
    return this.#errorReply(read, "behind", "no reachable node has seen the writes in the token yet");
  }

  #errorReply({ ticket }: { readonly ticket: number }, code: ConcordError["code"], message: string): Output {
    return { type: "answer-client", ticket, result: { ok: false, error: new ConcordError(code, message), copies: 0 } };
  }

  #hasSeen({ seen }: ReadInput): boolean {
    return this.#store.history?.isTorn !== true && seen.every((dot: Dot) => this.#store.context.has(dot));
  }

  #close(read: WaitingRead, peer: string): void {
    this.#tickets.delete(read.pending.get(peer) ?? -1);
    read.pending.delete(peer);
  }

  #forget(read: WaitingRead): void {
    this.#waiting.delete(read.ticket);
    for (const exchange of read.pending.values()) this.#tickets.delete(exchange);
  }
}

/** Equal on nodes that hold the same member entries of the key; undefined without any. Throws `damaged`. */
export function memberSumOf({ collections }: Store, key: EntryKey): string | undefined {
  const summary = collections.summaryOf(key);
  return summary === undefined || valueCount(summary) === 0 ? undefined : summary.sum;
}

interface WaitingQuery extends HoldersInput {
  /** Peers with a pending request, each with its exchange number. */
  readonly pending: Map<string, number>;
  readonly held: Held[];
  readonly deadlineMs: number;
}

/**
 * Queries all peers for the values of a key, for diagnosis. Unlike a read it merges nothing, so it does not change the state that it
 * reports.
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

  /** `own`: the dots that this node holds for the key. */
  begin(input: HoldersInput, own: readonly Dot[], peers: readonly string[], deadlineMs: number): Output[] {
    const pending = new Map(peers.map((peer) => [peer, this.#nextExchange()]));
    this.#waiting.set(input.ticket, { ...input, pending, held: [], deadlineMs });
    const outputs = [...pending].map(([to, exchange]): Output => {
      return { type: "send", to, message: { kind: "read-request", exchange, key: input.key, held: own } };
    });
    return [...outputs, ...this.#replyIfDone(input.ticket)];
  }

  /** Returns undefined if the response does not belong to a holder query. Throws `malformed`. */
  onAnswer(from: string, { exchange, entry, extras }: ReadAnswer): Output[] | undefined {
    for (const { ticket, key, pending, held } of this.#waiting.values()) {
      if (pending.get(from) !== exchange || entry.key !== key) continue;
      pending.delete(from);
      held.push({ peer: from, dots: dotsOf(siblingsIn(entry.record)), memberSum: extras?.memberSum });
      return this.#replyIfDone(ticket);
    }
    return undefined;
  }

  onPeerFailed(peer: string): Output[] {
    return [...this.#waiting.values()].flatMap(({ ticket, pending }) => (pending.delete(peer) ? this.#replyIfDone(ticket) : []));
  }

  /** Peers that have not answered in time are left out. */
  onTick(now: Now): Output[] {
    return [...this.#waiting.values()].flatMap(({ ticket, pending, deadlineMs }) => {
      if (deadlineMs > now.monotonicMs) return [];
      pending.clear();
      return this.#replyIfDone(ticket);
    });
  }

  #replyIfDone(ticket: number): Output[] {
    const { pending, held } = this.#waiting.get(ticket)!;
    if (pending.size > 0) return [];
    this.#waiting.delete(ticket);
    return [{ type: "answer-client", ticket, result: { ok: true, dots: [], copies: 1 + held.length, held } }];
  }
}
