/**
 * Commands out of the bytes of a connection, however they are cut into packets: `*2\r\n$3\r\nGET\r\n$5\r\nhello\r\n`, or a line that somebody types.
 *
 * Each byte is looked at once: of a command that has come in part, what was read is kept, and a long argument is put together when its last byte
 * is there. Arguments are views of the packets and are not to be changed.
 */
import { partOf } from "../../core/data/byte-views.ts";
import { uint32At } from "../../core/data/bytes.ts";
import { EXPECTED_KEYS } from "../../core/ports.ts";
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
const NO_KEYS: readonly string[] = [];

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

  /** Of the last GET or SET that `nextPlain` has found. */
  key = "";
  value: Buffer = NOTHING;
  /** The keys of the GETs that `getsAhead` has found, where each of them ends, and how many were read since. */
  #keysAhead: readonly string[] = NO_KEYS;
  readonly #endsAhead: number[] = [];
  #takenAhead = 0;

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
    this.#keysAhead = NO_KEYS;
    for (;;) {
      const command = this.#read();
      if (command !== undefined || !this.#join()) return command;
    }
  }

  /**
   * Nearly all that comes is `GET key` and `SET key value`. When one of them stands here as a whole, with a key of ASCII, it is read without the pieces that
   * other commands are made of. Undefined for everything else, of which nothing is read then.
   * `mayRead`: a GET may be carried out now.
   */
  nextPlain(mayRead: boolean): "GET" | "SET" | undefined {
    if (this.#takenAhead >= this.#keysAhead.length) return this.#readPlain(mayRead, true);
    if (!mayRead) return undefined;
    this.key = this.#keysAhead[this.#takenAhead]!;
    this.#at = this.#endsAhead[this.#takenAhead++]!;
    return "GET";
  }

  /** The keys of the plain GETs that come next, each of them once. `nextPlain` gives them all the same. */
  getsAhead(): readonly string[] {
    if (this.#at === this.#buffer.length || this.#takenAhead < this.#keysAhead.length) return NO_KEYS;
    const { key } = this;
    const at = this.#at;
    const keys: string[] = [];
    while (keys.length < EXPECTED_KEYS && this.#readPlain(true, false) !== undefined) this.#endsAhead[keys.push(this.key) - 1] = this.#at;
    this.key = key;
    this.#at = at;
    this.#takenAhead = 0;
    return (this.#keysAhead = keys);
  }

  #readPlain(mayRead: boolean, mayWrite: boolean): "GET" | "SET" | undefined {
    const buffer = this.#buffer;
    if (this.#argumentsLeft > 0 || this.#at + BEGINNING_BYTES > buffer.length) return undefined;
    const plain = buffer[this.#at + 1] === 0x32 ? "GET" : "SET";
    if (!(plain === "GET" ? mayRead : mayWrite)) return undefined;
    if (!begins(buffer, this.#at, plain === "GET" ? GET_BEGINS : SET_BEGINS)) return undefined;
    let at = this.#at + BEGINNING_BYTES;
    let end = endOfPlain(buffer, at);
    if (end < 0 || end - plainStart > KEY_BYTES_MAX) return undefined;
    for (let i = plainStart; i < end; i++) if (buffer[i]! > 0x7f) return undefined;
    const keyStart = plainStart;
    const keyEnd = end;
    if (plain === "SET") {
      at = end + 2;
      end = buffer[at] === DOLLAR ? endOfPlain(buffer, at + 1) : -1;
      if (end < 0 || end - keyStart > this.limits.bytesMax) return undefined;
      this.value = partOf(buffer, plainStart, end);
    }
    this.key = buffer.toString("latin1", keyStart, keyEnd);
    this.#at = end + 2;
    return plain;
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

/** How both begin, as three words; a line feed and the `$` of the key follow. */
const GET_BEGINS = wordsIn("*2\r\n$3\r\nget\r");
const SET_BEGINS = wordsIn("*3\r\n$3\r\nset\r");
const BEGINNING_BYTES = 14;

function wordsIn(text: string): readonly number[] {
  return [0, 4, 8].map((at) => uint32At(Buffer.from(text), at));
}

/** Longer ones are refused where all commands are. */
const KEY_BYTES_MAX = 512;

/** The name may be in any case of letters. */
function begins(buffer: Buffer, at: number, words: readonly number[]): boolean {
  const isNamed = (uint32At(buffer, at + 8) | SMALL_LETTERS) === words[2];
  return (
    isNamed &&
    uint32At(buffer, at) === words[0] &&
    uint32At(buffer, at + 4) === words[1] &&
    buffer[at + 12] === LF &&
    buffer[at + 13] === DOLLAR
  );
}

const SMALL_LETTERS = 0x202020;

/** Where the argument begins that `endOfPlain` has found. */
let plainStart = 0;

/** The end of the argument whose length stands at `at`; -1 when it is not there as a whole, or not as it should be. */
function endOfPlain(buffer: Buffer, at: number): number {
  let length = 0;
  let here = at;
  for (; here < at + 8; here++) {
    const digit = buffer[here]! - 0x30;
    if (!(digit >= 0 && digit <= 9)) break;
    length = length * 10 + digit;
  }
  if (here === at || buffer[here] !== CR || buffer[here + 1] !== LF) return -1;
  plainStart = here + 2;
  const end = plainStart + length;
  return buffer[end] === CR && buffer[end + 1] === LF ? end : -1;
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
