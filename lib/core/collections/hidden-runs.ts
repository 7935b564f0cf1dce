/**
 * Remembers where a collection has many rows in a row without a visible member, so that walks skip them. Such rows are expired fields,
 * zeros, and members that a renewal hides. Beside a dead member they stay for good.
 *
 * Say that a stream of 20,000 records has expired, and begins again. The first `XADD … MAXLEN` passes them to find the oldest visible
 * record, and notes that run. Later ones start behind it. A write into a run splits it, so a record with a lower id is still found.
 *
 * A run has no visible member in the durable rows, nor in the pending ones. So readers of both share the runs, which live only in memory.
 */
import { BoundedMap } from "../bounded-map.ts";
import type { EntryKey } from "../data/layout.ts";
import type { StorageKey } from "../ports.ts";
import type { Overlay } from "../rows/overlay.ts";
import type { Row } from "../rows/walk.ts";

/** Includes `from` and excludes `to`. */
export interface RowRange {
  readonly from: StorageKey;
  readonly to: StorageKey;
}

/** What a reader takes for hidden. */
export interface Hiding {
  readonly key: EntryKey;
  readonly nowMs: number;
  /** The dots of the key's standing renewals, as text. */
  readonly renewals: string;
  /** `HiddenRuns.version` before the reader's first read. Undefined if it hides more than other readers do, and so must note no run. */
  readonly version: number | undefined;
}

interface KnownRuns extends Pick<Hiding, "nowMs" | "renewals"> {
  /** In order. A walk keeps the list that it began with, so a change replaces it. */
  runs: readonly RowRange[];
}

const KEYS_MAX = 1_024;
const RUNS_MAX = 1_024;

/** Only tests change it. `rowsMin`: a shorter run is as quickly read as skipped. */
export const RUN = { rowsMin: 16 };

/** Skipping a run takes a new range read, which costs as much as passing this many rows. */
const SKIP_ROWS = 8;

const NO_RUNS: readonly RowRange[] = [];

export class HiddenRuns {
  /** Changes whenever the pending or the durable members do. */
  version = 0;
  readonly #overlay: Overlay;
  readonly #known = new BoundedMap<EntryKey, KnownRuns>(KEYS_MAX);

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  onChange(key: EntryKey, row: StorageKey, isRemoved: boolean): void {
    this.version++;
    const known = isRemoved ? undefined : this.#known.get(key);
    if (known === undefined) return;
    const at = firstEndingAfter(known.runs, row);
    const run = known.runs[at];
    if (run !== undefined && run.from <= row) known.runs = known.runs.toSpliced(at, 1, ...without(run, [row])).slice(0, RUNS_MAX);
  }

  onDurable(): void {
    this.version++;
  }

  /** The members in a range of rows. `rowsIn` must read in the direction that `isReverse` says. */
  *membersIn<Member>(
    hiding: Hiding,
    range: RowRange,
    isReverse: boolean,
    rowsIn: (range: RowRange) => Iterable<Row>,
    memberOf: (row: Row) => Member | undefined,
  ): Iterable<Member> {
    /** The last row with a member, and the cost of the walk since. */
    let last: StorageKey | undefined;
    let passed = 0;
    const noteUpTo = (next: StorageKey | undefined): void => {
      const [lower, upper] = isReverse ? [next, last] : [last, next];
      this.#note(hiding, { from: lower === undefined ? range.from : `${lower}\0`, to: upper ?? range.to });
    };
    const runs = this.#knownTo(hiding)?.runs;
    for (const gap of runs === undefined ? [range] : gapsIn(runs, range, isReverse)) {
      for (const row of rowsIn(gap)) {
        const member = memberOf(row);
        if (member === undefined) {
          passed++;
          continue;
        }
        if (passed >= RUN.rowsMin) noteUpTo(row.key);
        last = row.key;
        passed = 0;
        yield member;
      }
      if (runs !== undefined) passed += SKIP_ROWS;
    }
    if (passed >= RUN.rowsMin) noteUpTo(undefined);
  }

  /** Fields only expire as time goes on, so runs hold for any later time. */
  #knownTo({ key, nowMs, renewals }: Hiding): KnownRuns | undefined {
    const known = this.#known.get(key);
    return known !== undefined && known.renewals === renewals && known.nowMs <= nowMs ? known : undefined;
  }

  #note(hiding: Hiding, run: RowRange): void {
    // After a change, the rows that the walk has read may be outdated.
    if (hiding.version !== this.version) return;
    const old = this.#knownTo(hiding)?.runs ?? NO_RUNS;
    const before = old.filter(({ from }) => from < run.from).map(({ from, to }) => ({ from, to: to < run.from ? to : run.from }));
    const after = old.filter(({ to }) => to > run.to).map(({ from, to }) => ({ from: from > run.to ? from : run.to, to }));
    const runs = [...before, ...without(run, this.#overlay.changedWithin(run.from, run.to)), ...after];
    if (runs.length <= RUNS_MAX) this.#known.renew(hiding.key, { nowMs: hiding.nowMs, renewals: hiding.renewals, runs });
  }
}

/** The parts of a run between these rows, which are in order and inside it. */
function without({ from, to }: RowRange, rows: readonly StorageKey[]): RowRange[] {
  const parts = [...rows, to].map((end, at) => ({ from: at === 0 ? from : `${rows[at - 1]}\0`, to: end }));
  return parts.filter((part) => part.from < part.to);
}

function firstEndingAfter(runs: readonly RowRange[], row: StorageKey): number {
  let low = 0;
  for (let high = runs.length; low < high;) {
    const middle = (low + high) >> 1;
    if (runs[middle]!.to <= row) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The parts of the range that lie in no run. Gap number n lies before run number n. */
function* gapsIn(runs: readonly RowRange[], range: RowRange, isReverse: boolean): Iterable<RowRange> {
  const [first, last] = [firstEndingAfter(runs, range.from), firstEndingAfter(runs, range.to)];
  for (let at = isReverse ? last : first; at >= first && at <= last; at += isReverse ? -1 : 1) {
    const from = at === first ? range.from : runs[at - 1]!.to;
    const to = at < runs.length && runs[at]!.from < range.to ? runs[at]!.from : range.to;
    if (from < to) yield { from, to };
  }
}
