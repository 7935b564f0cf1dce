/**
 * Finds the keys that have changed in one store since a position, in durable rows only. The dot index names the keys that were written, the
 * deletions those that were removed, and the expiry indexes those whose deadline has passed.
 */
import { Context } from "../data/context.ts";
import { COUNTER_MAX, counterAtEnd, type Incarnation } from "../data/dot.ts";
import { indexAt, keyOfRow, type EntryKey } from "../data/layout.ts";
import { ownerOf } from "../data/reserved-keys.ts";
import type { FeedRefusal } from "../interface/feed.ts";
import type { StorageReader } from "../ports.ts";
import type { DeletionNames } from "../store/recent.ts";
import { cursorAfter, deadlinesFrom, type DeadlineCursor } from "./deadlines.ts";
import type { Position } from "./position.ts";
import { contextOfText, textOfContext } from "./seen.ts";
import type { FeedView } from "./store-feed.ts";

/** Collects the keys of a page. */
export interface Collector {
  readonly hasRoom: boolean;
  wants(key: EntryKey): boolean;
  add(key: EntryKey): void;
  /** Counts the work of reading rows. */
  spend(rows: number): void;
}

export interface Scan {
  readonly view: FeedView;
  readonly reader: StorageReader;
  /** For a store without stored names. */
  readonly recentDeletions: DeletionNames;
  readonly nowMs: number;
  readonly collector: Collector;
}

const STEP_ROWS = 128;

/** A seek costs about as much as reading this many rows. */
const ROWS_PER_SEEK = 8;

/** If the reader's time is ahead, so many deadlines in between are examined. */
const AHEAD_ROWS_MAX = 1_024;

const REFUSALS = {
  behind: "this node lacks writes that the checkpoint has seen",
  foreign: "this node has none of the writes that the checkpoint has seen, so it may be from another cluster",
  forgotten: "this node cannot name all keys that were deleted since the checkpoint",
} as const;

/** Returns what is left for later pages. Throws `malformed`, or a DamagedRecordError. */
export function scanChanges(scan: Scan, since: Position): Pick<Position, "left" | "due"> | FeedRefusal {
  const { view, recentDeletions, nowMs } = scan;
  const left = view.seen.newsFor(since.seen);
  if (typeof left === "string") return { kind: left, why: REFUSALS[left] };
  left.join(contextOfText(since.left));
  if (!(view.log ?? recentDeletions).listsAll(left)) return { kind: "forgotten", why: REFUSALS.forgotten };
  if (nowMs < since.readMs && hasDeadlineUntil(scan, since.readMs))
    return { kind: "behind", why: "this node still shows keys that had expired at the time of the checkpoint" };
  const due = scanDeadlines(scan, since.due ?? cursorAfter(since.readMs));
  const done = new Context();
  for (const writer of left.incarnations()) if (scan.collector.hasRoom) scanWriter(scan, writer, left, done);
  left.subtract(done);
  return { left: textOfContext(left), due };
}

function hasDeadlineUntil({ reader, nowMs, collector }: Scan, untilMs: number): boolean {
  let rows = 0;
  for (const { ms, key, isReal } of deadlinesFrom(reader, cursorAfter(nowMs))) {
    if (ms > untilMs) break;
    if (++rows > AHEAD_ROWS_MAX || (collector.wants(ownerOf(key)) && isReal())) return true;
  }
  return false;
}

/** Returns where to go on, or undefined if no deadline is left. */
function scanDeadlines({ reader, nowMs, collector }: Scan, start: DeadlineCursor): DeadlineCursor | undefined {
  let last: DeadlineCursor | undefined;
  for (const { ms, from, key, isReal } of deadlinesFrom(reader, start)) {
    if (ms > nowMs) break;
    // Two rows can share a cursor, and a page that ended between them would never get past it.
    if (!collector.hasRoom && (last?.ms !== ms || last.from !== from)) return { ms, from };
    last = { ms, from };
    collector.spend(1);
    if (collector.wants(ownerOf(key)) && isReal()) collector.add(ownerOf(key));
  }
  return undefined;
}

/** Adds the dots whose keys it has collected to `done`. */
function scanWriter(scan: Scan, writer: Incarnation, left: Context, done: Context): void {
  for (let next = 1; next <= COUNTER_MAX && scan.collector.hasRoom;) {
    const [from, to] = left.rangesWithin(writer, next, COUNTER_MAX, 1);
    if (from === undefined) return;
    const reached = scanSome(scan, writer, from, to!);
    done.addRange(writer, from, reached);
    next = reached + 1;
  }
}

/** Returns the last counter that it has covered, which is `from` or a later one. */
function scanSome({ view, reader, recentDeletions, collector }: Scan, writer: Incarnation, from: number, to: number): number {
  const { rows } = reader.range(indexAt(writer, from), `${indexAt(writer, to)}\0`, STEP_ROWS);
  const written = rows.map(({ key, value }) => ({ counter: counterAtEnd(key), key: keyOfRow(value) }));
  let end = written.length < STEP_ROWS ? to : written.at(-1)!.counter;
  const deletions = view.log?.within(writer, from, end, STEP_ROWS, reader) ?? recentDeletions.within(writer, from, end, STEP_ROWS);
  const deleted = deletions.map(({ dot, key }) => ({ counter: dot.counter, key }));
  if (deleted.length === STEP_ROWS) end = deleted.at(-1)!.counter;
  for (const { counter, key } of [...written, ...deleted].sort((a, b) => a.counter - b.counter)) {
    if (counter > end) break;
    if (collector.wants(ownerOf(key))) collector.add(ownerOf(key));
    if (!collector.hasRoom) end = counter;
  }
  collector.spend(2 * ROWS_PER_SEEK + written.length + deleted.length);
  return end;
}
