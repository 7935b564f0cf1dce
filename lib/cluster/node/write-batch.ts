/**
 * A turn: the inputs that share one batch to the disk, and the decision when to hand that batch over.
 *
 * Handing over too early wastes disk writes, because each has its price however little it holds. Waiting too long leaves the disk idle:
 * fifty clients are read, then all wait for the disk while the processor does nothing, then all are answered while the disk does nothing.
 * So a batch is due as soon as collecting it has taken half as long as the last batch took to write. The disk then writes for some clients
 * while the processor reads the others.
 *
 * Why half: clients whose batch was written are answered when the next batch is handed over, and come back only after that. With the full
 * time the disk was idle a quarter of the time.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Clock, Storage } from "../../core/ports.ts";
import { rowOf, type Message } from "../../core/wire/message.ts";
import type { Input } from "../replica/replica.ts";

export type Reply = ((message: Message | undefined) => void) | undefined;

export interface Queued {
  readonly input: Input;
  readonly reply: Reply;
  /** It has already waited for room on the disk. */
  readonly hasWaited?: boolean;
}

/** A decision that is carried out when the batch is safely stored. */
export type DurableOutput = Exclude<Output, { readonly type: "continue" | "again" }>;

/** What was decided since the last batch was handed to the storage. */
export interface Turn {
  readonly inputs: Queued[];
  readonly outputs: [DurableOutput, Reply][];
  operations: number;
  /** Whoever waits for an answer to an input, of which one may hold those of many. */
  requests: number;
  /** Those of them that are clients with a write. */
  writers: number;
}

export function newTurn(): Turn {
  return { inputs: [], outputs: [], operations: 0, requests: 0, writers: 0 };
}

export function addInput(turn: Turn, queued: Queued): void {
  const { input } = queued;
  const requests = requestsIn(input);
  turn.inputs.push(queued);
  turn.requests += requests;
  if (input.type !== "write") return;
  turn.operations += input.operations.length;
  turn.writers += requests;
}

/** Inputs of one turn at the most. */
export const TURN_INPUTS_MAX = 1_024;

/** Operations of one turn at the most. A request with thousands of them is a turn of its own. */
const TURN_OPERATIONS_MAX = 8_192;

/**
 * With so many rows in its batch a turn takes no more inputs. Handing them to the storage takes some eight milliseconds. Large values count as several
 * rows, so a batch holds about 64 MB at the most. With fewer rows a repair would have to wait for the disk.
 */
const TURN_ROWS_MAX = 8_192;

/** Whether another input may join the turn. `pendingRows`: how many rows its changes take so far. */
export function hasRoom({ inputs, operations }: Turn, pendingRows: number): boolean {
  return inputs.length < TURN_INPUTS_MAX && operations < TURN_OPERATIONS_MAX && pendingRows < TURN_ROWS_MAX;
}

/** How many requests an input is. */
function requestsIn(input: Input): number {
  return input.type === "write" && input.separate === true ? input.operations.length : 1;
}

/**
 * Whether the few requests that are here should wait a moment for more. That is so if the last turn had many: its clients have just been answered, and their
 * next requests are about to arrive. Otherwise, of fifty clients one would always be written alone, and every second batch would have a single row.
 */
export function shouldWaitForMore({ requests }: Turn, answered: number): boolean {
  return requests > 0 && 4 * requests <= answered;
}

/**
 * Whether a repair may put its next slice into the same batch although the disk is free. Nobody waits for the single slices, and some storages write one
 * large batch faster than several small ones.
 */
export function mayTakeNextSlice({ inputs, outputs }: Turn, storage: Storage, rowsBefore: number, rows: number): boolean {
  if (rows === rowsBefore || !inputs.every(({ input }) => isOfRepair(input))) return false;
  return outputs.every(([{ type }]) => type === "arrived" || type === "changed" || type === "event") && rows < (storage.rowsWished ?? 0);
}

function isOfRepair(input: Input): boolean {
  return input.type === "continue" || (input.type === "message" && input.message.kind === "repair-answer");
}

/** Whether this input takes the replica milliseconds. Then clients are served before the next one. */
export function isLong(input: Input): boolean {
  if (input.type === "continue" || input.type === "tick" || input.type === "scrub-slice") return true;
  return input.type === "message" && rowOf(input.message.kind).isLong === true;
}

/** Whether handing so many rows to the storage takes milliseconds. */
export function isLongBatch(rows: number): boolean {
  return rows >= LONG_BATCH_ROWS;
}

/** They take about two milliseconds. For less it is not worth to look for new requests first. */
const LONG_BATCH_ROWS = 1_024;

/** The next batch is due after this share of the time that the last one took. */
const GATHER_SHARE = 0.5;

/** And not earlier than this. A storage in memory takes no time, but each batch costs some work. */
const GATHER_MS_MIN = 0.5;

/** Measures how long batches take, and says when the next one is due. */
export class Pace {
  readonly #clock: Clock;
  #handedMs = 0;
  #tookMs = 0;
  #gatheringMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The first input of a turn has come. */
  beginGathering(): void {
    this.#gatheringMs = this.#clock.now().monotonicMs;
  }

  handedOver(): void {
    this.#handedMs = this.#clock.now().monotonicMs;
  }

  /** Returns how long that took. */
  becameDurable(nowMs: number): number {
    return (this.#tookMs = nowMs - this.#handedMs);
  }

  get isBatchDue(): boolean {
    return this.#clock.now().monotonicMs - this.#gatheringMs >= Math.max(this.#tookMs * GATHER_SHARE, GATHER_MS_MIN);
  }
}

/** Fewer have little to gain from one another. */
const WRITERS_MIN = 8;

/** Some may have left, or do something else first. */
const ALL_SHARE = 0.9;
const HALF_SHARE = 0.45;

/** All are waited for so many times as long as the last batch took: whoever is here already waits too. */
const WAIT_SHARE = 1.5;
const WAIT_MS_MAX = 5;

/** Half are waited for as long as somebody comes within so many milliseconds, for to read what hundreds send takes its time; and no longer than this. */
const GAP_MS = 5;
const HALF_MS_MAX = 25;

/** After it was in vain, so many batches go without it at the most. */
const BATCHES_WITHOUT_MAX = 128;

/**
 * Brings clients together that write all the time, each as soon as it was answered.
 *
 * A batch that goes as soon as the disk is free holds the one or two that were quickest, and all others wait for two batches. So the next one waits for those who
 * are answered now: for all of them, if they are back before the disk could have written another batch; else for half, so that two groups of the same size
 * take turns, and disk and processor are both at work. Whether they come back at all is found out by trying, and when they do not, more and more seldom.
 */
export class Returning {
  /** Writers that are here or are answered now; 0 when nobody is waited for. */
  #writers = 0;
  #allUntilMs = 0;
  #halfUntilMs = 0;
  #beganMs = 0;
  #here = 0;
  readonly #all = new Trial();
  readonly #half = new Trial();

  /** Answers to a batch that took so long are about to go out; `here`: writers that wait already. */
  begin(answered: number, here: number, tookMs: number, nowMs: number): void {
    this.#writers = 0;
    if (answered + here < WRITERS_MIN) return;
    const writers = answered + here;
    const [triesAll, triesHalf] = [this.#all.isDue(), here < HALF_SHARE * writers && this.#half.isDue()];
    if (!triesAll && !triesHalf) return;
    [this.#writers, this.#here, this.#beganMs] = [writers, here, nowMs];
    this.#allUntilMs = triesAll ? nowMs + Math.min(WAIT_SHARE * tookMs, WAIT_MS_MAX) : 0;
    this.#halfUntilMs = triesHalf ? nowMs + GAP_MS : 0;
  }

  /** How long the next batch is to wait yet, now that so many writers are here. */
  leftMs(here: number, nowMs: number): number {
    if (here > this.#here && this.#halfUntilMs > 0) this.#halfUntilMs = Math.min(nowMs + GAP_MS, this.#beganMs + HALF_MS_MAX);
    this.#here = here;
    const [areAll, areHalf] = [here >= ALL_SHARE * this.#writers, here >= HALF_SHARE * this.#writers];
    const untilMs = areAll ? 0 : areHalf ? this.#allUntilMs : Math.max(this.#allUntilMs, this.#halfUntilMs);
    if (nowMs < untilMs) return untilMs - nowMs;
    this.#writers = 0;
    if (this.#allUntilMs > 0) this.#all.ended(areAll);
    if (this.#halfUntilMs > 0) this.#half.ended(areHalf);
    return 0;
  }

  get isOn(): boolean {
    return this.#writers > 0;
  }
}

/** Something that may be in vain: each time that it was, it rests twice as long. */
class Trial {
  #left = 0;
  #pause = 1;

  isDue(): boolean {
    if (this.#left === 0) return true;
    this.#left--;
    return false;
  }

  ended(wasWorthIt: boolean): void {
    this.#pause = wasWorthIt ? 1 : Math.min(BATCHES_WITHOUT_MAX, 2 * this.#pause);
    this.#left = wasWorthIt ? 0 : this.#pause;
  }
}
