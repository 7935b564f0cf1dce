/**
 * The shared memory through which the main thread and a Lua worker talk. They take turns: one writes a message and passes the turn, and
 * the other reads it. A message port would also wake the event loop for each message.
 */
import { MESSAGE_BYTES_MAX, type Value } from "./messages.ts";

export const MAIN = 0;
export const WORKER = 1;

type Side = typeof MAIN | typeof WORKER;

const NULL = 0;
const NUMBER = 1;
const STRING = 2;
const ARRAY = 3;
const STATUS = 4;
const ERROR = 5;

const HEAD_BYTES = 8;

/** Holds a script's rewritten source, or its error message. Pages that are never used take no memory. */
export const MAILBOX_BYTES = 4 * MESSAGE_BYTES_MAX;

export class Mailbox {
  readonly memory: SharedArrayBuffer;
  readonly #turn: Int32Array;
  readonly #bytes: Buffer;
  #at = 0;

  constructor(memory = new SharedArrayBuffer(HEAD_BYTES + MAILBOX_BYTES)) {
    this.memory = memory;
    this.#turn = new Int32Array(memory, 0, 1);
    this.#bytes = Buffer.from(memory, HEAD_BYTES);
  }

  get turn(): Side {
    return Atomics.load(this.#turn, 0) as Side;
  }

  /** `sizeOf` the message must be at most MAILBOX_BYTES. */
  send(to: Side, message: Value): void {
    this.#at = 0;
    this.#write(message);
    Atomics.store(this.#turn, 0, to);
    Atomics.notify(this.#turn, 0);
  }

  /** Blocks while the other side has the turn. It may return early, because a notification for the previous message can arrive late. */
  wait(other: Side, ms: number): void {
    Atomics.wait(this.#turn, 0, other, ms);
  }

  /** Like `wait`, without blocking. The promise does not keep the process alive. */
  async waitAsync(other: Side): Promise<void> {
    await Atomics.waitAsync(this.#turn, 0, other).value;
  }

  /** Ends the waits of a side whose partner is gone. */
  wake(): void {
    Atomics.notify(this.#turn, 0);
  }

  receive(): Value {
    this.#at = 0;
    return this.#read();
  }

  #write(value: Value): void {
    if (typeof value === "string") return this.#writeText(STRING, value);
    if (value === null) return this.#writeHead(NULL, 0);
    if (typeof value === "number") {
      this.#writeHead(NUMBER, 8);
      this.#at = this.#bytes.writeDoubleLE(value, this.#at);
    } else if (isList(value)) {
      this.#writeHead(ARRAY, value.length);
      for (const element of value) this.#write(element);
    } else if ("ok" in value) this.#writeText(STATUS, value.ok);
    else this.#writeText(ERROR, value.err);
  }

  #writeText(tag: number, text: string): void {
    this.#writeHead(tag, text.length);
    this.#at += this.#bytes.write(text, this.#at, "latin1");
  }

  #writeHead(tag: number, length: number): void {
    this.#bytes[this.#at] = tag;
    this.#at = this.#bytes.writeUInt32LE(length, this.#at + 1);
  }

  #read(): Value {
    const tag = this.#bytes[this.#at];
    const length = this.#bytes.readUInt32LE(this.#at + 1);
    const start = (this.#at += 5);
    if (tag === ARRAY) {
      const elements: Value[] = [];
      while (elements.length < length) elements.push(this.#read());
      return elements;
    }
    this.#at += length;
    if (tag === NULL) return null;
    if (tag === NUMBER) return this.#bytes.readDoubleLE(start);
    const text = this.#bytes.toString("latin1", start, this.#at);
    return tag === STRING ? text : tag === STATUS ? { ok: text } : { err: text };
  }
}

function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}
