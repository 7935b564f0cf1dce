/**
 * Sends messages to many readers: pub/sub messages to subscribers, and events to watchers.
 *
 * Sending a message only appends it to its topic's batch, whatever the number of readers. Once in each iteration of the event loop, all
 * readers of the topic get that batch into their inboxes, where they share it. The inboxes are written in turns, and each writes its next
 * chunk only when its socket has taken the last one.
 */
import { getHeapStatistics } from "node:v8";
import { TurnQueue } from "./turns.ts";

export interface Message {
  /** Orders the messages of a reader's topics. */
  readonly number: number;
  readonly bytes: Uint8Array;
  /** Another form of it that a sink has made, for the next sink that needs it. */
  variant?: readonly Uint8Array[];
  /** How many batches hold it. Only this file sets it. */
  batches?: number;
}

/** A channel, a pattern or a prefix, as its readers. Call `distribute` before you change them. */
export type Topic<M extends Message = Message> = ReadonlySet<{ readonly inbox: Inbox<M> }>;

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

interface Batch<M extends Message> {
  readonly messages: readonly (M | Own)[];
  /** Batches of one generation were collected at the same time, so their messages may alternate. */
  readonly generation: number;
  readonly bytes: number;
  inboxes: number;
}

/** Bytes for one reader, such as a reply. */
class Own implements Message {
  readonly number = 0;
  readonly bytes: Uint8Array;
  batches = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** Only tests change these. */
export const FAN_OUT = {
  /** For all inboxes together. Small messages are mostly objects on the heap, which is small in a small container. */
  heldBytesMax: Math.min(128 * 1024 * 1024, Math.floor(getHeapStatistics().heap_size_limit / 4)),
  /** A reader of several topics sorts a generation, so that must be short. */
  batchMessagesMax: 512,
  /** The inboxes that wait for their turn divide this, so that a round is short. None gets more than an eighth. */
  roundBytes: 16 * 1024 * 1024,
  chunkBytesMin: 16 * 1024,
};

/** The memory of a message or a batch besides its bytes, and of a reference to one in a growing array. */
const OBJECT_BYTES = 320;
const REFERENCE_BYTES = 12;

/** While sockets have not taken this much, all chunks have the smallest size. */
const WRITING_BYTES_MAX = 32 * 1024 * 1024;

/** A publisher waits while the node owes this much to a reader who could take it. */
const OWED_BYTES_MAX = 256 * 1024;

/** Like the event loop, these belong to the process. */
const writers = new TurnQueue({ startsPromises: true });
const inboxes = new Set<Inbox<Message>>();
const backlogged = new WeakSet<Topic>();
let collected = new Map<Topic, Message[]>();
let lastJoined: { readonly parts: readonly Uint8Array[]; readonly chunk: Uint8Array } = { parts: [], chunk: new Uint8Array() };
let generations = 0;
let heldBytes = 0;
let writingBytes = 0;

/** The memory of all messages that wait in an inbox. */
export function unreadMessageBytes(): number {
  return heldBytes;
}

/** The message reaches those who read the topic now. Numbers must rise. */
export function send<M extends Message>(topic: Topic<M>, message: M): void {
  if (collected.size === 0) setImmediate(distribute);
  const messages = collected.get(topic);
  if (messages === undefined) collected.set(topic, [message]);
  else if (messages.push(message) >= FAN_OUT.batchMessagesMax) distribute();
}

/** Puts all that was sent into the inboxes. */
export function distribute(): void {
  if (collected.size === 0) return;
  const generation = ++generations;
  const due = collected;
  collected = new Map();
  for (const [topic, messages] of due) {
    const batch = batchOf(messages, generation);
    for (const { inbox } of topic) {
      inbox.receive(batch);
      if (inbox.isOwedMuch) backlogged.add(topic);
    }
  }
  dropSlowest();
}

/** Resolves when the node has caught up with the readers of these topics. It does not wait for a slow reader. */
export function caughtUp(topics: readonly Topic[]): Promise<void> | undefined {
  if (!topics.some(isBacklogged)) return undefined;
  return new Promise<void>((resolve) => writers.add(resolve)).then(() => caughtUp(topics));
}

function isBacklogged(topic: Topic): boolean {
  if (!backlogged.has(topic)) return false;
  for (const { inbox } of topic) if (inbox.isOwedMuch) return true;
  backlogged.delete(topic);
  return false;
}

/** What one reader has not been sent yet. */
export class Inbox<M extends Message = Message> {
  readonly #sink: Sink<M>;
  readonly #bytesMax: number;
  /** A queue of two stacks: `#older` is in reverse order. */
  #newer: Batch<M>[] = [];
  #older: Batch<M>[] = [];
  /** The generation that is being written, its messages, and how many of them were taken. */
  #begun: Batch<M>[] = [];
  #messages: readonly (M | Own)[] = [];
  #taken = 0;
  /** The end of a message that did not fit into the last chunk. */
  #rest: Uint8Array[] = [];
  #bytes = 0;
  #owns = 0;
  #chunkBytes = 0;
  #state: "idle" | "queued" | "writing" = "writing";

  /** It writes nothing before the first `resume`. With more than `bytesMax` unread, a busy socket overflows at the next message. */
  constructor(sink: Sink<M>, bytesMax: number) {
    this.#sink = sink;
    this.#bytesMax = bytesMax;
    inboxes.add(this);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0 && this.#rest.length === 0;
  }

  /** The generation that has waited longest. The inbox must have bytes. */
  get oldest(): number {
    return (this.#begun[0] ?? this.#older.at(-1) ?? this.#newer[0]!).generation;
  }

  /** Bytes from `append` wait. */
  get hasOwn(): boolean {
    return this.#owns > 0;
  }

  get isOwedMuch(): boolean {
    return this.#state === "queued" && this.#bytes > OWED_BYTES_MAX;
  }

  receive(batch: Batch<M>): void {
    this.#sink.flush?.();
    if (this.#state === "writing" && this.#bytes > this.#bytesMax)
      this.overflow(`it has more than ${this.#bytesMax} bytes of unread messages`);
    else this.#add(batch);
  }

  /** Adds messages that were sent before the reader came. */
  replay(messages: readonly M[]): void {
    if (messages.length > 0) this.#add(batchOf(messages, ++generations));
  }

  /** Adds bytes for this reader alone, which are written as they are. */
  append(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#owns++;
    this.#add(batchOf<M>([new Own(bytes)], ++generations));
  }

  resume(): void {
    if (this.#state !== "writing") return;
    writingBytes -= this.#chunkBytes;
    this.#chunkBytes = 0;
    this.#state = "idle";
    if (!this.isEmpty) this.#queue();
  }

  /** Returns the next bytes instead of writing them. */
  take(bytesMax = Infinity): Uint8Array {
    const parts = this.#rest;
    let bytes = parts.reduce((sum, { length }) => sum + length, 0);
    while (bytes < bytesMax && (this.#taken < this.#messages.length || this.#begin())) {
      const message = this.#messages[this.#taken++]!;
      for (const part of message instanceof Own ? [message.bytes] : this.#sink.partsOf(message)) {
        parts.push(part);
        bytes += part.length;
      }
    }
    // Only a large message is cut.
    const end = bytes > 2 * bytesMax ? bytesMax : bytes;
    const chunk = join(parts, end);
    this.#rest = [];
    for (let at = parts.length - 1; bytes > end; bytes -= parts[at--]!.length) this.#rest.unshift(parts[at]!.subarray(end - bytes));
    if (this.#rest.length === 0 && this.#taken === this.#messages.length) this.#finish();
    return chunk;
  }

  /** A message that is partly written stays, so that the reader can be told why. */
  overflow(reason: string): void {
    this.#clear();
    this.#sink.onOverflow(reason);
  }

  close(): void {
    this.#clear();
    this.#rest = [];
    this.resume();
    inboxes.delete(this);
  }

  #clear(): void {
    this.#finish();
    for (const batch of [...this.#older.splice(0), ...this.#newer.splice(0)]) this.#release(batch);
  }

  #release(batch: Batch<M>): void {
    if (batch.messages[0] instanceof Own) this.#owns--;
    this.#bytes -= batch.bytes;
    hold(batch, -1);
  }

  #add(batch: Batch<M>): void {
    this.#newer.push(batch);
    this.#bytes += batch.bytes;
    hold(batch, 1);
    if (this.#state === "idle") this.#queue();
  }

  #queue(): void {
    this.#state = "queued";
    writers.add(() => this.#write());
  }

  #write(): void {
    this.#state = "idle";
    if (this.isEmpty) return;
    const share = writingBytes > WRITING_BYTES_MAX ? 0 : Math.floor(FAN_OUT.roundBytes / Math.max(8, writers.size));
    const chunk = this.take(Math.max(FAN_OUT.chunkBytesMin, share));
    this.#state = "writing";
    this.#chunkBytes = chunk.length;
    writingBytes += chunk.length;
    this.#sink.write(chunk);
    dropSlowest();
  }

  /** Moves on to the next generation, if there is one. */
  #begin(): boolean {
    this.#finish();
    if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), this.#older];
    const first = this.#older.at(-1);
    if (first === undefined) return false;
    while (this.#older.at(-1)?.generation === first.generation) this.#begun.push(this.#older.pop()!);
    this.#messages = this.#begun.length === 1 ? first.messages : inOrder(this.#begun);
    if (this.#begun.length > 1) heldBytes += REFERENCE_BYTES * this.#messages.length;
    return true;
  }

  #finish(): void {
    if (this.#begun.length > 1) heldBytes -= REFERENCE_BYTES * this.#messages.length;
    while (this.#begun.length > 0) this.#release(this.#begun.pop()!);
    this.#messages = [];
    this.#taken = 0;
  }
}

/** The readers of a topic take their turns in a row, and so mostly share one copy. */
function join(parts: readonly Uint8Array[], bytes: number): Uint8Array {
  if (parts[0] !== undefined && parts[0].length >= bytes) return parts[0].subarray(0, bytes);
  const isSame = bytes === lastJoined.chunk.length && parts.every((part, at) => part === lastJoined.parts[at]);
  if (!isSame) lastJoined = { parts, chunk: Buffer.concat(parts, bytes) };
  return lastJoined.chunk;
}

function batchOf<M extends Message>(messages: Batch<M>["messages"], generation: number): Batch<M> {
  return { messages, generation, bytes: messages.reduce((sum, { bytes }) => sum + bytes.length, 0), inboxes: 0 };
}

function inOrder<M extends Message>(batches: readonly Batch<M>[]): (M | Own)[] {
  return batches.flatMap(({ messages }) => messages).sort((a, b) => a.number - b.number);
}

/** Counts an inbox that gets a batch, or lets it go. A batch or a message counts once, however many share it. */
function hold<M extends Message>(batch: Batch<M>, change: 1 | -1): void {
  const isFirstOrLast = (holders: number): boolean => holders === Math.max(0, change);
  heldBytes += change * REFERENCE_BYTES;
  if (!isFirstOrLast((batch.inboxes += change))) return;
  heldBytes += change * (OBJECT_BYTES + REFERENCE_BYTES * batch.messages.length);
  for (const message of batch.messages) {
    message.batches = (message.batches ?? 0) + change;
    if (isFirstOrLast(message.batches)) heldBytes += change * (OBJECT_BYTES + message.bytes.length);
  }
}

/**
 * Drops the readers that are furthest behind, unless they hold little. The largest inbox may be a fast reader's, right after a burst.
 * Frees a little more than it must, so that the next messages need no sorting again.
 */
function dropSlowest(): void {
  const { heldBytesMax } = FAN_OUT;
  if (heldBytes <= heldBytesMax) return;
  const holdsLittle = ({ bytes }: Inbox<Message>): number => Number(bytes < heldBytesMax / inboxes.size / 4);
  const waiting = [...inboxes].filter(({ bytes }) => bytes > 0);
  for (const inbox of waiting.sort((a, b) => holdsLittle(a) - holdsLittle(b) || a.oldest - b.oldest || b.bytes - a.bytes)) {
    if (heldBytes <= 0.95 * heldBytesMax) return;
    inbox.overflow(`all subscribers and watchers have more than ${heldBytesMax} bytes of unread messages, and it has ${inbox.bytes}`);
  }
}
