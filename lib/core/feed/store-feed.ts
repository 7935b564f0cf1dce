/**
 * What a store keeps for the feed (PROTOCOL.md). It passes through three stages, and costs nothing before the first:
 *
 *   wanted   some node of the cluster has served a page   it stores the names of deleted keys, once the cluster level allows that
 *   served   this copy has served one                     it also issues notices
 *   read     in this run                                  it also follows its durable context and its changed keys
 *
 * The row `fs` exists from the first stage on, and says whether the second is reached. While the cluster level is behind, there is no
 * such row, and a restart forgets that notices are owed. A position from that time holds only for its run, or for one that began with the
 * same values.
 */
import type { Context } from "../data/context.ts";
import type { Digest } from "../data/digest.ts";
import { newIncarnation, type Incarnation } from "../data/dot.ts";
import { FEED, type EntryKey } from "../data/layout.ts";
import type { History } from "../history/history.ts";
import type { Random } from "../ports.ts";
import type { Overlay } from "../rows/overlay.ts";
import { valueAt } from "../rows/walk.ts";
import { shareOf, type StoreBudget } from "../store/budget.ts";
import type { RecentDeletion, RecentDeletions } from "../store/recent.ts";
import { DeletionLog } from "./deletion-log.ts";
import { textOfChars, type Position } from "./position.ts";
import { Seen } from "./seen.ts";
import { Topics } from "./topics.ts";

const STAGE = `${FEED}s`;

/** About 60 MB on disk. At least half as many deletions are remembered. */
const STORED_DELETIONS_MAX = 1_000_000;

/** One busy key can put all deletions into one partition, so each may keep this share. */
const PARTITION_SHARE_MIN = 1 / 16;

export interface FeedStore {
  readonly options: {
    readonly random: Random;
    readonly budget?: StoreBudget | undefined;
    readonly storedDeletionsMax?: number | undefined;
  };
  readonly context: Context;
  readonly dotRoot: Digest;
  readonly recentDeletions: RecentDeletions;
  readonly history: History | undefined;
  readonly level: { readonly isCurrent: boolean };
}

/** What a batch has made durable. */
interface Stage extends Pick<Position, "history" | "unrecorded"> {
  /** A voter's copy is between two points of its history. */
  readonly isTorn: boolean;
  readonly log: DeletionLog | undefined;
}

/** The durable state of a store that is being read. */
export interface FeedView extends Stage {
  readonly run: string;
  readonly seen: Seen;
  readonly topics: Topics;
}

interface Batch {
  readonly stage: Stage;
  readonly writers: readonly Incarnation[];
  /** The context of those writers. */
  readonly context: Context;
  /** Undefined if keys may have changed that are not named. */
  readonly keys: readonly EntryKey[] | undefined;
}

export class StoreFeed {
  isWanted: boolean;
  isServed: boolean;
  /** Undefined until the first batch after `serve` is durable. */
  view: FeedView | undefined;
  log: DeletionLog | undefined;
  readonly #store: FeedStore;
  readonly #rows: Overlay;
  readonly #touch: () => void;
  #isStageSaved = true;
  /** The digest of the dots when the store was opened. Undefined once a key has changed without the notice that it needed. */
  #opened: string | undefined;
  /** Undefined unless the store is being read. */
  #run: string | undefined;
  #keys: EntryKey[] | undefined;
  #writing: Batch | undefined;

  /** `touch` makes the store write a batch. */
  constructor(store: FeedStore, rows: Overlay, touch: () => void) {
    this.#store = store;
    this.#rows = rows;
    this.#touch = touch;
    this.#opened = textOfChars(store.dotRoot.toHash());
    const stage = valueAt(rows, STAGE);
    this.isWanted = stage !== undefined;
    this.isServed = stage === "damaged" || stage?.[0] === 1;
    if (this.isWanted) this.log = this.#openLog();
  }

  want(): void {
    this.isWanted = true;
    if (this.log !== undefined || !this.#store.level.isCurrent) return;
    this.log = this.#openLog();
    this.log.adopt(this.#store.recentDeletions);
    this.#saveStage();
  }

  /** Call before each page. Returns true if the page must wait for a batch. */
  serve(): boolean {
    if (this.#run === undefined) {
      this.#run = textOfChars(newIncarnation(this.#store.options.random));
      this.isServed = true;
      this.#saveStage();
    }
    this.want();
    return this.view === undefined || this.view.log !== this.log;
  }

  /** Whether the notices since this position are complete. */
  canContinue({ history, unrecorded, run }: Position): boolean {
    return history === this.view?.history && (unrecorded === "" || unrecorded === this.#opened || run === this.#run);
  }

  /** Returns whether the change needs a notice. Only a primary writes to a history, and its points leave nothing to notice. */
  onLateChange(key: EntryKey): boolean {
    this.onChange(key);
    if (!this.isServed) this.#opened = undefined;
    return this.isServed && this.#store.history === undefined;
  }

  onChange(key: EntryKey): void {
    this.#keys?.push(key);
  }

  onDeletion(deletion: RecentDeletion): void {
    this.log?.add(deletion);
    this.onChange(deletion.key);
  }

  /** These dots have joined the context, and it is unknown which of them were deletions. */
  onUnnamed(dots: Context): void {
    this.log?.forget(dots);
    this.#keys = undefined;
  }

  /** The disk has lost rows, or writes were taken back. */
  onLoss(): void {
    this.log?.forget(this.#store.context.upperBound());
    this.#isStageSaved = false;
    this.#keys = undefined;
  }

  /** Call at the end of each batch, with the writers whose part of the context it has changed. */
  writeRows(changedWriters: ReadonlySet<Incarnation>): void {
    const { log } = this;
    log?.writeRows();
    if (log !== undefined && !this.#isStageSaved) this.#rows.set(STAGE, Uint8Array.of(Number(this.isServed)));
    this.#isStageSaved = true;
    if (this.#run === undefined) return;
    const { context, history, dotRoot } = this.#store;
    const ids = { history: textOfChars(history?.id ?? ""), unrecorded: log === undefined ? textOfChars(dotRoot.toHash()) : "" };
    const isTorn = history !== undefined && !history.isLeading && (history.point === undefined || history.isTorn);
    const writers = [...(this.view === undefined ? context.incarnations() : changedWriters)];
    this.#writing = { stage: { ...ids, isTorn, log }, writers, context: context.only(writers), keys: this.#keys };
    this.#keys = [];
  }

  markDurable(): void {
    if (this.#writing === undefined) return;
    const { stage, writers, context, keys } = this.#writing;
    this.#writing = undefined;
    this.view?.seen.update(writers, context);
    const { seen = new Seen(context), topics = new Topics() } = this.view ?? {};
    this.view = { ...stage, run: this.#run!, seen, topics };
    if (keys === undefined) topics.clear();
    else topics.onBatch(keys);
  }

  #saveStage(): void {
    this.#isStageSaved = false;
    this.#touch();
  }

  #openLog(): DeletionLog {
    const { budget, storedDeletionsMax: max = STORED_DELETIONS_MAX } = this.#store.options;
    return new DeletionLog(this.#rows, this.#store.context, shareOf(budget, max, max * PARTITION_SHARE_MIN));
  }
}
