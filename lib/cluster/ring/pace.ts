/**
 * How fast copies move. A move yields to the clients of its two nodes, runs at full speed if they have none, and pauses while the
 * receiver's disk is full.
 */
import { ENTRY_BYTES_MAX } from "../../core/store/capacity.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Now } from "../../core/ports.ts";
import type { CopyDeps } from "../replica/copy.ts";
import type { Alarm } from "./alarm.ts";
import type { RingPeers } from "./peers.ts";

export interface PaceOptions {
  /** Beside clients, a move rests after each page for this multiple of the time that the page took. */
  readonly moveRest?: number | undefined;
  /** A node is idle while its copies get fewer requests than this in a second. */
  readonly idleBelow?: number | undefined;
  /** The rows of a dropped copy that are removed in one batch. */
  readonly dropRowsMax?: number | undefined;
}

/** Leaves three quarters of the time to clients. */
const MOVE_REST = 3;

/** Far below the timeout of a request, which runs meanwhile. */
const REST_MS_MAX = 500;

/** Health checks and an open web page stay below this. */
const IDLE_BELOW = 10;

/** A shorter pause of the clients does not make a node idle. */
const QUIET_TICKS = 2;

/** Removals that come faster than checkpoints absorb them would make the clients' writes wait. */
const DROP_PAUSE_MS_MIN = 4;
const DROP_ROWS_PER_MS = 16;
const IDLE_DROP_ROWS = 4_096;

/** A move may run for minutes beside clients, so its steps then are shorter than those of an unpartitioned repair: about a millisecond. */
const PAGE_BYTES_MAX = 256 * 1024;
const STEP_ENTRIES_MAX = 96;
const ANSWER_STEP_MAX = 256;

/** Filling resumes when a few pages fit. */
const RESUME_BYTES = 4 * PAGE_BYTES_MAX;

export class Pace {
  /** A copy that is filling has had to refuse a value, and the disk is still nearly full. */
  lacksSpace = false;
  /** Not even the next pages fit. */
  waitsForSpace = false;
  /** The sum of all rests. */
  restedMs = 0;
  readonly #stores: PartitionStores;
  readonly #peers: RingPeers;
  readonly #alarm: Alarm;
  readonly #options: PaceOptions;
  /** The number of client requests at the last tick. */
  #requests = 0;
  #quietTicks = QUIET_TICKS;
  /** Whether the node was idle at the last tick. */
  #wasIdle: boolean;
  #isSourceIdle = false;
  #nextDropMs = -Infinity;

  constructor(stores: PartitionStores, peers: RingPeers, alarm: Alarm, options: PaceOptions) {
    this.#stores = stores;
    this.#peers = peers;
    this.#alarm = alarm;
    this.#options = options;
    this.#wasIdle = this.isIdle;
  }

  get isIdle(): boolean {
    return this.#quietTicks >= QUIET_TICKS && this.#isQuiet;
  }

  /** Returns true if a peer that is filling a copy should learn that `isIdle` has changed. */
  onTick(): boolean {
    if (this.lacksSpace) this.#checkSpace();
    this.#quietTicks = this.#isQuiet ? this.#quietTicks + 1 : 0;
    this.#requests = this.#stores.clientRequests;
    const hasChanged = this.isIdle !== this.#wasIdle;
    this.#wasIdle = this.isIdle;
    return hasChanged && this.#peers.live.some(({ report }) => report.copies.some(({ state }) => state === "filling"));
  }

  /** A copy that is filling has refused a value for lack of capacity, which need not be the disk's. */
  onNoRoom(): void {
    this.#checkSpace();
  }

  /** Returns its length. The rest follows the time that the last page took, so a move slows down further when either node is busy. */
  takeRest(source: string, pageMs: number): number {
    this.#isSourceIdle = this.#peers.at(source)?.isIdle === true;
    if (this.isIdle && this.#isSourceIdle) return 0;
    const restMs = Math.min(REST_MS_MAX, (this.#options.moveRest ?? MOVE_REST) * pageMs);
    this.restedMs += restMs;
    return restMs;
  }

  /** The copies read these limits at each step. Large batches are cheaper, because they bypass the WAL. */
  limited(options: CopyDeps["options"]): CopyDeps["options"] {
    const isIdle = (): boolean => this.isIdle;
    const areBothIdle = (): boolean => this.isIdle && this.#isSourceIdle;
    return {
      ...options,
      get answerBytesMax() {
        return Math.min(options.answerBytesMax, areBothIdle() ? Infinity : PAGE_BYTES_MAX);
      },
      get stepEntriesMax() {
        return Math.min(options.stepEntriesMax, isIdle() ? Infinity : STEP_ENTRIES_MAX);
      },
      get answerStepMax() {
        return Math.min(options.answerStepMax, isIdle() ? Infinity : ANSWER_STEP_MAX);
      },
    };
  }

  /** Call at the end of each batch while a copy is being dropped. */
  dropSome(now: Now): Output[] {
    if (now.monotonicMs >= this.#nextDropMs) {
      const { isIdle } = this;
      this.#stores.dropSlice(this.#options.dropRowsMax ?? (isIdle ? IDLE_DROP_ROWS : undefined));
      this.#nextDropMs = now.monotonicMs + Math.max(DROP_PAUSE_MS_MIN, isIdle ? 0 : this.#stores.pendingRows / DROP_ROWS_PER_MS);
    }
    return this.#alarm.at(this.#nextDropMs, now);
  }

  get #isQuiet(): boolean {
    return this.#stores.clientRequests - this.#requests < (this.#options.idleBelow ?? IDLE_BELOW);
  }

  #checkSpace(): void {
    const stores = this.#stores;
    const isFilling = stores.held().some((partition) => stores.stateOf(partition) === "filling");
    this.lacksSpace = isFilling && !stores.reader.hasSpace(ENTRY_BYTES_MAX);
    this.waitsForSpace = this.lacksSpace && !stores.reader.hasSpace(RESUME_BYTES);
  }
}
