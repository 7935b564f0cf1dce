/** A write batch: the inputs that share one storage write (group commit), and the limits on its size. */
import type { EntryKey } from "../../core/data/layout.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import type { Output } from "../../core/interface/output.ts";
import { rowOf, type Message } from "../../core/wire/message.ts";
import type { Input } from "../replica/replica.ts";

/** Answers a peer's message; undefined means that there is no answer. Only the first call counts. */
export type Reply = (message: Message | undefined) => void;

export interface Queued {
  readonly input: Input;
  readonly reply?: Reply | undefined;
  /** The write has already waited once for free disk space. */
  readonly hasWaited?: boolean;
  /** See `LocalWriteOptions`. */
  readonly precondition?: (() => boolean) | undefined;
  /** For a slice of background work. */
  readonly onDone?: (tookMs: number) => void;
}

/** An output that may take effect only after its batch is durable. */
export type DurableOutput = Exclude<Output, { readonly type: "continue" | "again" }>;

export const BATCH_INPUTS_MAX = 1_024;

const BATCH_OPERATIONS_MAX = 8_192;

/** Encoding this many rows blocks the event loop for about 8 ms. A large value counts as several rows, which limits a batch to about 64 MB. */
const BATCH_ROWS_MAX = 8_192;

export class WriteBatch {
  readonly inputs: Queued[] = [];
  readonly outputs: [DurableOutput, Reply | undefined][] = [];
  #operations = 0;
  #changedKeys: Set<EntryKey> | undefined;

  get isEmpty(): boolean {
    return this.inputs.length === 0;
  }

  /** Only for a closed batch. A member counts as its key. */
  get changedKeys(): ReadonlySet<EntryKey> {
    return (this.#changedKeys ??= new Set(this.outputs.flatMap(([output]) => keysChangedBy(output)).map(ownerOf)));
  }

  changesUnder(prefix: EntryKey): boolean {
    return this.outputs.some(([output]) => keysChangedBy(output).some((key) => ownerOf(key).startsWith(prefix)));
  }

  add(queued: Queued): void {
    this.inputs.push(queued);
    if (queued.input.type === "write") this.#operations += queued.input.operations.length;
  }

  /** `pendingRows`: the number of rows that the batch has changed so far. */
  isFull(pendingRows: number): boolean {
    return this.inputs.length >= BATCH_INPUTS_MAX || this.#operations >= BATCH_OPERATIONS_MAX || pendingRows >= BATCH_ROWS_MAX;
  }
}

function keysChangedBy(output: DurableOutput): readonly EntryKey[] {
  if (output.type === "arrived") return output.keys;
  return output.type === "changed" ? output.changes.map(({ key }) => key) : [];
}

/** Whether the replica may need milliseconds for this input. The driver yields to the event loop after each such input. */
export function isSlow(input: Input): boolean {
  if (input.type === "continue" || input.type === "tick" || input.type === "scrub-slice" || input.type === "shift") return true;
  if (input.type !== "message") return false;
  const { message } = input;
  const kind = "parts" in message ? message.parts[0]?.message?.kind : message.kind;
  return kind !== undefined && rowOf(kind).isLong === true;
}

/** Whether somebody waits for this input, so that background work should give way. */
export function isRequest(input: Input): boolean {
  if (input.type !== "message") return input.type === "write" || input.type === "read";
  return input.message.kind !== "ping" && input.message.kind !== "pong" && !isHeartbeat(input.message);
}

/** The inputs by which a cluster with a primary tells a slow node from a dead one. They are cheap, and do not queue behind writes. */
export function isUrgent(input: Input): boolean {
  return input.type === "wake" || (input.type === "message" && isHeartbeat(input.message));
}

/** Whether the output sends a heartbeat, or sets the timer for the next. */
export function isAboutHeartbeats(output: DurableOutput): boolean {
  return output.type === "wake" || ((output.type === "send" || output.type === "reply") && isHeartbeat(output.message));
}

function isHeartbeat({ kind }: Message): boolean {
  return kind === "heartbeat" || kind === "heartbeat-ack";
}
