/**
 * The simulation's ground truth: every write and delete that any node issued, what it had seen, and whether it must be visible after
 * convergence.
 *
 * Without data loss the rule is simple: a durable write is live until a write that had seen it is durable. When a disk loses data, the
 * writes and deletes that only this disk knew are gone, so the expected state is recomputed by merging all remaining disks. Frames in
 * flight may or may not restore what was lost. Records that a loss changed are therefore marked as uncertain, and both outcomes are
 * accepted. There are no other exceptions.
 */
import { dotKey, type Dot, type DotKey, type Incarnation } from "../../core/data/dot.ts";
import type { Sibling } from "../../core/data/entry.ts";
import type { EntryKey } from "../../core/data/layout.ts";

export interface WriteRecord {
  readonly id: DotKey;
  readonly dot: Dot;
  readonly key: EntryKey;
  readonly node: string;
  /** Identifies the process lifetime that issued the write. */
  readonly run: object;
  /** Undefined for a deletion. */
  readonly sibling: Sibling | undefined;
  readonly observed: readonly Dot[];
  /** True for a client's write or delete; false for touches, sweeps and conflict resolution. */
  readonly isClients: boolean;
  /** The node kept the voters' one history. Other writes are merged, and never discarded. */
  readonly isInHistory: boolean;
  /** `void`: the batch was lost in a crash, so no node may ever see the write. `discarded`: it is not in the voters' one history. */
  state: "volatile" | "durable" | "void" | "discarded";
  /** The expected state after convergence. */
  fate: "unknown" | "live" | "gone";
  /** Data loss changed the fate, and frames in flight may change it back. */
  uncertain: boolean;
  acknowledged: boolean;
}

/** What one disk holds. */
export interface Holding {
  knows(dot: Dot): boolean;
  isLive(dot: Dot): boolean;
}

export class Ledger {
  readonly records: WriteRecord[] = [];
  readonly #byId = new Map<DotKey, WriteRecord>();
  readonly #superseders = new Map<DotKey, WriteRecord[]>();
  readonly #lostKeys = new Set<EntryKey>();
  readonly #labels = new Map<Incarnation, string>();
  readonly #labelsOfNode = new Map<string, number>();

  find(dot: Dot): WriteRecord | undefined {
    return this.#byId.get(dotKey(dot.incarnation, dot.counter));
  }

  /** Records a newly issued dot. Returns undefined if the dot was issued before. */
  issue(input: Omit<WriteRecord, "id" | "state" | "fate" | "uncertain" | "acknowledged">): WriteRecord | undefined {
    const id = dotKey(input.dot.incarnation, input.dot.counter);
    if (this.#byId.has(id)) return undefined;
    const record: WriteRecord = { id, state: "volatile", fate: "unknown", uncertain: false, acknowledged: false, ...input };
    this.records.push(record);
    this.#byId.set(id, record);
    for (const dot of input.observed) {
      const seen = dotKey(dot.incarnation, dot.counter);
      const superseders = this.#superseders.get(seen);
      if (superseders === undefined) this.#superseders.set(seen, [record]);
      else superseders.push(record);
    }
    return record;
  }

  /** Whether a write or delete that had seen the dot is durable, or is pending in the given process lifetime. */
  isSuperseded(dot: Dot, run: object | undefined): boolean {
    const superseders = this.#superseders.get(dotKey(dot.incarnation, dot.counter));
    return superseders?.some(({ state, run: other }) => state === "durable" || (state === "volatile" && other === run)) === true;
  }

  noteOutcome(record: WriteRecord, durable: boolean): void {
    record.state = durable ? "durable" : "void";
    if (!durable) return;
    record.fate = record.sibling === undefined ? "gone" : "live";
    for (const dot of record.observed) {
      const seen = this.find(dot);
      if (seen === undefined) continue;
      seen.fate = "gone";
      seen.uncertain = false;
    }
  }

  /**
   * Recomputes the fates from all disks after data loss. Returns the acknowledged writes that were lost and the deleted ones that returned.
   */
  recompute(holdings: readonly Holding[]): { lost: WriteRecord[]; returned: WriteRecord[] } {
    const lost: WriteRecord[] = [];
    const returned: WriteRecord[] = [];
    for (const record of this.records) {
      if (record.state !== "durable") continue;
      const fate = fateOf(record, holdings);
      if (fate === record.fate) continue;
      if (fate === "unknown" && record.acknowledged) lost.push(record);
      if (fate === "live" && record.fate === "gone") returned.push(record);
      record.fate = fate;
      record.uncertain = true;
      this.#lostKeys.add(record.key);
    }
    return { lost, returned };
  }

  /** With one history: sets the fates as if the writes that may be discarded, and that this disk lacks, had never been made. */
  discardOutside(holding: Holding, mayDiscard: (dot: Dot) => boolean): void {
    const durable = this.records.filter(({ state }) => state === "durable");
    for (const record of durable) if (!holding.knows(record.dot) && mayDiscard(record.dot)) record.state = "discarded";
    for (const record of durable) record.fate = record.sibling === undefined || this.isSuperseded(record.dot, undefined) ? "gone" : "live";
  }

  /** Whether a loss has taken the only copy of a write or deletion of this key. */
  hasLost(key: EntryKey): boolean {
    return this.#lostKeys.has(key);
  }

  /** `n2.3:17`: the seventeenth write of the third incarnation of n2. */
  label(dot: Dot): string {
    return `${this.#labels.get(dot.incarnation) ?? "?"}:${dot.counter}`;
  }

  /** Assigns a label to an incarnation. Returns true if the incarnation is new. */
  name(incarnation: Incarnation, node: string): boolean {
    if (this.#labels.has(incarnation)) return false;
    const number = (this.#labelsOfNode.get(node) ?? 0) + 1;
    this.#labelsOfNode.set(node, number);
    this.#labels.set(incarnation, `${node}.${number}`);
    return true;
  }
}

export function fateOf({ dot, sibling }: WriteRecord, holdings: readonly Holding[]): WriteRecord["fate"] {
  let known = false;
  let live = false;
  for (const holding of holdings) {
    if (!holding.knows(dot)) continue;
    known = true;
    if (!holding.isLive(dot)) return "gone";
    live = true;
  }
  if (!known) return "unknown";
  return live && sibling !== undefined ? "live" : "gone";
}
