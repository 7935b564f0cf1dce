/**
 * Runs scrubs, one at a time and in short slices. A scrub reads all stored data, detects disk corruption, and fixes what it can
 * (lib/core/store/scrub.ts).
 *
 * A large store is scrubbed in the background after each start, because checking it during startup would take too long.
 */
import { Scrub } from "../../core/store/scrub.ts";
import type { ScrubFinding } from "../../core/store/scrub-findings.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { ScrubCounts, ScrubReason, ScrubReport, ScrubView } from "../../core/interface/status.ts";
import type { Store } from "../../core/store/store.ts";
import type { SketchCheck, Sketches } from "../repair/sketches.ts";

/** After a clean scrub, reports of damage do not start another one for this long. */
const DAMAGE_EVERY_MS = 10_000;

interface Running {
  readonly number: number;
  readonly reason: ScrubReason;
  readonly began: Now;
  scrub: Scrub;
  /** The first result was inconclusive, so the store is being read again. */
  isSecondPass: boolean;
  readonly healedBefore: number;
  /** The result, once everything was read. */
  counts: ScrubCounts | undefined;
  check: SketchCheck | undefined;
}

export class Scrubber {
  readonly #store: Store;
  readonly #sketches: Sketches;
  #number = 0;
  #running: Running | undefined;
  #last: ScrubReport | undefined;
  #lastEndedMs = -Infinity;
  #healedBefore = 0;
  #healedReported = 0;

  constructor(store: Store, sketches: Sketches, now: Now) {
    this.#store = store;
    this.#sketches = sketches;
    if (store.wasOpenedUnchecked) this.#begin("open", now);
  }

  /** The number of the scrub that serves a request: the running one, or the next one if none or only the startup scrub is running. */
  get nextNumber(): number {
    return this.#running === undefined || this.#running.reason === "open" ? this.#number + 1 : this.#running.number;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  view(): ScrubView {
    const { quarantine } = this.#store;
    const last = this.#last && { ...this.#last, refilled: quarantine.healed - this.#healedBefore };
    return {
      running: this.#running?.number,
      ...(this.#running && { records: this.#running.scrub.records }),
      last,
      waiting: quarantine.size,
      waitingKeys: quarantine.someKeys(),
    };
  }

  /** Starts a scrub unless one is running. The slow scrub after startup is cancelled in favour of the new one. */
  begin(reason: ScrubReason, now: Now): Output[] {
    const isFresh = now.monotonicMs - this.#lastEndedMs < DAMAGE_EVERY_MS;
    if (reason === "damage" && isFresh && this.#last?.damaged === 0) return [];
    if (this.#running !== undefined && this.#running.reason !== "open") return [];
    this.#end();
    return [{ type: "event", event: { kind: "scrub-started", number: this.#begin(reason, now), reason } }];
  }

  /** Runs one slice. `onWritesLost` is called after lost writes were removed from the context. */
  step(now: Now, onWritesLost: () => Output[]): Output[] {
    const running = this.#running;
    if (running === undefined) return [];
    if (running.counts !== undefined) return this.#checkTables(running, running.counts, now);
    const step = running.scrub.step();
    if (!step.done) return [];
    // Retry only once. A disk that keeps losing records during a scrub has failed.
    if (step.finding.kind !== "sound" && step.finding.isDoubtful && !running.isSecondPass) {
      running.isSecondPass = true;
      running.scrub = new Scrub(this.#store, { movesRows: true });
      return [];
    }
    if (step.finding.kind === "broken") {
      this.#running = undefined;
      this.#store.invalidate();
      return [{ type: "event", event: { kind: "scrub-failed", problem: step.finding.problem } }];
    }
    running.counts = countsOf(running.scrub, step.finding);
    if (this.#sketches.isReady) running.check = this.#sketches.check();
    if (step.finding.kind === "sound") return [];
    const { fix } = step.finding;
    this.#store.applyFix(fix);
    this.#store.recentRemovals.forget(fix.lost.map(({ dot }) => dot));
    return fix.lost.length > 0 ? onWritesLost() : [];
  }

  /** To be called about once a second. */
  onTick(): Output[] {
    const { quarantine } = this.#store;
    quarantine.reviewSome();
    const deleted = quarantine.takeDeleted();
    // The feed has left these keys out meanwhile.
    for (const key of deleted) this.#store.notice(key);
    const outputs = deleted.map((key): Output => ({ type: "event", event: { kind: "lost-deleted", key } }));
    const { size, healed } = quarantine;
    if (size > 0 || healed === this.#healedReported) return outputs;
    this.#healedReported = healed;
    return [...outputs, { type: "event", event: { kind: "all-refilled" } }];
  }

  #begin(reason: ScrubReason, now: Now): number {
    this.#number++;
    const scrub = new Scrub(this.#store, { movesRows: true });
    const healedBefore = this.#store.quarantine.healed;
    this.#running = {
      number: this.#number,
      reason,
      began: now,
      scrub,
      isSecondPass: false,
      healedBefore,
      counts: undefined,
      check: undefined,
    };
    return this.#number;
  }

  #end(): void {
    this.#running?.scrub.stop();
    this.#running?.check?.stop();
    this.#running = undefined;
  }

  #checkTables(running: Running, counts: ScrubCounts, now: Now): Output[] {
    const agree = running.check === undefined ? true : stepOf(running.check);
    if (agree === undefined) return [];
    this.#end();
    const { number, reason, began, healedBefore } = running;
    const tookMs = now.monotonicMs - began.monotonicMs;
    this.#last = { number, reason, startedMs: began.wallMs, tookMs, ...counts, tablesWrong: !agree };
    this.#lastEndedMs = now.monotonicMs;
    this.#healedBefore = healedBefore;
    return [{ type: "event", event: { kind: "scrub-ended", report: this.#last } }];
  }
}

function countsOf({ records, bytes }: Scrub, finding: ScrubFinding): ScrubCounts {
  if (finding.kind !== "damaged") return { records, bytes, damaged: 0, remade: 0, lost: 0 };
  const { rows, marks } = finding.fix;
  const remade = rows.filter(({ value }) => value !== undefined).length;
  return { records, bytes, damaged: finding.damaged, remade, lost: marks.size };
}

/** Ignores a row that was damaged after the scrub read it. The next scrub will find it. */
function stepOf(check: SketchCheck): boolean | undefined {
  try {
    return check.step();
  } catch (error) {
    if (error instanceof DamagedRecordError) return true;
    throw error;
  }
}
