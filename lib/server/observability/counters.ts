/**
 * Counts a node's events for the status and the metrics, and rate-limits the log lines about rejected messages.
 *
 * A broken peer repeats the same error in every message. Each one is counted, but only one line per minute is logged for each reason and
 * peer, so that a peer cannot fill the disk with log lines.
 */
import type { FaultReason } from "../../core/wire/fault.ts";
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";

export interface RepairCount {
  readonly kind: RepairReceipt["kind"];
  readonly result: RepairReceipt["result"];
  count: number;
}

/** Frequent enough to be noticed, and at most about 10,000 lines a week. */
const LOG_EVERY_MS = 60_000;

/** The maximum number of (reason, peer) pairs to track. Further pairs are counted but not logged. */
const TRACKED_MAX = 1_000;

export class EventCounters {
  readonly repairs: RepairCount[] = [];
  readonly refused = new Map<FaultReason, number>();
  /** Entries and bytes transferred by repairs. */
  readonly repaired = { entriesIn: 0, bytesIn: 0, entriesOut: 0, bytesOut: 0, dropped: 0 };
  stampsFarAhead = 0;
  incarnationsRotated = 0;
  pushesDropped = 0;
  expired = 0;
  readonly #lastLoggedMs = new Map<string, number>();

  /** Returns true if the event should be logged. */
  add(event: ReplicaEvent, monotonicMs: number): boolean {
    switch (event.kind) {
      case "repair-ended":
        this.#addRepair(event.receipt);
        return true;
      case "repair-answered":
        this.repaired.entriesOut += event.entries;
        this.repaired.bytesOut += event.bytes;
        return true;
      case "refused":
        this.#countRejection(event.reason);
        return this.#shouldLog(`${event.reason} ${event.peer}`, monotonicMs);
      case "incarnation-rotated":
        this.#countRejection("context");
        this.incarnationsRotated++;
        return true;
      case "clock-far-ahead":
        this.stampsFarAhead += event.siblings;
        return true;
      case "push-dropped":
        this.pushesDropped += event.keys;
        return true;
      case "swept":
        this.expired += event.siblings;
        return true;
      default:
        return true;
    }
  }

  #addRepair({ kind, result, entriesIn, entryBytesIn, dropped }: RepairReceipt): void {
    const tally = this.repairs.find((each) => each.kind === kind && each.result === result);
    if (tally === undefined) this.repairs.push({ kind, result, count: 1 });
    else tally.count++;
    this.repaired.entriesIn += entriesIn;
    this.repaired.bytesIn += entryBytesIn;
    this.repaired.dropped += dropped;
  }

  #countRejection(reason: FaultReason): void {
    this.refused.set(reason, (this.refused.get(reason) ?? 0) + 1);
  }

  #shouldLog(key: string, monotonicMs: number): boolean {
    const lastMs = this.#lastLoggedMs.get(key);
    if (lastMs !== undefined && monotonicMs - lastMs < LOG_EVERY_MS) return false;
    if (lastMs === undefined && this.#lastLoggedMs.size >= TRACKED_MAX) return false;
    this.#lastLoggedMs.set(key, monotonicMs);
    return true;
  }
}
