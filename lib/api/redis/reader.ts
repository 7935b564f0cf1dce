/**
 * Commands out of the bytes of a connection, however they are cut into packets: `*2\r\n$3\r\nGET\r\n$5\r\nhello\r\n`, or a line that somebody types.
 *
 * Each byte is looked at once: of a command that has come in part, what was read is kept, and a long argument is put together when its last byte
 * is there. Arguments are views of the packets and are not to be changed.
 */
import { Refused } from "../commands/reply.ts";

export interface ReaderLimits {
  /** Arguments of one command, its name included. */
  readonly argumentsMax: number;
  /** Bytes of one command. */
  readonly bytesMax: number;
}

/** A length is a few digits; a line that is typed may be longer. */
const LENGTH_CHARS_MAX = 20;
const LINE_BYTES_MAX = 64 * 1024;

const [CR, LF, STAR, DOLLAR] = [0x0d, 0x0a, 0x2a, 0x24];

const NOTHING = Buffer.alloc(0);

export class CommandReader {
  /** May change between two commands: a client that has shown its token may send more. */
  limits: ReaderLimits;
  #buffer: Buffer = NOTHING;
  #at = 0;
  /** What has come behind the buffer, until there is enough to go on. */
  #later: Buffer[] = [];
  #laterBytes = 0;
  #neededBytes = 0;
  /** The command under way. */
  #command: Buffer[] = [];
  #argumentsLeft = 0;
  /** Of the argument under way; -1 before its length was read. */
  #length = -1;
  #bytes = 0;

  constructor(limits: ReaderLimits) {
    this.limits = limits;
  }

  /** A command has begun and is not there as a whole. */
  get isInside(): boolean {
    return this.#argumentsLeft > 0 || this.#at < this.#buffer.length || this.#laterBytes > 0;
  }

  push(packet: Buffer): void {
    if (this.#laterBytes === 0 && this.#at === this.#buffer.length) {
      this.#buffer = packet;
      this.#at = 0;
      return;
    }
    this.#later.push(packet);
    this.#laterBytes += packet.length;
  }

  /** The next command, its name first; undefined until more has come. Throws Refused when the rest cannot be understood either. */
  next(): readonly Buffer[] | undefined {
    for (;;) {
      const command = this.#read();
      if (command !== undefined || !this.#join()) return command;
    }
  }

  /** Takes up what has come since, if that is enough. */
  #join(): boolean {
    const rest = this.#buffer.length - this.#at;
    if (this.#laterBytes === 0 || rest + this.#laterBytes < this.#neededBytes) return false;
    this.#buffer = Buffer.concat([this.#buffer.subarray(this.#at), ...this.#later]);
    this.#at = 0;
    this.#later = [];
    this.#laterBytes = 0;
    return true;
  }

  #read(): readonly Buffer[] | undefined {
    while (this.#argumentsLeft === 0) {
      if (this.#at === this.#buffer.length) return this.#need(1);
      if (this.#buffer[this.#at] !== STAR) {
        const typed = this.#readTyped();
        if (typed === undefined || typed.length > 0) return typed;
        continue;
      }
      const count = this.#readLength();
      if (count === undefined) return undefined;
      if (count > this.limits.argumentsMax)
        throw tooLarge(`invalid multibulk length: a command has ${this.limits.argumentsMax} arguments at most`);
      this.#argumentsLeft = Math.max(0, count);
      this.#command = [];
      this.#bytes = 0;
    }
    while (this.#argumentsLeft > 0) {
      if (!this.#readArgument()) return undefined;
      this.#argumentsLeft--;
    }
    return this.#command;
  }

  #readArgument(): boolean {
    if (this.#length < 0) {
      if (this.#at === this.#buffer.length) return this.#need(1) !== undefined;
      if (this.#buffer[this.#at] !== DOLLAR) {
        throw new Refused(`ERR Protocol error: expected '$', got '${String.fromCharCode(this.#buffer[this.#at]!)}'`);
      }
      const length = this.#readLength();
      if (length === undefined) return false;
      if (length < 0) throw new Refused("ERR Protocol error: invalid bulk length");
      this.#bytes += length;
      if (this.#bytes > this.limits.bytesMax) throw tooLarge(`invalid bulk length: a command has ${this.limits.bytesMax} bytes at most`);
      this.#length = length;
    }
    const end = this.#at + this.#length;
    if (end + 2 > this.#buffer.length) return this.#need(this.#length + 2) !== undefined;
    if (this.#buffer[end] !== CR || this.#buffer[end + 1] !== LF)
      throw new Refused("ERR Protocol error: an argument is longer than it says");
    this.#command.push(this.#buffer.subarray(this.#at, end));
    this.#at = end + 2;
    this.#length = -1;
    return true;
  }

  /** The number behind the sign at which the buffer stands, with its line end. */
  #readLength(): number | undefined {
    const buffer = this.#buffer;
    let here = this.#at + 1;
    const isNegative = buffer[here] === 0x2d;
    if (isNegative) here++;
    const first = here;
    let number = 0;
    for (; here < buffer.length; here++) {
      const digit = buffer[here]! - 0x30;
      if (digit < 0 || digit > 9) break;
      number = number * 10 + digit;
    }
    const isWrong = here - first > LENGTH_CHARS_MAX || (here < buffer.length && (here === first || buffer[here] !== CR));
    if (isWrong || (here + 1 < buffer.length && buffer[here + 1] !== LF)) throw new Refused("ERR Protocol error: invalid length");
    if (here + 2 > buffer.length) return this.#need(buffer.length - this.#at + 1);
    this.#at = here + 2;
    return isNegative ? -number : number;
  }

  /** A line of words; none for an empty line. */
  #readTyped(): Buffer[] | undefined {
    const end = this.#buffer.indexOf(LF, this.#at);
    const length = (end < 0 ? this.#buffer.length : end) - this.#at;
    if (length > Math.min(LINE_BYTES_MAX, this.limits.bytesMax)) throw new Refused("ERR Protocol error: too big inline request");
    if (end < 0) return this.#need(length + 1);
    const line = this.#buffer.subarray(this.#at, end);
    this.#at = end + 1;
    const words = splitWords(line.toString("latin1"));
    if (words === undefined) throw new Refused("ERR Protocol error: unbalanced quotes in request");
    return words;
  }

  #need(bytes: number): undefined {
    this.#neededBytes = bytes;
    return undefined;
  }
}

function tooLarge(problem: string): Refused {
  return new Refused(`ERR Protocol error: ${problem}`);
}

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

/** Not \s, which also means a character that is a part of letters in UTF-8. */
const SPACE = /[ \t\r\n\v\f]/;
const WORD = /(?:"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'|([^ \t\r\n\v\f"']+))(?=[ \t\r\n\v\f]|$)/y;

/** As redis-cli takes them: in double quotes with \n, \x41 and the like. `line` has a character for each byte. Undefined when a quote stays open. */
export function splitWords(line: string): Buffer[] | undefined {
  const words: Buffer[] = [];
  for (let here = 0; ; here = WORD.lastIndex) {
    while (here < line.length && SPACE.test(line[here]!)) here++;
    if (here === line.length) return words;
    WORD.lastIndex = here;
    const found = WORD.exec(line);
    if (found === null) return undefined;
    const [, double, single, plain] = found;
    const text =
      double?.replace(/\\(?:x([0-9a-fA-F]{2})|([^]))/g, (_, hex: string | undefined, one: string) =>
        hex === undefined ? (ESCAPES[one] ?? one) : String.fromCharCode(parseInt(hex, 16)),
      ) ?? single?.replace(/\\'/g, "'");
    words.push(Buffer.from(text ?? plain!, "latin1"));
  }
}
