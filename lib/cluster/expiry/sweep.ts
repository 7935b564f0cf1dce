/**
 * The sweep: it removes expired strings, fields and collections, what renewals hide, and a deadline or removal marks whose members are
 * gone. It also finishes the deletions of collections that a restart has interrupted.
 *
 * Expired data is hidden at once, but removed only on proof (removal-proof.ts). The sweep collects a batch of keys, asks the peers, and
 * removes what is proven. The rest is held: the cursors pass over it, and start again after a pause.
 *
 * A hub also removes the data of other writers at its deadline, because only it can ask every spoke. So does a node that is short of space.
 */
import { createdMsOf, standingRenewals, termsIn } from "../../core/collections/deadline.ts";
import { deadlineKey } from "../../core/collections/entries.ts";
import { scoreChars, SCORE_BYTES } from "../../core/collections/ids.ts";
import { lifetimeOf, type Lifetime } from "../../core/data/causal-text.ts";
import { CLEARING, DUE, LEFTOVER, RENEWED } from "../../core/collections/rows.ts";
import type { KeyState } from "../../core/collections/state.ts";
import { CollectionWriter, type ChangedEntry } from "../../core/collections/writer.ts";
import { dotOfKey, includesDot } from "../../core/data/dot.ts";
import { dotsOf, hasEnded, type Siblings } from "../../core/data/entry.ts";
import { dotAtEnd, EXPIRY, expiryAfter, keyOfRow, prefixEnd, type EntryKey } from "../../core/data/layout.ts";
import { groupsIn, isZero, statementsIn } from "../../core/data/lives.ts";
import { membersPrefix, ownerOf } from "../../core/data/reserved-keys.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Slice } from "../../core/pace.ts";
import type { Now, StorageKey } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Row } from "../../core/rows/walk.ts";
import type { Changed } from "../../core/store/change.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../../core/store/expiry.ts";
import { lifetimeIn } from "../../core/store/local-write.ts";
import type { Store } from "../../core/store/store.ts";
import { QUESTION_KEYS_MAX, type HolderTimes } from "../../core/wire/expiry-proof.ts";
import { TIME_ERROR_MS } from "./horizons.ts";
import { whoMayHold, type RemovalProof } from "./removal-proof.ts";

/** A question takes about a second on a link of 256 kbit/s. */
const QUESTION_BYTES = 32 * 1024;

/** While a backlog remains and the peers answer quickly, each round asks twice as many questions, up to this number. */
const QUESTIONS_MAX = 16;

/** The peers' answers prove nothing about later deadlines. */
const ASKED_AFTER_MS = TIME_ERROR_MS + 1_000;

/** Batches that are not full are half a ping interval apart, within these limits. */
const ROUND_EVERY_MS = { max: 20_000, perHolder: 100 };

/** Reading a row takes about 30 µs, so reading the held ones again takes under 1 % of a core. */
const PAUSE_MS_PER_ROW = 4;

const AWAY_MS = 30_000;

const DUE_INDEXES = [DUE, RENEWED, EXPIRY] as const;

/** Looking at the free space can take milliseconds. */
const SPACE_CHECK_EVERY_MS = 1_000;

export interface SweepDeps {
  readonly store: Store;
  readonly proof: RemovalProof;
  readonly pingEveryMs: number;
  readonly hasSpokes: () => boolean;
  readonly isShortOfSpace: () => boolean;
  /** The keys that transactions have reserved. */
  readonly unswept: Pick<ReadonlySet<EntryKey>, "has">;
}

export interface Swept {
  readonly entries: ChangedEntry[];
  readonly changes: (Changed & { readonly isExpiry?: true })[];
  readonly questions: Output[];
  /** The next slice has work to do. */
  hasMore: boolean;
}

/** The expired keys and fields that wait for one node. */
export interface HeldFor extends Pick<HolderTimes, "id" | "name" | "contactMs"> {
  readonly count: number;
}

/** One reading of the indexes from their start. At their end it goes on with the rows that become due. */
class Pass {
  /** The first unvisited row of each index. */
  readonly cursors = { [EXPIRY]: EXPIRY, [DUE]: DUE, [RENEWED]: RENEWED, [LEFTOVER]: LEFTOVER };
  readonly heldFor = new Map<string, HeldFor>();
  /** Those that it has passed over, and that the next pass must read again. */
  rows = 0;
  hasHeld = false;
  hasAsked = false;
  /** As of its start. */
  isShortOfSpace = false;
  /** It has held a row that only a primary or a hub visits so early (core/store/expiry.ts). */
  hasHeldForeign = false;
  /** When its reading first reached the end. The removals may go on for long after that. */
  readMs: number | undefined;
  /** The same, once those removals are done, with the number of rows by then. */
  ended: { readonly atMs: number; readonly rows: number } | undefined;
}

export class Sweep {
  readonly #store: Store;
  readonly #proof: RemovalProof;
  readonly #deps: SweepDeps;
  #space = { isShort: false, checkedMs: -Infinity };
  #pass = new Pass();
  /** When the look-ahead last started again, and how many rows it has read since. */
  #ahead = { sinceMs: -Infinity, rows: 0 };
  /** As of the last pass that has reached the end. */
  #heldFor: ReadonlyMap<string, HeldFor> = new Map();
  /** The keys to ask about, or to remove after the answers. The value says whether the row is foreign. */
  readonly #batch = new Map<EntryKey, boolean>();
  /** The same for keys with renewals. `next`: where their removal goes on. */
  readonly #renewed = new Map<EntryKey, { readonly isForeign: boolean; next: EntryKey | undefined }>();
  /** The same for strings and fields, each with its row in the expiry index. Those that the horizons prove are not asked about. */
  readonly #values = new Map<EntryKey, { readonly isForeign: boolean; readonly row: StorageKey; readonly isAsked: boolean }>();
  /** The keys of all three, as they will be asked about. Only the last list takes more. */
  #lists: { readonly keys: EntryKey[]; bytes: number }[] = [];
  #questionsMax = 1;
  #isAsked = false;
  #isAtEnd = true;
  #nextRoundMs = -Infinity;

  constructor(deps: SweepDeps) {
    this.#deps = deps;
    this.#store = deps.store;
    this.#proof = deps.proof;
  }

  get heldFor(): Iterable<HeldFor> {
    return this.#heldFor.values();
  }

  /** Removes about `limit` entries. */
  slice(now: Now, limit: number, mayExpire: boolean, slice: Slice): Swept {
    const swept: Swept = { entries: [], changes: [], questions: [], hasMore: false };
    const store = this.#store;
    const isFull = (): boolean => swept.entries.length >= limit || (swept.entries.length > 0 && slice.isOver);
    const run = (key: EntryKey, work: (writer: CollectionWriter) => void): void => {
      const writer = new CollectionWriter(store, key, now.wallMs);
      const { bytes = 0 } = store.collections.summaryOf(key) ?? {};
      work(writer);
      slice.spend(bytes);
      swept.entries.push(...writer.entries);
    };
    for (const { key: row } of store.collections.isUsed ? store.reader.range(CLEARING, prefixEnd(CLEARING), limit).rows : []) {
      const key = row.slice(CLEARING.length);
      if (!isFull() && !store.collections.driven.has(key)) run(key, (writer) => writer.continueClearing());
    }
    for (let left = limit; left > 0 && store.collections.isUsed && !slice.isOver && store.collections.trimOrderRows(); left--)
      slice.spend(0);
    if (!mayExpire) {
      this.#heldFor = new Map();
      return swept;
    }
    if (!this.#isAsked && now.monotonicMs >= this.#nextRoundMs) this.#collect(now, limit, slice, swept);
    if (!this.#isAsked || this.#proof.isWaiting) return swept;
    if (this.#lists.length > 0) {
      const isQuick = !this.#isAtEnd && this.#proof.hasTimeToSpare(now);
      this.#questionsMax = isQuick ? Math.min(QUESTIONS_MAX, 2 * this.#questionsMax) : Math.ceil(this.#questionsMax / 2);
      this.#lists = [];
    }
    const { proven } = this.#proof;
    if (!this.#removeValues(proven, now, slice, swept, isFull)) return { ...swept, hasMore: true };
    for (const [key, removal] of this.#renewed) {
      const ended = this.#endedRenewals(proven, key, now.wallMs, removal.isForeign, this.#proof.hasUnseenWrites(key));
      while (ended.length > 0 && removal.next !== undefined) {
        if (isFull() || (removal.next !== membersPrefix(key) && slice.isOver)) return { ...swept, hasMore: true };
        run(key, (writer) => (removal.next = writer.removeHidden(ended, removal.next!)));
      }
      this.#renewed.delete(key);
    }
    for (const [key, isForeign] of this.#batch) {
      if (isFull()) return { ...swept, hasMore: true };
      this.#batch.delete(key);
      const state = store.stateOf(key, now.wallMs);
      const lifetime = this.#lifetimeOf(state);
      if (lifetime === undefined) continue;
      if (this.#holds(proven, lifetime, isForeign, this.#proof.hasUnseenWrites(key) || !this.#hasCertainlyEnded(key, lifetime))) continue;
      run(key, (writer) => remove(writer, state));
      if (!state.isString && isExpired(state)) swept.changes.push({ key, before: state.own, after: store.read(key), isExpiry: true });
    }
    this.#isAsked = false;
    if (this.#isAtEnd) this.#onEnd();
    return { ...swept, hasMore: !this.#isAtEnd };
  }

  /** Returns false if some are left for the next slice. */
  #removeValues(proven: readonly HolderTimes[], { wallMs }: Now, slice: Slice, swept: Swept, isFull: () => boolean): boolean {
    const store = this.#store;
    const { known } = this.#proof;
    for (const [key, { isForeign, row, isAsked }] of this.#values) {
      if (isFull()) return false;
      let held: Siblings;
      try {
        held = store.read(key);
      } catch (error) {
        // Peers and watchers must receive the removals so far. The next slice starts at this key, and throws.
        if (error instanceof DamagedRecordError && swept.entries.length > 0) return false;
        this.#values.delete(key);
        throw error;
      }
      this.#values.delete(key);
      slice.spend(held.reduce((sum, { value }) => sum + value.length, 0));
      const isLeftOver = !includesDot(dotsOf(held), dotOfKey(dotAtEnd(row))) && store.reader.get(row) !== undefined;
      if (isLeftOver) store.collections.dropRow(row);
      // A reservation is brief, so the next pass need not pause for it.
      const isReserved = this.#deps.unswept.has(ownerOf(key));
      this.#pass.hasHeldForeign ||= isReserved && isForeign;
      // A peer that lacks a zero may yet increment the deleted counter.
      const isBusy = held.some(isZero) ? this.#proof.differs(key) : this.#proof.hasUnseenWrites(key);
      const ended = isReserved ? [] : this.#endedGroups(isAsked ? proven : known, held, wallMs, isForeign, isBusy);
      if (ended.length === 0) continue;
      const change = store.remove(key, dotsOf(ended), wallMs, held)!;
      swept.entries.push(change.entry);
      swept.changes.push(change);
    }
    return true;
  }

  /**
   * The siblings of a string or a field that have expired, and need not stay. When space is short, they wait for no absent member: a cache
   * beside a dead peer would otherwise fill its disk for good.
   */
  #endedGroups(holders: readonly HolderTimes[], held: Siblings, dueMs: number, isForeign: boolean, isBusy = false): Siblings {
    const { floor } = this.#store;
    return groupsIn(held).flatMap((group) => {
      const lifetime = lifetimeIn(group);
      if (!hasEnded(group[0]!, dueMs) || lifetime.endedMs > dueMs) return [];
      const isCertain = lifetime.endedMs <= floor.ms || statementsIn(group).every(({ dot }) => floor.isOwn(dot));
      return this.#holds(this.#space.isShort ? [] : holders, lifetime, isForeign, isBusy || !isCertain) ? [] : group;
    });
  }

  /** Adds due keys to the batch, and asks about it when it is full or no more are due. */
  #collect(now: Now, limit: number, slice: Slice, swept: Swept): void {
    const holders = this.#proof.holders.length;
    if (holders > 0 && now.monotonicMs - this.#space.checkedMs >= SPACE_CHECK_EVERY_MS)
      this.#space = { isShort: this.#deps.isShortOfSpace(), checkedMs: now.monotonicMs };
    if (this.#isAtEnd && this.#mayStartAgain(now)) this.#startAgain(now);
    const dueMs = now.wallMs - (holders === 0 ? 0 : ASKED_AFTER_MS);
    const size = (): number => this.#batch.size + this.#renewed.size + this.#values.size;
    const needsAnswers = (): boolean => holders > 0 && this.#lists.length > 0;
    const isFull = (): boolean => (needsAnswers() ? this.#lists.length >= this.#questionsMax && !this.#hasOpenList : size() >= limit);
    this.#isAtEnd = this.#scan(dueMs, limit, slice, isFull);
    if (this.#isAtEnd) this.#pass.readMs ??= now.monotonicMs;
    swept.hasMore = !this.#isAtEnd && !isFull();
    if (swept.hasMore) return;
    // Even without keys, the answers may bring the horizon of a node that is out of reach.
    if (size() === 0 && (this.#pass.hasAsked || !this.#pass.hasHeld)) return this.#onEnd();
    this.#isAsked = true;
    if (size() > 0 && this.#lists.length === 0) return;
    swept.questions.push(...this.#proof.ask(this.#lists.length === 0 ? [[]] : this.#lists.map(({ keys }) => keys), now));
    this.#pass.hasAsked = true;
    const everyMs = Math.max(Math.min(this.#deps.pingEveryMs / 2, ROUND_EVERY_MS.max), holders * ROUND_EVERY_MS.perHolder);
    if (this.#isAtEnd && swept.questions.length > 0) this.#nextRoundMs = now.monotonicMs + everyMs;
  }

  get #hasOpenList(): boolean {
    const last = this.#lists.at(-1);
    return last !== undefined && last.keys.length < QUESTION_KEYS_MAX && last.bytes < QUESTION_BYTES;
  }

  #addToQuestion(key: EntryKey): void {
    if (!this.#hasOpenList) this.#lists.push({ keys: [], bytes: 0 });
    this.#lists.at(-1)!.keys.push(key);
    this.#lists.at(-1)!.bytes += key.length;
  }

  /** Returns true if no due row is left. */
  #scan(dueMs: number, limit: number, slice: Slice, isFull: () => boolean): boolean {
    const store = this.#store;
    const pass = this.#pass;
    const { absent, known, askedHorizonMs } = this.#proof;
    const provenEnd = expiryAfter(askedHorizonMs);
    const dueEnd = DUE + scoreChars(dueMs + 1);
    let visited = 0;
    const visit = ({ key: row, value }: Row): boolean => {
      if (isFull() || (visited > 0 && slice.isOver)) return false;
      visited++;
      if (row.startsWith(EXPIRY)) return this.#visitValue(row, keyOfRow(value), dueMs, absent, row < provenEnd ? known : undefined, slice);
      if (row.startsWith(RENEWED)) return this.#visitRenewed(row, dueMs, absent, slice);
      const isDue = row.startsWith(DUE);
      const isForeign = isDue && row >= dueEnd;
      const state = store.stateOf(row.slice(isDue ? DUE.length + SCORE_BYTES : LEFTOVER.length), dueMs);
      const lifetime = this.#lifetimeOf(state);
      slice.spend(0);
      if (isDue && !isForeign && !isExpired(state) && !state.isExtended) store.collections.dropRow(row);
      if (lifetime === undefined) pass.rows++;
      if (lifetime === undefined || lifetime.endedMs > dueMs) return true;
      if (this.#holds(absent, lifetime, isForeign, !this.#hasCertainlyEnded(state.key, lifetime))) return true;
      this.#batch.set(state.key, isForeign);
      this.#addToQuestion(state.key);
      return true;
    };
    const take = (index: keyof Pass["cursors"], end: StorageKey): boolean => {
      if (pass.cursors[index] >= end) return true;
      const { rows, more } = store.reader.range(pass.cursors[index], end, limit);
      // The values may be views of the storage engine's memory, and `visit` uses the storage.
      for (const row of rows.map(({ key, value }) => ({ key, value: Buffer.from(value) }))) {
        if (!visit(row)) return false;
        pass.cursors[index] = `${row.key}\0`;
      }
      return !more;
    };
    const takeDue = (index: (typeof DUE_INDEXES)[number]): boolean => {
      const rowsAfter = (ms: number): StorageKey => (index === EXPIRY ? expiryAfter(ms) : index + scoreChars(ms + 1));
      const end = rowsAfter(dueMs);
      const visitAhead = (row: Row): boolean => {
        this.#ahead.rows++;
        return row.key < end || visit(row);
      };
      return take(index, end) && store.foreignRows.take(index, rowsAfter(dueMs + SWEEP_FOREIGN_AFTER_MS), limit, visitAhead);
    };
    // Collections go first, so that a steady flow of expiring strings cannot starve them.
    const areCollectionsDone = !store.collections.isUsed || (takeDue(DUE) && takeDue(RENEWED) && take(LEFTOVER, prefixEnd(LEFTOVER)));
    return areCollectionsDone && takeDue(EXPIRY);
  }

  /** Usually a row is due and nobody is absent, so the entry is read only after the answers. `known`: given if it may prove the expiry. */
  #visitValue(
    row: StorageKey,
    key: EntryKey,
    dueMs: number,
    absent: readonly HolderTimes[],
    known: readonly HolderTimes[] | undefined,
    slice: Slice,
  ): true {
    const isForeign = row >= expiryAfter(dueMs);
    slice.spend(0);
    const mayStay = absent.length > 0 || isForeign || this.#store.floor.ms < dueMs;
    if (this.#values.has(key) || (mayStay && this.#endedGroups(absent, this.#store.read(key), dueMs, isForeign).length === 0)) return true;
    const isAsked = known === undefined || needsQuestion(this.#store.read(key), known);
    this.#values.set(key, { isForeign, row, isAsked });
    if (isAsked) this.#addToQuestion(key);
    return true;
  }

  #visitRenewed(row: StorageKey, dueMs: number, absent: readonly HolderTimes[], slice: Slice): true {
    const key = row.slice(RENEWED.length + SCORE_BYTES);
    const isForeign = row >= RENEWED + scoreChars(dueMs + 1);
    slice.spend(0);
    if (!this.#store.collections.isRenewed(key)) this.#store.collections.dropRow(row);
    if (this.#endedRenewals(absent, key, dueMs, isForeign).length === 0) return true;
    this.#renewed.set(key, { isForeign, next: membersPrefix(key) });
    this.#addToQuestion(key);
    return true;
  }

  /** Those whose members need not stay. */
  #endedRenewals(holders: readonly HolderTimes[], key: EntryKey, dueMs: number, isForeign: boolean, hasUnseenWrites = false): Siblings {
    const { floor, quarantine } = this.#store;
    return standingRenewals(this.#store.read(deadlineKey(key))).filter((renewal) => {
      const lifetime = lifetimeOf(renewal);
      // A member that the disk has lost would return without its renewal.
      const isInDoubt = hasUnseenWrites || lifetime.endedMs > Math.min(dueMs, floor.ms) || quarantine.hasLostMembers(key);
      return !this.#holds(holders, lifetime, isForeign, isInDoubt);
    });
  }

  /** Undefined unless the key has expired, or is left without members. */
  #lifetimeOf(state: KeyState): Lifetime | undefined {
    const store = this.#store;
    const { key } = state;
    if (!isExpired(state) && (store.reader.get(LEFTOVER + key) === undefined || store.quarantine.hasLostMembers(key))) return undefined;
    const terms = store.read(deadlineKey(key));
    if (isExpired(state)) return { beganMs: createdMsOf(terms), endedMs: state.summary!.deadline!.expiresAtMs };
    // The members may still be on the way. They were written no later than what has arrived.
    let endedMs = 0;
    for (const [, siblings] of store.collections.entriesUnder(membersPrefix(key)))
      for (const { stamp } of siblings) endedMs = Math.max(endedMs, stamp.ms);
    return { beganMs: createdMsOf(terms), endedMs };
  }

  /** Whether expired data must stay for now, which is recorded. `isInDoubt`: it must, whatever the holders' times are. */
  #holds(holders: readonly HolderTimes[], lifetime: Lifetime, isForeign: boolean, isInDoubt: boolean): boolean {
    const pass = this.#pass;
    const holder = whoMayHold(holders, lifetime);
    if (holder === undefined && !isInDoubt) return false;
    pass.rows++;
    pass.hasHeld = true;
    pass.hasHeldForeign ||= isForeign;
    if (holder !== undefined) addTo(pass.heldFor, holder, 1);
    return true;
  }

  #hasCertainlyEnded(key: EntryKey, { endedMs }: Lifetime): boolean {
    const { floor } = this.#store;
    return endedMs <= floor.ms || termsIn(this.#store.read(deadlineKey(key))).every(({ dot }) => floor.isOwn(dot));
  }

  #onEnd(): void {
    this.#pass.ended ??= { atMs: this.#pass.readMs!, rows: this.#pass.rows };
    this.#heldFor = this.#pass.heldFor;
  }

  /** Rows can also arrive behind the cursors. */
  #mayStartAgain({ monotonicMs, wallMs }: Now): boolean {
    const { hasHeld, heldFor, ended } = this.#pass;
    if (!hasHeld || ended === undefined) return true;
    if (monotonicMs - ended.atMs < this.#deps.pingEveryMs) return false;
    const absent = new Set(this.#proof.absent.map(({ id, name }) => id || name));
    const hasReturned = [...heldFor.keys()].some((key) => !absent.has(key));
    // What has been held since the end is usually free by now, unless its node is away.
    const away = [...heldFor.values()].reduce((sum, { count, contactMs }) => sum + (wallMs - contactMs > AWAY_MS ? count : 0), 0);
    return (
      hasReturned ||
      (this.#space.isShort && !this.#pass.isShortOfSpace) ||
      monotonicMs - ended.atMs >= PAUSE_MS_PER_ROW * Math.max(ended.rows, away)
    );
  }

  #startAgain({ monotonicMs }: Now): void {
    // A repair or a slow push brings a hub keys that have expired already, behind its cursor.
    const hasPaused = monotonicMs - this.#ahead.sinceMs >= Math.max(this.#deps.pingEveryMs / 2, PAUSE_MS_PER_ROW * this.#ahead.rows);
    if (this.#pass.hasHeldForeign || (hasPaused && (this.#deps.hasSpokes() || this.#space.isShort))) {
      for (const index of DUE_INDEXES) this.#store.foreignRows.restart(index);
      this.#ahead = { sinceMs: monotonicMs, rows: 0 };
    }
    this.#proof.askSilentAgain();
    this.#pass = new Pass();
    this.#pass.isShortOfSpace = this.#space.isShort;
  }
}

/** Adds up the copies of a node. */
export function heldIn(copies: Iterable<{ readonly expiry: Sweep }>): HeldFor[] {
  const total = new Map<string, HeldFor>();
  for (const { expiry } of copies) for (const held of expiry.heldFor) addTo(total, held, held.count);
  return [...total.values()];
}

function addTo(total: Map<string, HeldFor>, { id, name, contactMs }: Omit<HeldFor, "count">, count: number): void {
  total.set(id || name, { id, name, contactMs, count: count + (total.get(id || name)?.count ?? 0) });
}

/** Only an answer shows whether a peer has a zero. */
function needsQuestion(held: Siblings, known: readonly HolderTimes[]): boolean {
  return held.some(isZero) || whoMayHold(known, lifetimeIn(held)) !== undefined;
}

function isExpired({ hasExpired, hasPartlyExpired }: KeyState): boolean {
  return hasExpired || hasPartlyExpired;
}

function remove(writer: CollectionWriter, state: KeyState): void {
  if (isExpired(state)) writer.endExpired(state, true);
  else writer.clearShown();
}
