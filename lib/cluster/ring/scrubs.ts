/** Scrubs the copies one after the other (replica/scrubber.ts), and reports them as one scrub of the node. */
import type { Output, ReplicaEvent } from "../../core/interface/output.ts";
import type { ScrubReason, ScrubReport, ScrubView } from "../../core/interface/status.ts";
import type { Now } from "../../core/ports.ts";
import type { ScrubStatus } from "../replica/placement.ts";
import type { Copies, RingCopy } from "./copies.ts";

/** After a clean scrub of all copies, reports of damage do not start another one for this long. */
const DAMAGE_EVERY_MS = 10_000;

const NAMED_MAX = 20;

interface Run {
  /** The copies that remain. The first is being scrubbed. */
  readonly left: Set<RingCopy>;
  readonly beganMs: number;
  readonly healedBefore: number;
  report: ScrubReport;
}

export class Scrubs implements ScrubStatus {
  readonly #copies: Copies;
  #number = 0;
  #run: Run | undefined;
  #last: Run | undefined;
  #lastEndedMs = -Infinity;

  constructor(copies: Copies, now: Now) {
    this.#copies = copies;
    const unchecked = copies.all.filter(({ scrubber }) => scrubber.isRunning);
    if (unchecked.length > 0) this.#begin("open", unchecked, now);
  }

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  get nextNumber(): number {
    return this.#number + (this.#isRequested ? 0 : 1);
  }

  view(): ScrubView {
    const quarantines = this.#copies.all.map(({ store }) => store.quarantine);
    return {
      running: this.#run?.report.number,
      ...(this.#run && { records: this.#run.report.records }),
      last: this.#last && { ...this.#last.report, refilled: Math.max(0, this.#healed - this.#last.healedBefore) },
      waiting: quarantines.reduce((sum, { size }) => sum + size, 0),
      waitingKeys: quarantines.flatMap((quarantine) => quarantine.someKeys()).slice(0, NAMED_MAX),
    };
  }

  /** A scrub of all copies. */
  begin(reason: ScrubReason, now: Now): Output[] {
    const isFresh = now.monotonicMs - this.#lastEndedMs < DAMAGE_EVERY_MS;
    if (reason === "damage" && isFresh && this.#last?.report.damaged === 0) return [];
    return this.#include(reason, this.#copies.all, now);
  }

  step(now: Now): Output[] {
    const run = this.#run;
    if (run === undefined) return [];
    for (const copy of run.left) {
      const { scrubber } = copy;
      const outputs = this.#copies.isOpen(copy) ? this.#slice(copy, run.report.reason, now) : [];
      if (!scrubber.isRunning || !this.#copies.isOpen(copy)) run.left.delete(copy);
      if (run.left.size > 0) return outputs;
      return [...outputs, this.#end(run, now)];
    }
    return [this.#end(run, now)];
  }

  /** Returns the outputs that replace a copy's event. */
  onEvent(copy: RingCopy, event: Extract<ReplicaEvent, { kind: "scrub-started" | "scrub-ended" | "all-refilled" }>, now: Now): Output[] {
    if (event.kind === "scrub-started") return this.#include(event.reason, [copy], now);
    if (event.kind === "all-refilled") return this.view().waiting === 0 ? [{ type: "event", event }] : [];
    const run = this.#run!;
    const sum = run.report;
    const next = event.report;
    const counts = COUNTS.map((name) => [name, sum[name] + next[name]] as const);
    run.report = { ...sum, ...Object.fromEntries(counts), tablesWrong: sum.tablesWrong || next.tablesWrong };
    return [];
  }

  get #isRequested(): boolean {
    return this.#run !== undefined && this.#run.report.reason !== "open";
  }

  get #healed(): number {
    return this.#copies.all.reduce((sum, { store }) => sum + store.quarantine.healed, 0);
  }

  #slice(copy: RingCopy, reason: ScrubReason, now: Now): Output[] {
    // The event of `begin` is left out, because the node's scrub has already started.
    if (!copy.scrubber.isRunning) copy.scrubber.begin(reason, now);
    return this.#copies.run(copy, now, () => copy.scrubSlice(now));
  }

  /** Adds the copies to the running scrub. The slow scrub after startup becomes part of a new one instead. */
  #include(reason: ScrubReason, copies: readonly RingCopy[], now: Now): Output[] {
    if (this.#isRequested) {
      for (const copy of copies) this.#run!.left.add(copy);
      return [];
    }
    this.#begin(reason, [...copies, ...(this.#run?.left ?? [])], now);
    return [{ type: "event", event: { kind: "scrub-started", number: this.#number, reason } }];
  }

  #begin(reason: ScrubReason, copies: readonly RingCopy[], { wallMs, monotonicMs }: Now): void {
    const counts = { records: 0, bytes: 0, damaged: 0, remade: 0, lost: 0, tablesWrong: false };
    const report = { number: ++this.#number, reason, startedMs: wallMs, tookMs: 0, ...counts };
    this.#run = { left: new Set(copies), beganMs: monotonicMs, healedBefore: this.#healed, report };
  }

  #end(run: Run, { monotonicMs }: Now): Output {
    run.report = { ...run.report, tookMs: monotonicMs - run.beganMs };
    this.#run = undefined;
    this.#last = run;
    this.#lastEndedMs = monotonicMs;
    return { type: "event", event: { kind: "scrub-ended", report: run.report } };
  }
}

const COUNTS = ["records", "bytes", "damaged", "remade", "lost"] as const;
