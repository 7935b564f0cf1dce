/** The batches of messages that wait for readers, and the memory that they take. */

export interface Message {
  /** Orders the messages of a reader's topics. */
  readonly number: number;
  readonly bytes: Uint8Array;
  /** Another form of it that a sink has made, for the next sink that needs it. */
  variant?: readonly Uint8Array[];
  /** How many waiting batches hold it. Only `MessageMemory` sets it. */
  batches?: number;
}

/** Bytes for one reader, such as a reply. They are alone in their batch. */
export class OwnBytes implements Message {
  readonly number = 0;
  readonly bytes: Uint8Array;
  batches = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** Messages of one topic, which all its readers share. It is never empty. */
export interface Batch<M extends Message> {
  readonly messages: readonly (M | OwnBytes)[];
  /**
   * Batches that were collected at the same time have the same generation. Channel a may have got messages 1 and 3, and channel b
   * message 2. A reader of both must merge the two batches, or it would get 1, 3, 2.
   */
  readonly generation: number;
  readonly bytes: number;
  /** How many queues hold it. Only `MessageMemory` changes it. */
  queues: number;
}

let lastGeneration = 0;

export function nextGeneration(): number {
  return ++lastGeneration;
}

export function batchOf<M extends Message>(messages: Batch<M>["messages"], generation = nextGeneration()): Batch<M> {
  return { messages, generation, bytes: messages.reduce((sum, { bytes }) => sum + bytes.length, 0), queues: 0 };
}

/** The memory of a message or a batch besides its bytes, and of a reference to one in a growing array. */
const OBJECT_BYTES = 320;
const REFERENCE_BYTES = 12;

/**
 * Estimates the memory of all queues. What they share counts once: a message of 1 MB that waits for 100 readers counts as 1 MB and
 * 100 references, until the last of them has read it. Each `change` is 1 to hold something, and -1 to release it.
 */
class MessageMemory {
  bytes = 0;

  countReferences(count: number, change: 1 | -1): void {
    this.bytes += change * REFERENCE_BYTES * count;
  }

  countBatch(batch: Batch<Message>, change: 1 | -1): void {
    this.countReferences(1, change);
    batch.queues += change;
    if (!isFirstOrLast(batch.queues, change)) return;
    this.bytes += change * (OBJECT_BYTES + REFERENCE_BYTES * batch.messages.length);
    for (const message of batch.messages) {
      message.batches = (message.batches ?? 0) + change;
      if (isFirstOrLast(message.batches, change)) this.bytes += change * (OBJECT_BYTES + message.bytes.length);
    }
  }
}

/** Whether the first holder has just come, or the last one has just gone. */
function isFirstOrLast(holders: number, change: 1 | -1): boolean {
  return holders === (change === 1 ? 1 : 0);
}

const memory = new MessageMemory();

/** The memory of all messages that wait in an inbox. */
export function unreadMessageBytes(): number {
  return memory.bytes;
}

/** The batches of one reader. It is read one generation at a time, and holds that generation until it is released as a whole. */
export class BatchQueue<M extends Message> {
  /** The generations that are not open yet, as a queue of two stacks: `#older` is in reverse order. */
  #newer: Batch<M>[] = [];
  #older: Batch<M>[] = [];
  /** The generation that is being read: its batches, their messages in order, and the index of the next one. */
  readonly #open = { batches: [] as Batch<M>[], messages: [] as Batch<M>["messages"], next: 0 };
  /** Totals of the open and the waiting batches. Only `#count` changes them. */
  readonly #totals = { bytes: 0, ownBatches: 0 };

  get totals(): { readonly bytes: number; readonly ownBatches: number } {
    return this.#totals;
  }

  /** The queue must not be empty. */
  get oldestGeneration(): number {
    return (this.#open.batches[0] ?? this.#older.at(-1) ?? this.#newer[0]!).generation;
  }

  add(batch: Batch<M>): void {
    this.#newer.push(batch);
    this.#count(batch, 1);
  }

  /** Undefined if all messages have been read. */
  nextMessage(): M | OwnBytes | undefined {
    const open = this.#open;
    if (open.next === open.messages.length) this.#openNextGeneration();
    return open.messages.length === 0 ? undefined : open.messages[open.next++];
  }

  /** Releases the open generation, if all its messages have been read. */
  releaseIfRead(): void {
    if (this.#open.next === this.#open.messages.length) this.#releaseOpen();
  }

  clear(): void {
    this.#releaseOpen();
    for (const batch of [...this.#older.splice(0), ...this.#newer.splice(0)]) this.#count(batch, -1);
  }

  #openNextGeneration(): void {
    this.#releaseOpen();
    if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), this.#older];
    const first = this.#older.at(-1);
    if (first === undefined) return;
    const open = this.#open;
    while (this.#older.at(-1)?.generation === first.generation) open.batches.push(this.#older.pop()!);
    open.messages = open.batches.length === 1 ? first.messages : mergeInOrder(open.batches);
    // A merged list is a new array, which only this reader has.
    if (open.batches.length > 1) memory.countReferences(open.messages.length, 1);
  }

  #releaseOpen(): void {
    const open = this.#open;
    if (open.batches.length > 1) memory.countReferences(open.messages.length, -1);
    while (open.batches.length > 0) this.#count(open.batches.pop()!, -1);
    open.messages = [];
    open.next = 0;
  }

  #count(batch: Batch<M>, change: 1 | -1): void {
    this.#totals.bytes += change * batch.bytes;
    if (batch.messages[0] instanceof OwnBytes) this.#totals.ownBatches += change;
    memory.countBatch(batch, change);
  }
}

function mergeInOrder<M extends Message>(batches: readonly Batch<M>[]): (M | OwnBytes)[] {
  return batches.flatMap(({ messages }) => messages).sort((a, b) => a.number - b.number);
}
