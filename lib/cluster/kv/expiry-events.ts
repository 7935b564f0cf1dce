/**
 * Tells watchers that a collection has expired when reads begin to hide it. Its entries stay until their removal is proven safe
 * (expiry/collection-sweep.ts), which waits for absent members. Their removal causes an event only if none was sent here.
 */
import { scoreChars, SCORE_BYTES } from "../../core/collections/ids.ts";
import { DUE, typeCount } from "../../core/collections/rows.ts";
import type { KeyState } from "../../core/collections/state.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { KvEvent } from "../../core/interface/kv.ts";
import type { Clock, StorageKey } from "../../core/ports.ts";
import { readPastDamage } from "../../core/rows/walk.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../../core/store/expiry.ts";
import type { Later } from "./kv-repairs.ts";
import type { KvStores } from "./kv-stores.ts";
import type { Node } from "../node/node.ts";

/** Keys to examine before clients get a turn. */
const SLICE_KEYS = 256;

/** While clients keep writing, summaries never match. A primary that has been in touch for this long has delivered its older writes. */
const DELIVERY_MS = 15_000;

/** Bounds the memory while a peer is down. Further collections get their event when they are removed. */
const REPORTED_MAX = 250_000;

/** In each tick. */
const WAITING_EXAMINED_MAX = 128;

interface Deps {
  readonly node: Node;
  readonly stores: KvStores;
  readonly clock: Clock;
  /** Without it, each tick runs one slice. */
  readonly later: Later | undefined;
  readonly isWatched: () => boolean;
  /** Undefined unless the key is here, and has a deadline that has passed and nothing to show. */
  readonly expiredStateOf: (key: EntryKey) => KeyState | undefined;
  readonly report: (state: KeyState) => void;
}

export class ExpiryEvents {
  readonly #deps: Deps;
  /** Collections that have had their event and await removal. */
  readonly #reported = new Set<EntryKey>();
  /** Deadlines from before the start are left to the removal, because peers may have extended them since. */
  #examinedUntilMs: number;
  /** The last tick without a primary, in monotonic time. */
  #unroutedMs = -Infinity;
  #pass: Iterator<void> | undefined;
  #nextSlice: ReturnType<Later> | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#examinedUntilMs = deps.clock.now().wallMs;
  }

  /** If so, all events must pass `admits`, even while nobody watches. */
  get hasReported(): boolean {
    return this.#reported.size > 0;
  }

  /** If so, the events of this key must pass `admits`. */
  isReported(key: EntryKey): boolean {
    return this.#reported.has(key);
  }

  /** False for the removal of a collection that has had its event. */
  admits(key: EntryKey, kind: KvEvent["kind"]): boolean {
    if (kind === "put") this.#reported.delete(key);
    return !this.#reported.has(key);
  }

  /** Call this also after a change, which may have brought a deadline that has passed already. */
  examine(key: EntryKey): void {
    if (this.#reported.has(key) || this.#reported.size >= REPORTED_MAX || this.#mayLackExtension) return;
    const state = this.#deps.expiredStateOf(key);
    // A deadline can outlive a deleted collection.
    if (state === undefined || typeCount(state.summary!) + state.own.length === 0) return;
    this.#deps.report(state);
    this.#reported.add(key);
  }

  onTick(): void {
    this.#nextSlice?.cancel();
    if (this.#deps.node.primary?.route === "wait") this.#unroutedMs = this.#deps.clock.now().monotonicMs;
    if (this.#mayLackExtension) return;
    this.#deps.node.runOrFail(() => {
      this.#pass ??= this.#slices();
      if (this.#pass.next().done === true) this.#pass = undefined;
      else this.#nextSlice = this.#deps.later?.(() => this.onTick(), 0);
    });
  }

  /** Clients read at the primary, so a copy that was out of touch with it cannot tell what they see until it has caught up. */
  get #mayLackExtension(): boolean {
    const { primary, replica } = this.#deps.node;
    if (primary?.route !== "forward") return primary?.route === "wait";
    const { agreedMs = -Infinity } = (primary.current && replica.membership.find(primary.current.address)) ?? {};
    const deliveredMs = Math.max(agreedMs, this.#deps.clock.now().monotonicMs - DELIVERY_MS);
    return deliveredMs <= this.#unroutedMs || replica.repairingWith !== undefined;
  }

  *#slices(): Generator<void> {
    const { clock, isWatched, expiredStateOf } = this.#deps;
    let examined = 0;
    let waiting = Math.min(WAITING_EXAMINED_MAX, this.#reported.size);
    for (const key of this.#reported) {
      this.#reported.delete(key);
      // Those that wait for an absent member move to the end, so that the others are forgotten.
      if (expiredStateOf(key) !== undefined) this.#reported.add(key);
      if (this.#reported.has(key) && --waiting <= 0) break;
      if (++examined % SLICE_KEYS === 0) yield;
    }
    const afterMs = this.#examinedUntilMs;
    const untilMs = clock.now().wallMs;
    this.#examinedUntilMs = untilMs;
    // The index lists the deadlines of other writers later than this node's own.
    if (isWatched()) for (const delayMs of [0, SWEEP_FOREIGN_AFTER_MS]) yield* this.#examineIndex(afterMs + delayMs, untilMs + delayMs);
  }

  *#examineIndex(afterMs: number, untilMs: number): Generator<void> {
    const end = DUE + scoreChars(untilMs + 1);
    for (let from: StorageKey = DUE + scoreChars(afterMs + 1); from < end; yield) {
      const { rows, next } = readPastDamage(this.#deps.stores.merged(), from, end, SLICE_KEYS);
      for (const { key } of rows) this.examine(key.slice(DUE.length + SCORE_BYTES));
      if (next === undefined) return;
      from = next;
    }
  }
}
