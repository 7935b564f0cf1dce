/** Writes one reader's messages to its socket, a chunk at a time, and drops the readers that fall too far behind. */
import { batchOf, BatchQueue, OwnBytes, unreadMessageBytes, type Batch, type Message } from "./batches.ts";
import { FAN_OUT } from "./limits.ts";
import { writers } from "./writers.ts";

export interface Sink<M> {
  /** The message as this reader gets it. */
  partsOf(message: M): readonly Uint8Array[];
  /** Must call `resume` of the inbox when the socket has taken the chunk. */
  write(chunk: Uint8Array): void;
  /** Called before messages arrive, so that earlier output can go first. */
  flush?(): void;
  /** The waiting messages were dropped. The reader must leave its topics. */
  onOverflow(reason: string): void;
}

/** A publisher waits while the node has more than this for a reader who could take it. */
const BACKLOG_BYTES_MAX = 256 * 1024;

const openInboxes = new Set<Inbox<Message>>();

/** What one reader has not been sent yet. */
export class Inbox<M extends Message = Message> {
  readonly #sink: Sink<M>;
  readonly #bytesMax: number;
  readonly #batches = new BatchQueue<M>();
  /** The end of a message that did not fit into the last chunk. */
  #rest: Uint8Array[] = [];
  /** `idle` waits for a message, `queued` for its turn to write, and `writing` for the socket to take a chunk of `#inFlightBytes`. */
  #state: "idle" | "queued" | "writing" = "writing";
  #inFlightBytes = 0;

  /** It writes nothing before the first `resume`. With more than `bytesMax` unread, a busy socket overflows at the next message. */
  constructor(sink: Sink<M>, bytesMax: number) {
    this.#sink = sink;
    this.#bytesMax = bytesMax;
    openInboxes.add(this);
  }

  get bytes(): number {
    return this.#batches.totals.bytes;
  }

  get isEmpty(): boolean {
    return this.bytes === 0 && this.#rest.length === 0;
  }

  /** The inbox must have bytes. */
  get oldestGeneration(): number {
    return this.#batches.oldestGeneration;
  }

  /** Whether bytes from `append` are waiting. */
  get hasOwn(): boolean {
    return this.#batches.totals.ownBatches > 0;
  }

  /** The node is behind, and not the reader: the socket could take more, but the inbox waits for its turn. */
  get isBacklogged(): boolean {
    return this.#state === "queued" && this.bytes > BACKLOG_BYTES_MAX;
  }

  receive(batch: Batch<M>): void {
    this.#sink.flush?.();
    const isTooSlow = this.#state === "writing" && this.bytes > this.#bytesMax;
    if (isTooSlow) this.overflow(`it has more than ${this.#bytesMax} bytes of unread messages`);
    else this.#add(batch);
  }

  /** Adds messages that were sent before the reader came. */
  replay(messages: readonly M[]): void {
    if (messages.length > 0) this.#add(batchOf(messages));
  }

  /** Adds bytes for this reader alone, which are written as they are. */
  append(bytes: Uint8Array): void {
    if (bytes.length > 0) this.#add(batchOf<M>([new OwnBytes(bytes)]));
  }

  resume(): void {
    if (this.#state !== "writing") return;
    writers.onTaken(this.#inFlightBytes);
    this.#state = "idle";
    if (!this.isEmpty) this.#queueForTurn();
  }

  /** Returns the next bytes instead of writing them. A chunk ends with a whole message, unless that makes it over twice `bytesMax`. */
  take(bytesMax = Infinity): Uint8Array {
    const parts = this.#rest;
    let bytes = parts.reduce((sum, { length }) => sum + length, 0);
    while (bytes < bytesMax) {
      const message = this.#batches.nextMessage();
      if (message === undefined) break;
      for (const part of message instanceof OwnBytes ? [message.bytes] : this.#sink.partsOf(message)) {
        parts.push(part);
        bytes += part.length;
      }
    }
    const chunkBytes = bytes > 2 * bytesMax ? bytesMax : bytes;
    const chunk = writers.join(parts, chunkBytes);
    this.#rest = lastBytesOf(parts, bytes - chunkBytes);
    if (this.#rest.length === 0) this.#batches.releaseIfRead();
    return chunk;
  }

  /** The rest of a partly written message stays. Otherwise the reader would take the text that tells it why for part of that message. */
  overflow(reason: string): void {
    this.#batches.clear();
    this.#sink.onOverflow(reason);
  }

  close(): void {
    this.#batches.clear();
    this.#rest = [];
    this.resume();
    openInboxes.delete(this);
  }

  #add(batch: Batch<M>): void {
    this.#batches.add(batch);
    if (this.#state === "idle") this.#queueForTurn();
  }

  #queueForTurn(): void {
    this.#state = "queued";
    writers.turns.add(() => this.#write());
  }

  #write(): void {
    this.#state = "idle";
    if (this.isEmpty) return;
    const chunk = this.take(writers.chunkBytes);
    this.#state = "writing";
    this.#inFlightBytes = chunk.length;
    writers.onWritten(chunk.length);
    this.#sink.write(chunk);
    dropSlowestReaders();
  }
}

/** The last `bytes` of the parts, without a copy. */
function lastBytesOf(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  const last: Uint8Array[] = [];
  for (let at = parts.length - 1, missing = bytes; missing > 0; at--) {
    last.unshift(parts[at]!.subarray(-missing));
    missing -= parts[at]!.length;
  }
  return last;
}

/**
 * Drops readers while all inboxes together take too much memory. The reader whose messages have waited longest goes first.
 *
 * Size would be the wrong measure: a fast reader has just got a burst of 40 MB, while a stalled one has held 20 MB for a minute. A reader
 * with under a quarter of an equal share goes last, because dropping it frees little.
 */
export function dropSlowestReaders(): void {
  const { heldBytesMax } = FAN_OUT;
  if (unreadMessageBytes() <= heldBytesMax) return;
  const holdsLittle = ({ bytes }: Inbox<Message>): number => Number(bytes < heldBytesMax / openInboxes.size / 4);
  const waiting = [...openInboxes].filter(({ bytes }) => bytes > 0);
  waiting.sort((a, b) => holdsLittle(a) - holdsLittle(b) || a.oldestGeneration - b.oldestGeneration || b.bytes - a.bytes);
  for (const inbox of waiting) {
    // Free a little more than needed, so that the next message does not cause another sort.
    if (unreadMessageBytes() <= 0.95 * heldBytesMax) return;
    inbox.overflow(`all subscribers and watchers have more than ${heldBytesMax} bytes of unread messages, and it has ${inbox.bytes}`);
  }
}
