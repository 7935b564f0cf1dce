/**
 * A few stores and an independent model of which writes must be live after they converge.
 *
 * In the model, a write is removed only if an acknowledged write or delete had observed it. Comparing with it detects lost and resurrected
 * values.
 */
import assert from "node:assert/strict";
import type { Change, LocalWrite } from "../../lib/core/store/change.ts";
import { includesDot, formatDot, type Dot } from "../../lib/core/data/dot.ts";
import { dotsOf } from "../../lib/core/data/entry.ts";
import { decodeFrame, encodeFrame } from "../../lib/core/wire/frame.ts";
import type { Message, Push, RepairAnswer, RepairRequest } from "../../lib/core/wire/message.ts";
import type { Store } from "../../lib/core/store/store.ts";
import { RepairAnswers } from "../../lib/cluster/repair/responder.ts";
import { Sketches } from "../../lib/cluster/repair/sketches.ts";
import { Pull, type PullOptions, type PullResult } from "../../lib/cluster/repair/pull.ts";
import { PushLog } from "../../lib/cluster/push/push.ts";
import { START_MS } from "./deterministic.ts";
import { inconsistencies, json, liveDots, openTestStore, stateOf, type TestStore } from "./stores.ts";
import { answerRequest } from "./repair-answer.ts";
import { sweepAlone } from "./sweep.ts";

export const PULL_OPTIONS: PullOptions = {
  answerBytesMax: 256 * 1024,
  stepEntriesMax: 256,
  firstStepEntries: 256,
  stepRangesMax: 64,
  windowGapsMax: 8_192,
  entryBytes: 64,
  firstCells: 96,
};

/** Pages of one or two entries, so that even a small store needs many. */
export const SMALL_PAGES: PullOptions = { ...PULL_OPTIONS, answerBytesMax: 100 };

/** Builds each page in steps of one or two entries, so that other operations can interleave. */
const SMALL_STEPS = { ...SMALL_PAGES, answerBytesMax: 300, answerStepMax: 2, windowGapsMax: 2 };

interface Session {
  readonly from: number;
  readonly pull: Pull;
  /** The response that the peer is building. */
  building?: { readonly by: Store; readonly request: RepairRequest; readonly answering: RepairAnswers } | undefined;
}

export class World {
  nowMs = START_MS;
  readonly sides: TestStore[];
  /** The dots of all writes and deletions that were acknowledged. */
  readonly issued: string[] = [];
  readonly #written = new Map<string, Set<string>>();
  readonly #observed = new Set<string>();
  /** The tokens of earlier reads, for later writes on any node. */
  readonly #tokens: { readonly key: string; readonly dots: readonly Dot[] }[] = [];
  /** Each side's log, and how far it has been sent to each other side. */
  readonly #logs: { readonly log: PushLog; readonly sent: number[] }[];
  readonly #inFlight: { readonly to: number; readonly frame: Buffer }[] = [];
  readonly #sessions: (Session | undefined)[];
  #exchange = 0;

  private constructor(sides: TestStore[]) {
    this.sides = sides;
    this.#logs = sides.map(({ store }) => ({ log: new PushLog(store), sent: [] }));
    this.#sessions = sides.map(() => undefined);
  }

  static async create(count: number, recentDeletionsMax = 1000): Promise<World> {
    const names = Array.from({ length: count }, (_, i) => "abcdef".charAt(i));
    return new World(await Promise.all(names.map((name) => openTestStore(name, { recentDeletionsMax }))));
  }

  store(side: number): Store {
    return this.sides[side]!.store;
  }

  put(side: number, key: string, more: Partial<LocalWrite> = {}): Dot {
    const change = this.store(side).put(key, json(`${this.#exchange++}`, more), this.nowMs);
    const written = this.#written.get(key) ?? new Set();
    this.#written.set(key, written.add(formatDot(change.dot)));
    this.#note(side, change, more.observed ?? dotsOf(change.before));
    return change.dot;
  }

  /** Writes with the token of an earlier read of this key, or with an empty token if there was none. */
  putWithToken(side: number, key: string, choice: number): Dot {
    return this.put(side, key, { observed: this.#token(key, choice) });
  }

  remove(side: number, key: string, observed?: readonly Dot[]): void {
    const change = this.store(side).remove(key, observed, this.nowMs);
    if (change !== undefined) this.#note(side, change, observed ?? dotsOf(change.before));
  }

  removeWithToken(side: number, key: string, choice: number): void {
    this.remove(side, key, this.#token(key, choice));
  }

  read(side: number, key: string): void {
    this.#tokens.push({ key, dots: dotsOf(this.store(side).read(key)) });
  }

  sweep(side: number): void {
    for (const change of sweepAlone(this.store(side), this.nowMs, 2)) {
      const gone = change.before.filter((sibling) => !includesDot(dotsOf(change.after), sibling.dot));
      this.#note(side, change, dotsOf(gone));
    }
  }

  /** Sends the next push. It may be delivered at any time, twice, or never. */
  push(from: number, to: number): void {
    const { log, sent } = this.#logs[from]!;
    const { entries, context, end } = log.batchFrom(sent[to] ?? 0, String(to), { recent: [], takesDeltas: false });
    if (from === to || entries.length === 0) return;
    sent[to] = end;
    const push = { kind: "push", exchange: ++this.#exchange, entries, context } as const;
    this.#inFlight.push({ to, frame: Buffer.from(encodeFrame(push)) });
  }

  deliver(choice: number, keep: boolean): void {
    if (this.#inFlight.length === 0) return;
    const at = choice % this.#inFlight.length;
    const { to, frame } = this.#inFlight[at]!;
    if (!keep) this.#inFlight.splice(at, 1);
    const push = read<Push>(frame);
    for (const entry of push.entries) this.store(to).merge(entry, push.context, this.nowMs);
  }

  /** Runs `steps` steps of a repair, each a page or a slice of work. Aborts a running repair with another peer. */
  pull(by: number, from: number, steps: number, kind: "delta" | "full" = "delta", mayWait = true): PullResult | undefined {
    let session = this.#sessions[by];
    if (session?.from !== from) {
      session?.pull.stop();
      session = { from, pull: new Pull(this.store(by), kind, SMALL_STEPS, mayWait) };
      this.#sessions[by] = session;
    }
    const { pull } = session;
    for (let step = 0; step < steps; step++) {
      const result = pull.isBusy ? pull.advance([]) : this.#respond(session);
      if (result === undefined) continue;
      this.#sessions[by] = undefined;
      return result;
    }
    return undefined;
  }

  /** One step of the peer. If the peer has restarted, its partial response is lost. */
  #respond(session: Session): PullResult | undefined {
    const { pull, from } = session;
    const by = this.store(from);
    if (session.building?.by !== by) {
      const request = read<RepairRequest>(encodeFrame(pull.request(++this.#exchange)));
      session.building = { by, request, answering: new RepairAnswers(by, sketchesOf(by), SMALL_STEPS) };
    }
    const answer = session.building.answering.step(session.building.request);
    if (answer === undefined) return undefined;
    if (answer instanceof Error) throw answer;
    session.building = undefined;
    return pull.onAnswer(read<RepairAnswer>(encodeFrame(answer)), this.nowMs, []);
  }

  giveUpPull(by: number): void {
    this.#sessions[by]?.pull.stop();
    this.#sessions[by] = undefined;
  }

  async persist(side: number): Promise<void> {
    await this.sides[side]!.persist();
  }

  /** Persists and reopens the store. Caches, sessions and queues are lost. */
  async restart(side: number): Promise<void> {
    await this.persist(side);
    this.giveUpPull(side);
    this.sides[side] = await this.sides[side]!.reopen();
    this.#logs[side] = { log: new PushLog(this.store(side)), sent: [] };
    assert.equal(this.sides[side].rebuilt, undefined);
  }

  /** Repairs between all pairs until nothing changes. */
  converge(rounds = 8): void {
    for (let side = 0; side < this.sides.length; side++) this.giveUpPull(side);
    const behind = new Map<string, number>();
    for (let round = 1; ; round++) {
      const before = JSON.stringify(this.sides.map(({ store }) => stateOf(store)));
      const results: string[] = [];
      for (const [by] of this.sides.entries()) {
        for (const [from] of this.sides.entries()) {
          if (by === from) continue;
          // Like the puller, wait only a limited time for a peer that is behind.
          const waitsLeft = behind.get(`${by}${from}`) ?? 2;
          const result = this.pull(by, from, 10_000, "delta", waitsLeft > 0);
          behind.set(`${by}${from}`, result === "behind" ? waitsLeft - 1 : 2);
          results.push(`${by} from ${from}: ${result}`);
        }
      }
      if (before === JSON.stringify(this.sides.map(({ store }) => stateOf(store))) && results.every((one) => one.endsWith("joined")))
        return;
      assert.ok(round < rounds, `no convergence after ${round} rounds: ${results.join(", ")}`);
    }
  }

  /** Checks the invariants that hold at all times. */
  checkStores(): void {
    for (const { store } of this.sides) assert.deepEqual(inconsistencies(store), []);
  }

  /** Checks the invariants that hold after convergence. */
  checkConverged(): void {
    this.checkStores();
    const states = this.sides.map(({ store }) => stateOf(store));
    for (const state of states) assert.deepEqual(state, states[0]);
    for (const { store } of this.sides) assert.deepEqual(store.summary(), this.store(0).summary());
    assert.deepEqual(liveDots(this.store(0)), this.truth());
  }

  /** The dots that must be live after convergence. */
  truth(): string[] {
    return [...this.#written.values()].flatMap((dots) => [...dots].filter((dot) => !this.#observed.has(dot))).sort();
  }

  #note(side: number, change: Change, observed: readonly Dot[]): void {
    this.issued.push(formatDot(change.dot));
    for (const dot of observed) this.#observed.add(formatDot(dot));
    this.#logs[side]!.log.add(change.entry);
  }

  #token(key: string, choice: number): readonly Dot[] {
    const tokens = this.#tokens.filter((token) => token.key === key);
    return tokens.length === 0 ? [] : tokens[choice % tokens.length]!.dots;
  }
}

const SKETCHES = new WeakMap<Store, Sketches>();

function sketchesOf(store: Store): Sketches {
  if (!SKETCHES.has(store)) SKETCHES.set(store, new Sketches(store));
  return SKETCHES.get(store)!;
}

/** Runs a complete repair of `by` from `from`. */
export function pullToEnd(by: Store, from: Store, kind: "delta" | "full" = "delta", options = PULL_OPTIONS, mayWait = true): PullResult {
  const pull = new Pull(by, kind, options, mayWait);
  for (;;) {
    const result = pull.isBusy ? pull.advance([]) : pull.onAnswer(exchanged(pull.request(1), from), START_MS, []);
    if (result !== undefined) return result;
  }
}

/** A store's response to a request, with both encoded and decoded. */
export function exchanged(request: RepairRequest, from: Store): RepairAnswer {
  return read<RepairAnswer>(encodeFrame(answerRequest(from, read<RepairRequest>(encodeFrame(request)))));
}

/** Decodes a frame, so that sender and receiver share no objects. */
export function read<T extends Message>(frame: Uint8Array): T {
  const decoded = decodeFrame(frame);
  assert.ok(decoded.ok, decoded.ok ? "" : decoded.problem);
  return decoded.message as T;
}
