/**
 * Turns the evidence that a scrub collected into a finding and its corrections.
 *
 * A damaged index row is rebuilt from the entries. A damaged entry is lost and must be fetched from a peer. For that, the lost dots must be
 * removed from the context; otherwise they would look deleted, and the peers would delete them too. So it is essential to know exactly
 * which dots were lost.
 *
 * They are the index rows that have no readable entry. The store's digest (lib/core/data/digest.ts) proves that this list is complete: the
 * recorded sum minus the lost dots must equal the sum of the readable ones. If it does not, the store is rebuilt from its entries.
 *
 * A record may be damaged during the scrub, after it was counted as intact. The totals then contradict each other. Such a finding is marked
 * as doubtful, and a second scrub decides.
 */
import type { ScrubFix } from "./change.ts";
import { dotHash, type Digest } from "../data/digest.ts";
import { dotOfKey, includesDot, type Dot, type DotKey } from "../data/dot.ts";
import { bytesOfChars } from "../data/bytes.ts";
import { decodeSiblings } from "../data/codec.ts";
import { dotAtEnd, entryAt, EXPIRY, indexAt, severalAt, type EntryKey } from "../data/layout.ts";
import { mayConflict } from "../policy/stored.ts";
import { joinMarks, UNKNOWN, type Mark } from "../rows/mark.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import type { Store } from "./store.ts";
import type { Tally } from "../data/tally.ts";
import { valueAt } from "../rows/walk.ts";

export interface DotOfKey {
  readonly dot: Dot;
  readonly key: EntryKey;
}

/** What a scrub has collected. */
export interface ScrubEvidence {
  readonly store: Store;
  /** Totals of the readable entries. */
  readonly tally: Tally;
  /** Digest of the readable index rows. */
  readonly indexRoot: Digest;
  indexCount: number;
  /** Number of records that are unreadable or do not match their hash. */
  damaged: number;
  readonly damagedEntries: Set<EntryKey>;
  /** Values whose row in an index is missing or damaged. */
  readonly unindexed: Map<DotKey, DotOfKey>;
  readonly unswept: Map<DotKey, { readonly at: StorageKey; readonly key: EntryKey }>;
  /** Dots of damaged index rows. It is not known whether their values are stored. */
  readonly damagedIndex: Map<DotKey, Dot>;
  /** Rows of the index whose value is missing. */
  readonly orphans: Map<DotKey, DotOfKey>;
  /** The damaged rows of the context. */
  readonly damagedContexts: Set<StorageKey>;
  readonly damagedMarks: Set<EntryKey>;
  /** Keys whose row in the list of conflicts is wrong. */
  readonly several: Set<EntryKey>;
  /** Other rows that have to be written again or removed. */
  readonly rows: Map<StorageKey, Uint8Array | undefined>;
  /** Set if the damage requires a rebuild of the store. */
  problem: string | undefined;
}

export type ScrubFinding =
  | { readonly kind: "sound" }
  /** `problem` is a human-readable description. */
  | {
      readonly kind: "damaged";
      readonly problem: string;
      readonly damaged: number;
      readonly fix: ScrubFix;
      readonly isDoubtful: boolean;
    }
  /** The store is to be rebuilt from its entries. */
  | { readonly kind: "broken"; readonly problem: string; readonly isDoubtful: boolean };

/** Up to this many uncertain dots, all combinations are tried. Each additional dot doubles the work. */
const CHOICES_MAX = 10;

/** Length of the dot at the end of a storage key. */
const DOT_CHARS = 12;

/** Most rows that are fixed while the store is in use. With more, the store is rebuilt. */
const FIXED_MAX = 100_000;

export function concludeScrub(evidence: ScrubEvidence): ScrubFinding {
  const { store, tally, damagedEntries, unindexed, unswept, rows, orphans } = evidence;
  if (evidence.problem !== undefined) return broken(evidence.problem);
  if (orphans.size + unindexed.size + unswept.size + evidence.several.size + rows.size > FIXED_MAX) {
    return broken(`over ${FIXED_MAX} records are damaged or missing`);
  }
  const lost = lostDots(evidence);
  if (lost === undefined) {
    const problem = tally.difference(store.tally) ?? "the index does not agree with the entries";
    return broken(problem, evidence.damaged + orphans.size > 0);
  }
  if (lost.length === 0 && !tally.root.equals(store.root)) {
    return broken("the values do not sum up to the recorded digest");
  }
  const fix = { rows: fixedRows(evidence, lost), lost, marks: marksOf(evidence, lost), tally };
  const isSound = evidence.damaged === 0 && fix.rows.length === 0 && lost.length === 0 && tally.keyCount === store.keyCount;
  if (isSound) return { kind: "sound" };
  const problem = problemOf(evidence, lost.length, damagedEntries.size);
  return { kind: "damaged", problem, damaged: evidence.damaged, fix, isDoubtful: mayBeLive(evidence, lost) };
}

function broken(problem: string, isDoubtful = false): ScrubFinding {
  return { kind: "broken", problem, isDoubtful };
}

/** Whether a damaged row would be removed that may belong to a value that is still there. */
function mayBeLive({ store, damagedIndex, rows, unswept }: ScrubEvidence, lost: readonly DotOfKey[]): boolean {
  const known = new Set<StorageKey>([...unswept.values()].map(({ at }) => at));
  const expiries = [...rows.keys()].filter((at) => at.startsWith(EXPIRY) && at.length > DOT_CHARS && !known.has(at));
  const dots = [...damagedIndex.values(), ...expiries.map((at) => dotOfKey(dotAtEnd(at)))];
  const gone = lost.map(({ dot }) => dot);
  return dots.some((dot) => store.context.has(dot) && !includesDot(gone, dot));
}

/** The lost dots, verified against the digest. Undefined if they cannot be determined. */
function lostDots({ store, tally, orphans, damagedIndex, damagedEntries }: ScrubEvidence): DotOfKey[] | undefined {
  const { digestKey } = store.options;
  const hashOf = ({ incarnation, counter }: Dot) => dotHash(digestKey, incarnation, counter);
  const certain = [...orphans.values()];
  const rest = store.dotRoot.clone();
  for (const { dot } of certain) rest.subtract(hashOf(dot));
  rest.subtract(tally.dotRoot.toHash());
  const missing = store.count - tally.count - certain.length;
  const unsure = [...damagedIndex.values()];
  // The key in a damaged index row is unreadable, but it must be one of the keys whose entry is damaged.
  const placed = (dot: Dot): DotOfKey => ({ dot, key: [...damagedEntries][0] ?? "" });
  for (const choice of choices(unsure.length, missing)) {
    const sum = rest.clone();
    const chosen = unsure.filter((_, i) => choice(i));
    for (const dot of chosen) sum.subtract(hashOf(dot));
    if (sum.isZero) return [...certain, ...chosen.map(placed)];
  }
  return undefined;
}

/** Yields the subsets of `size` out of `count` items, as predicates. Above CHOICES_MAX items, only the empty and the full set. */
function* choices(count: number, size: number): Generator<(i: number) => boolean> {
  if (size === 0) yield () => false;
  else if (size === count) yield () => true;
  else if (count <= CHOICES_MAX && size > 0 && size < count) {
    for (let bits = 0; bits < 1 << count; bits++) {
      const setBits = Array.from({ length: count }, (_, i) => (bits >> i) & 1).filter((bit) => bit === 1).length;
      if (setBits === size) yield (i) => ((bits >> i) & 1) === 1;
    }
  }
}

function fixedRows(
  { store, rows, damagedContexts, damagedEntries, unindexed, unswept, several, orphans }: ScrubEvidence,
  lost: readonly DotOfKey[],
): ScrubFix["rows"] {
  const fixed = new Map(rows);
  for (const key of damagedContexts) fixed.set(key, store.contextRows.valueAt(store.context, key));
  for (const key of damagedEntries) fixed.set(entryAt(key), undefined);
  for (const { dot } of [...lost, ...orphans.values()]) fixed.set(indexAt(dot.incarnation, dot.counter), undefined);
  for (const { dot, key } of unindexed.values()) fixed.set(indexAt(dot.incarnation, dot.counter), bytesOfChars(key));
  for (const { at, key } of unswept.values()) fixed.set(at, bytesOfChars(key));
  for (const key of several) {
    const isKept = !damagedEntries.has(key) && holdsSeveral(store.reader, key);
    fixed.set(severalAt(key), isKept ? bytesOfChars(key) : undefined);
  }
  return [...fixed].map(([key, value]) => ({ key, value }));
}

export function holdsSeveral(reader: StorageReader, key: EntryKey): boolean {
  const record = valueAt(reader, entryAt(key));
  return record !== undefined && record !== "damaged" && mayConflict(decodeSiblings(record));
}

/** Quarantine marks for the keys that lost a value. A lost dot whose key is unknown is added to all of them. */
function marksOf(evidence: ScrubEvidence, lost: readonly DotOfKey[]): Map<EntryKey, Mark> {
  const { store, orphans, damagedEntries, damagedMarks } = evidence;
  const marks = new Map<EntryKey, Mark>();
  const add = (key: EntryKey, mark: Mark): void => {
    marks.set(key, joinMarks(marks.get(key), mark));
  };
  for (const { dot, key } of orphans.values()) {
    const record = damagedEntries.has(key) ? undefined : valueAt(store.reader, entryAt(key));
    if (record === undefined || record === "damaged") add(key, { dots: [dot], isCertain: true });
  }
  const unplaced = lost.slice(orphans.size).map(({ dot }) => dot);
  if (unplaced.length > 0) {
    for (const key of new Set([...damagedEntries, ...marks.keys()])) add(key, { dots: unplaced, isCertain: false });
  }
  for (const key of damagedMarks) if (!marks.has(key)) marks.set(key, UNKNOWN);
  return marks;
}

function problemOf({ damaged, unindexed, unswept, several }: ScrubEvidence, lost: number, damagedEntries: number): string {
  const parts = [
    damaged > 0 ? `${damaged} records are damaged` : undefined,
    lost > 0 ? `${lost} values are lost` : undefined,
    damagedEntries > 0 && lost === 0 ? "damaged records exist for keys that were never written" : undefined,
    unindexed.size + unswept.size > 0 ? `${unindexed.size + unswept.size} rows of the index are missing` : undefined,
    several.size > 0 && lost === 0 ? "the index of keys with several siblings does not match the entries" : undefined,
  ];
  return parts.filter((part) => part !== undefined).join(", ") || "the keys were miscounted";
}
