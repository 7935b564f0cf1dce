/**
 * An incremental parser for Redis commands, in RESP (`*2\r\n$3\r\nGET\r\n$5\r\nhello\r\n`) or as inline text. Packets may be split
 * anywhere.
 *
 * Parsing takes linear time: the parser keeps its state within a partial command, and joins a long argument only when its last byte has
 * arrived. Arguments are views of the packets and must not be modified.
 */
import { CommandError, ELEMENT_BYTES } from "../commands/reply.ts";
import { splitWords } from "../commands/split-words.ts";

export interface ReaderLimits {
  /** Arguments of one command, its name included. */
  readonly argumentsMax: number;
  /** Bytes of one command. */
  readonly bytesMax: number;
}

/** Limits for a length prefix and for an inline command. */
const LENGTH_CHARS_MAX = 20;
const LINE_BYTES_MAX = 64 * 1024;

const CR = 0x0d;
const LF = 0x0a;
const STAR = 0x2a;
const DOLLAR = 0x24;

/** Queued packets are joined in pieces of this size, so that a long pipeline is never in memory twice. */
const JOINED_BYTES = 64 * 1024;

/** The memory that a queued packet takes besides its bytes. */
const PACKET_BYTES = 256;

const EMPTY = Buffer.alloc(0);

export class CommandReader {
  /** May change between commands: the limits rise after authentication. */
  limits: ReaderLimits;
  #buffer: Buffer = EMPTY;
  #at = 0;
  /** Packets that arrived after `#buffer`, held until there are enough bytes to continue. */
  #queued: Buffer[] = [];
  #queuedBytes = 0;
  #neededBytes = 0;
  #receivedBytes = 0;
  /** The command being parsed. */
  #command: Buffer[] = [];
  #argumentsLeft = 0;
  /** The length of the argument being parsed; -1 until it has been read. */
  #length = -1;
  #bytes = 0;

  constructor(limits: ReaderLimits) {
    this.limits = limits;
  }

  /** Part of a command has been received. */
  get hasPartialCommand(): boolean {
    return this.#argumentsLeft > 0 || this.#at < this.#buffer.length || this.#queuedBytes > 0;
  }

  /** The input that has not been returned as a command yet. */
  get heldBytes(): number {
    const parsed = this.#argumentsLeft === 0 ? 0 : this.#bytes - Math.max(0, this.#length) + ELEMENT_BYTES * this.#command.length;
    return parsed + this.#buffer.length - this.#at + this.#queuedBytes + PACKET_BYTES * this.#queued.length;
  }

  /** The number of bytes that have been parsed. */
  get position(): number {
    return this.#receivedBytes - (this.#buffer.length - this.#at) - this.#queuedBytes;
  }

  push(packet: Buffer): void {
    this.#receivedBytes += packet.length;
    if (this.#queuedBytes === 0 && this.#at === this.#buffer.length) {
      this.#buffer = packet;
      this.#at = 0;
      return;
    }
    this.#queued.push(packet);
    this.#queuedBytes += packet.length;
  }

  /**
   * Returns the next command, name first, or undefined if it is incomplete. Throws CommandError on a protocol error, which is not
   * recoverable.
   */
  next(): readonly Buffer[] | undefined {
    for (;;) {
      const command = this.#read();
      if (command !== undefined || !this.#join()) return command;
    }
  }

  /** Appends queued packets to the buffer, if they hold enough bytes. */
  #join(): boolean {
    const rest = this.#buffer.length - this.#at;
    if (this.#queuedBytes === 0 || rest + this.#queuedBytes < this.#neededBytes) return false;
    const wanted = Math.min(this.#queuedBytes, Math.max(JOINED_BYTES, this.#neededBytes - rest));
    let count = 0;
    let bytes = 0;
    while (bytes < wanted) bytes += this.#queued[count++]!.length;
    this.#buffer = Buffer.concat([this.#buffer.subarray(this.#at), ...this.#queued.splice(0, count)]);
    this.#at = 0;
    this.#queuedBytes -= bytes;
    return true;
  }

  #read(): readonly Buffer[] | undefined {
    while (this.#argumentsLeft === 0) {
      if (this.#at === this.#buffer.length) return this.#need(1);
      if (this.#buffer[this.#at] !== STAR) {
        const inline = this.#readInline();
        if (inline === undefined || inline.length > 0) return inline;
        continue;
      }
      const count = this.#readLength();
      if (count === undefined) return undefined;
      if (count > this.limits.argumentsMax)
        throw tooLarge(`invalid multibulk length: a command is limited to ${this.limits.argumentsMax} arguments`);
      this.#argumentsLeft = Math.max(0, count);
      this.#bytes = 0;
    }
    while (this.#argumentsLeft > 0) {
      if (!this.#readArgument()) return undefined;
      this.#argumentsLeft--;
    }
    // An idle connection must not keep its last command in memory.
    const command = this.#command;
    this.#command = [];
    if (this.#at === this.#buffer.length) {
      this.#buffer = EMPTY;
      this.#at = 0;
    }
    return command;
  }

  #readArgument(): boolean {
    if (this.#length < 0) {
      if (this.#at === this.#buffer.length) return this.#need(1) !== undefined;
      if (this.#buffer[this.#at] !== DOLLAR) {
        throw new CommandError(`ERR Protocol error: expected '$', got '${String.fromCharCode(this.#buffer[this.#at]!)}'`);
      }
      const length = this.#readLength();
      if (length === undefined) return false;
      if (length < 0) throw new CommandError("ERR Protocol error: invalid bulk length");
      this.#bytes += length;
      if (this.#bytes > this.limits.bytesMax) throw tooLarge(`invalid bulk length: a command is limited to ${this.limits.bytesMax} bytes`);
      this.#length = length;
    }
    const end = this.#at + this.#length;
    if (end + 2 > this.#buffer.length) return this.#need(this.#length + 2) !== undefined;
    if (this.#buffer[end] !== CR || this.#buffer[end + 1] !== LF)
      throw new CommandError("ERR Protocol error: an argument is longer than its declared length");
    this.#command.push(this.#buffer.subarray(this.#at, end));
    this.#at = end + 2;
    this.#length = -1;
    return true;
  }

  /** Reads the number after the type byte at the current position, and its CRLF. */
  #readLength(): number | undefined {
    const buffer = this.#buffer;
    let at = this.#at + 1;
    const isNegative = buffer[at] === 0x2d;
    if (isNegative) at++;
    const first = at;
    let number = 0;
    for (; at < buffer.length; at++) {
      const digit = buffer[at]! - 0x30;
      if (digit < 0 || digit > 9) break;
      number = number * 10 + digit;
    }
    const isWrong = at - first > LENGTH_CHARS_MAX || (at < buffer.length && (at === first || buffer[at] !== CR));
    if (isWrong || (at + 1 < buffer.length && buffer[at + 1] !== LF)) throw new CommandError("ERR Protocol error: invalid length");
    if (at + 2 > buffer.length) return this.#need(buffer.length - this.#at + 1);
    this.#at = at + 2;
    return isNegative ? -number : number;
  }

  /** Reads an inline command. An empty line has no words. */
  #readInline(): Buffer[] | undefined {
    const end = this.#buffer.indexOf(LF, this.#at);
    const length = (end < 0 ? this.#buffer.length : end) - this.#at;
    if (length > Math.min(LINE_BYTES_MAX, this.limits.bytesMax)) throw new CommandError("ERR Protocol error: too big inline request");
    if (end < 0) return this.#need(length + 1);
    const line = this.#buffer.subarray(this.#at, end);
    this.#at = end + 1;
    const words = splitWords(line.toString("latin1"));
    if (words === undefined) throw new CommandError("ERR Protocol error: unbalanced quotes in request");
    return words;
  }

  #need(bytes: number): undefined {
    this.#neededBytes = bytes;
    return undefined;
  }
}

function tooLarge(problem: string): CommandError {
  return new CommandError(`ERR Protocol error: ${problem}`, "write-size");
}
