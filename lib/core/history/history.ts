/**
 * Where a voter's copy stands in the history of the primaries, and the way back to that point (lib/cluster/primary/VOTERS.md).
 *
 * A point names one state of a primary: its term, a position in its log, and the digest of its data there. A copy is intact while its
 * digest equals that of its point. Otherwise it is torn: an interrupted push or a repair has brought a part of a later state. The batch
 * that leaves it torn also stores the old entries, as undo rows, and the old context, so that the copy can always return to its point.
 *
 *     without-point ──take──► following ◄──stopLeading── leading
 *           │  ▲                 │  └────────lead (intact)──►▲
 *           │  └───dropPoint─────┘                           │
 *           └──────────────lead, after beginAnew─────────────┘
 */
import { ByteReader, bytesOfChars, ByteWriter, charsOfBytes } from "../data/bytes.ts";
import { encodeSiblings, NO_RECORD, siblingsIn } from "../data/codec.ts";
import { Context } from "../data/context.ts";
import type { Digest, DigestKey } from "../data/digest.ts";
import type { Incarnation } from "../data/dot.ts";
import { dotsOf, type Siblings } from "../data/entry.ts";
import { DOUBT, POINT, prefixEnd, UNDO, type EntryKey } from "../data/layout.ts";
import type { VoterRecord } from "../interface/voters.ts";
import type { Random, StorageChange } from "../ports.ts";
import { PointContext } from "./point-context.ts";
import type { Overlay } from "../rows/overlay.ts";
import { hashOfContext } from "../data/context-hash.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";
import type { Summary } from "../wire/message.ts";
import { comparePoints, DIGEST_BYTES, readOffice, readPoint, writeOffice, writePoint, type Office, type Point } from "../wire/point.ts";
import type { MergeOutcome } from "../store/change.ts";
import type { Stamps } from "../store/dots-and-stamps.ts";
import { invariant, known } from "./invariant.ts";
import { NewKeys } from "../store/new-keys.ts";
import type { Lineage } from "./lineage.ts";
import { UndoSize } from "./undo-size.ts";
import type { Quarantine } from "../store/quarantine.ts";

/** The part of the store that the history needs. */
export interface HistoryStore {
  readonly options: { readonly digestKey: DigestKey };
  readonly context: Context;
  readonly dotRoot: Digest;
  readonly lineage: Lineage;
  readonly quarantine: Quarantine;
  readonly stamps: Stamps;
  losses: number;
  summary(): Summary;
  read(key: EntryKey): Siblings;
  restore(key: EntryKey, siblings: Siblings): MergeOutcome;
  forgetDots(dots: Context): void;
  joinContext(context: Context): void;
}

type Standing =
  /** The copy is new or damaged, so it vouches for nothing. */
  | { readonly is: "without-point" }
  /** `context`: as it was at the point. */
  | { readonly is: "following"; readonly point: Point; readonly context: Context }
  /** Each state between two writes is a point. */
  | { readonly is: "leading"; readonly end: () => Pick<Point, "term" | "id" | "position"> };

/** The obsolete undo rows that one sweep removes: a few milliseconds. Each row counts as its value and 4 kB more. */
const SWEEP_BYTES = 4 * 1024 * 1024;
const ROW_BYTES = 4_096;

/** A row is read with its value, which may have a megabyte. */
const SWEEP_PAGE_ROWS = 32;

/** The row to store if the WAL ends in a broken record (see `doubt`). A voter that is not admitted needs none: it must catch up anyway. */
export function doubtRowsFor({ term, primary, list, admittedAs }: VoterRecord): StorageChange[] {
  if (list.hasOneHistory !== true || admittedAs === undefined) return [];
  const writer = new ByteWriter(16);
  writeOffice(writer, { term, id: primary });
  return [{ key: DOUBT, value: writer.view() }];
}

export class History {
  /** This copy is merging those of all voters, so it meets concurrent writes. */
  isMerging = false;
  readonly #store: HistoryStore;
  readonly #overlay: Overlay;
  readonly #touch: () => void;
  readonly #pointContext: PointContext;
  #standing: Standing;
  /** The store's context when it last took a point, and the writers that have changed since. A clone for each point would grow with age. */
  #atLastPoint: Context | undefined;
  readonly #changedWriters: Set<Incarnation>;
  #doubt: Office | undefined;
  /** The entries that the open batch has changed, as they were before it. */
  readonly #old = new Map<EntryKey, Siblings | Uint8Array>();
  /** Where the sweep continues, so that it need not skip the rows that it has removed. Undefined if there are no undo rows. */
  #sweepFrom: string | undefined = UNDO;
  /** The keys with an undo row for this point, which saves a read for each other key. Unknown for a copy that was opened torn. */
  #undoKeys: NewKeys | "none" | "unknown" = "unknown";
  #undoSize: UndoSize | undefined;

  /** `touch` makes the store write a batch. */
  constructor(store: HistoryStore, overlay: Overlay, touch: () => void) {
    this.#store = store;
    this.#overlay = overlay;
    this.#touch = touch;
    this.#pointContext = new PointContext(overlay);
    this.#changedWriters = store.context.trackChanges();
    this.#standing = this.#load();
    if (!this.isTorn) this.#undoKeys = "none";
    const doubt = valueAt(overlay, DOUBT);
    // The scrub removes a damaged row.
    if (doubt === "damaged") this.#standing = { is: "without-point" };
    else this.#doubt = doubt && readOffice(new ByteReader(doubt));
  }

  /** The history that all writes of this copy come from. Undefined before it has joined one. */
  get id(): string | undefined {
    return this.#store.lineage.id;
  }

  /** Set if a broken WAL record may have held writes that this copy had confirmed, to this primary or an earlier one. */
  get doubt(): Office | undefined {
    return this.#doubt;
  }

  get isLeading(): boolean {
    return this.#standing.is === "leading";
  }

  /** While this copy leads, read it only between two writes. */
  get point(): Point | undefined {
    const standing = this.#standing;
    if (standing.is !== "leading") return standing.is === "following" ? standing.point : undefined;
    const { term, id, position } = standing.end();
    const { quarantine, stamps } = this.#store;
    const history = known(this.id, "a copy that leads has a history");
    return { history, term, id, position, digest: this.#digest, lostKeys: quarantine.size, stampMs: stamps.latest.ms };
  }

  /** Its point is from before the first write. */
  get hasEmptyPoint(): boolean {
    return this.#standing.is === "following" && this.#standing.context.isEmpty;
  }

  get isTorn(): boolean {
    return this.#standing.is === "following" && !this.#equals(this.#standing.point);
  }

  /** Hashing the context comes last, because it has many gaps during a repair. */
  #equals({ digest }: Point): boolean {
    return digest.startsWith(this.#store.dotRoot.toHash()) && digest === this.#digest;
  }

  get #digest(): string {
    const { dotRoot, context } = this.#store.summary();
    return dotRoot + context;
  }

  endDoubt(): void {
    this.#doubt = undefined;
    this.#overlay.set(DOUBT, undefined);
    this.#touch();
  }

  /** After a merge the copy equals no earlier point, so it begins a history of its own. */
  beginAnew(random: Random): void {
    this.#store.stamps.continueAfter(this.point?.stampMs ?? 0);
    this.#store.lineage.descend(random);
    this.#setStanding({ is: "without-point" });
  }

  /** `end` returns this primary's term and id, and the current end of its log. */
  lead(end: () => Pick<Point, "term" | "id" | "position">): void {
    invariant(!this.isTorn, "a torn copy never leads");
    invariant(!this.isLeading, "a copy leads under one claim at a time");
    this.#store.stamps.continueAfter(this.point?.stampMs ?? 0);
    this.#setStanding({ is: "leading", end });
    if (this.#doubt !== undefined) this.endDoubt();
  }

  /** The last state that it has had as the primary stays its point. */
  stopLeading(): void {
    if (this.isLeading) this.#followAt(known(this.point, "a copy that leads has a point"));
  }

  /** Takes the primary's point if it is later than this copy's, and the copy equals it. */
  take(point: Point): void {
    invariant(!this.isLeading, "a copy that leads takes no point");
    if (comparePoints(point, this.point) <= 0 || !this.#equals(point)) return;
    this.#store.lineage.join(point.history);
    this.#followAt(point);
    this.#clearQuarantine(point);
  }

  /** After damage the copy may lack what it has confirmed. That is a loss, which suspends the voter. */
  dropPoint(): void {
    this.#store.losses++;
    this.forgetPoint();
  }

  forgetPoint(): void {
    this.#setStanding({ is: "without-point" });
    this.endDoubt();
  }

  /** `old`: the key's values, or their record. */
  beforeChange(key: EntryKey, old: Siblings | Uint8Array): void {
    if (this.#standing.is === "following" && !this.#old.has(key)) this.#old.set(key, old);
  }

  /** Call at the end of each batch. The row has the point, and for a torn copy also its current digest and the point's context. */
  writeRows(): void {
    const standing = this.#standing;
    const { point } = this;
    const writer = new ByteWriter(64);
    if (point !== undefined) writePoint(writer, point);
    if (standing.is === "following" && this.isTorn) {
      writer.fixedChars(this.#digest);
      this.#pointContext.write(writer, standing.context);
      this.#saveUndoRows(standing.point);
    } else if (standing.is !== "following" || PointContext.fitsInRow(standing.context)) this.#pointContext.clear();
    // A copy can become intact without taking a point. The old values of such a batch are not those of its point.
    this.#old.clear();
    this.#overlay.set(POINT, point && writer.view());
    this.#store.lineage.repairRow();
  }

  /**
   * Takes a torn copy up to `limit` entries back towards its point. Each step leaves a sound store, so the undo may be interrupted. If the
   * last step does not arrive there, rows were lost, and the point is dropped. Throws if an entry is damaged.
   */
  undoSome(limit: number): MergeOutcome[] {
    const standing = this.#standing;
    invariant(standing.is === "following", "only a follower with a point undoes");
    const { point, context } = standing;
    this.#saveUndoRows(point);
    const { rows, damaged, next } = readPastDamage(this.#overlay, UNDO, prefixEnd(UNDO), limit);
    const entries = rows.filter(({ value }) => isUndoRowOf(point, value)).map(decodeUndoRow);
    // A damaged entry must stop the step before it has changed any other.
    for (const { key } of entries) this.#store.read(key);
    const restored = entries.map(({ key, siblings }) => this.#store.restore(key, siblings));
    this.#old.clear();
    this.#removeUndoRows(rows, damaged);
    // Left in the context, the later values would count as deleted.
    this.#store.forgetDots(Context.of(restored.flatMap(({ before }) => dotsOf(before))).minus(context));
    if (next === undefined) this.#endUndo(point, context);
    return restored;
  }

  /** The bytes that dropping the point would free, as far as they have been measured. */
  measureUndoRows(): number {
    return (this.#undoSize ??= new UndoSize()).measureSome(this.#overlay);
  }

  /** Frees some undo rows, and returns whether more remain to be freed. An intact copy needs none of them. */
  sweepSome(): boolean {
    if (this.#sweepFrom === undefined || this.isTorn) return false;
    for (let bytes = 0; this.#sweepFrom !== undefined && bytes < SWEEP_BYTES;) {
      const { rows, damaged, next } = readPastDamage(this.#overlay, this.#sweepFrom, prefixEnd(UNDO), SWEEP_PAGE_ROWS);
      this.#removeUndoRows(rows, damaged);
      this.#sweepFrom = next;
      bytes += rows.reduce((sum, { value }) => sum + ROW_BYTES + value.length, ROW_BYTES);
    }
    return this.#sweepFrom !== undefined;
  }

  #endUndo(point: Point, context: Context): void {
    const store = this.#store;
    // With other values than the point's, its context would declare the missing ones deleted.
    if (!point.digest.startsWith(store.summary().dotRoot)) return this.dropPoint();
    store.forgetDots(store.context.minus(context));
    store.joinContext(context);
    this.#clearQuarantine(point);
  }

  /** Clears the quarantine of damaged keys: a copy that equals an undamaged primary has lost nothing. */
  #clearQuarantine({ lostKeys }: Point): void {
    const { quarantine } = this.#store;
    if (lostKeys === 0 && quarantine.size > 0) for (const key of quarantine.marks(Infinity)?.keys() ?? []) quarantine.giveUp(key);
  }

  /** Keeps a row that exists, because only a key's first change since the point has seen the point's value. */
  #saveUndoRows(point: Point): void {
    for (const [key, old] of this.#old) {
      if (!this.#isFirstSave(key) && isUndoRowOf(point, valueAt(this.#overlay, UNDO + key))) continue;
      const row = Buffer.concat([bytesOfChars(point.digest), recordOf(old)]);
      this.#overlay.set(UNDO + key, row);
      this.#undoSize?.onAdded(UNDO + key, row);
      this.#sweepFrom = UNDO;
    }
    this.#old.clear();
  }

  /** True only if the key has certainly no undo row for this point. Notes that it gets one. */
  #isFirstSave(key: EntryKey): boolean {
    if (this.#undoKeys === "unknown") return false;
    if (this.#undoKeys === "none") this.#undoKeys = new NewKeys();
    const isFirst = this.#undoKeys.isNew(key);
    this.#undoKeys.note(key);
    return isFirst;
  }

  #removeUndoRows(rows: readonly { readonly key: string }[], damaged: string | undefined): void {
    const keys = [...rows.map(({ key }) => key), ...(damaged === undefined ? [] : [damaged])];
    for (const key of keys) this.#overlay.set(key, undefined);
    if (keys.length > 0) this.#touch();
    this.#undoSize = undefined;
  }

  #followAt(point: Point): void {
    const { context } = this.#store;
    // A context with rows of its own must not change.
    if (this.#atLastPoint === undefined || !PointContext.fitsInRow(this.#atLastPoint)) this.#atLastPoint = context.clone();
    else this.#atLastPoint.copyFrom(context, this.#changedWriters);
    this.#changedWriters.clear();
    this.#setStanding({ is: "following", point, context: this.#atLastPoint });
  }

  #setStanding(standing: Standing): void {
    this.#standing = standing;
    this.#undoKeys = "none";
    this.#old.clear();
    this.#touch();
  }

  /** A copy that differs from what was stored has been changed without undo rows, as by a rebuild. */
  #load(): Standing {
    const row = valueAt(this.#overlay, POINT);
    if (!(row instanceof Uint8Array)) return { is: "without-point" };
    const reader = new ByteReader(row);
    const point = readPoint(reader);
    // The id is in two rows, so that it outlasts the damage of one, also if further damage has voided the point.
    this.#store.lineage.recover(point.history);
    const isTorn = reader.left > 0;
    if ((isTorn ? reader.fixedChars(DIGEST_BYTES) : point.digest) !== this.#digest) return { is: "without-point" };
    const isRight = (context: Context): boolean => point.digest.endsWith(hashOfContext(this.#store.options.digestKey, context));
    const context = isTorn ? this.#pointContext.read(reader, isRight) : this.#store.context.clone();
    return context === undefined ? { is: "without-point" } : { is: "following", point, context };
  }
}

function recordOf(old: Siblings | Uint8Array): Uint8Array {
  if (old instanceof Uint8Array) return old;
  return old.length === 0 ? NO_RECORD : encodeSiblings(old);
}

function decodeUndoRow({ key, value }: { key: string; value: Uint8Array }): { key: EntryKey; siblings: Siblings } {
  return { key: key.slice(UNDO.length), siblings: siblingsIn(Buffer.from(value.subarray(DIGEST_BYTES))) };
}

/** An undo row begins with the digest of its point, so a new point makes all rows obsolete at once. */
function isUndoRowOf({ digest }: Point, row: Uint8Array | "damaged" | undefined): boolean {
  return row instanceof Uint8Array && charsOfBytes(row, 0, DIGEST_BYTES) === digest;
}
