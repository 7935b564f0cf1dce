/**
 * Long work that is done in short slices, so that clients never wait for more than a few milliseconds: the removal of expired values, and
 * the building of the table that repairs use to compare stores.
 */
import { isDueAtTick } from "../../core/data/ticks.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { hasIdentityRoom } from "../../core/store/capacity.ts";
import type { Store } from "../../core/store/store.ts";
import { damageFound } from "../repair/puller.ts";
import type { Pusher } from "../repair/pusher.ts";
import type { Sketches } from "../repair/sketches.ts";

export interface SweepOptions {
  readonly sweepEveryMs: number;
  /** How many expired values one slice removes. If clients write more than that, as many are removed as are written. */
  readonly sweepMax: number;
}

/** The largest slice. */
const WRITTEN_MAX = 5_000;

const TICKS_MISSED_MAX = 2;

export class Sweeping {
  readonly #store: Store;
  readonly #pusher: Pusher;
  readonly #options: SweepOptions;
  #sweptMs = -Infinity;
  /** The last slice was full, so there are probably more. */
  #isBehind = false;
  /** The last slice of background work was one of these. */
  #hadTurn = false;
  /** How many writes this node had made after the last slice. */
  #counter = 0;

  constructor(store: Store, pusher: Pusher, options: SweepOptions) {
    this.#store = store;
    this.#pusher = pusher;
    this.#options = options;
  }

  get isWanted(): boolean {
    return this.#isBehind && this.#limit > 0;
  }

  onTick(now: Now): Output[] {
    if (!isDueAtTick(now.monotonicMs - this.#sweptMs, this.#options.sweepEveryMs)) return [];
    this.#sweptMs = now.monotonicMs;
    return this.#slice(now, this.#options.sweepMax);
  }

  /** Does one slice if it is its turn; otherwise returns undefined, and other background work may go on. */
  step(now: Now, isOtherWork: boolean): Output[] | undefined {
    // While this node is not sure of the time, ticks remove nothing, and then this must not go on either.
    if (now.monotonicMs - this.#sweptMs > TICKS_MISSED_MAX * this.#options.sweepEveryMs) this.#isBehind = false;
    this.#hadTurn = this.isWanted && !(isOtherWork && this.#hadTurn);
    if (!this.#hadTurn) return undefined;
    try {
      return [...this.#slice(now, this.#limit), { type: "continue" }];
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      return [damageFound(error), { type: "continue" }];
    }
  }

  get #limit(): number {
    const written = Math.min(this.#store.counter - this.#counter, WRITTEN_MAX);
    return this.#pusher.isCrowded ? written : Math.max(this.#options.sweepMax, written);
  }

  #slice(now: Now, limit: number): Output[] {
    // If a damaged record ends this, it goes on with the next tick.
    this.#isBehind = false;
    if (!hasIdentityRoom(this.#store)) return [];
    const changes = this.#store.sweep(now.wallMs, limit, now.wallMs);
    // Fewer than `limit` may have been removed, since some were replaced meanwhile.
    this.#isBehind = 2 * changes.length >= limit;
    this.#counter = this.#store.counter;
    if (changes.length === 0) return [];
    const outputs: Output[] = [];
    for (const { key, entry } of changes) this.#pusher.add(key, entry.gone, undefined, outputs);
    return [...outputs, { type: "changed", changes }, { type: "event", event: { kind: "swept", siblings: changes.length } }];
  }
}

/**
 * Builds the table for comparing stores (repair/sketches.ts) after a large store was opened. If a repair runs at the same time, the two
 * take turns.
 */
export class TableBuilding {
  readonly #sketches: Sketches;
  /** It has met a damaged row, and waits until the next tick: a scrub is about to repair that row. */
  #waits = false;
  /** The last slice of background work was one of these. */
  #hadTurn = false;

  constructor(sketches: Sketches) {
    this.#sketches = sketches;
  }

  get isWanted(): boolean {
    return this.#sketches.isWanted && !this.#waits;
  }

  onTick(): void {
    this.#waits = false;
  }

  /** Does one slice if it is its turn; otherwise returns undefined, and the repair may go on. */
  step(isRepairing: boolean): Output[] | undefined {
    this.#hadTurn = this.isWanted && !(isRepairing && this.#hadTurn);
    if (!this.#hadTurn) return undefined;
    try {
      this.#sketches.step();
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      this.#waits = true;
      return [damageFound(error), { type: "continue" }];
    }
    return [{ type: "continue" }];
  }
}
