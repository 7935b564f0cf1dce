/**
 * Reply types, and their encoding in RESP2 and RESP3. Every client supports RESP2. RESP3 is selected with HELLO 3, and adds types for null,
 * maps and sets.
 */
import { ConcordError, NoPrimaryError, type ErrorCode, type Limit } from "../../core/errors.ts";
import { CollectionError, type CollectionErrorReason } from "../../core/interface/collections.ts";
import { StillCopyingError } from "../../core/routing/first-copy.ts";

/** A simple string, such as OK. */
export class Status {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** A score. RESP2 sends it as a string. */
export class Double extends Status {
  constructor(value: number) {
    super(Number.isFinite(value) ? String(value) : value > 0 ? "inf" : "-inf");
  }
}

/** An integer that a number cannot hold exactly, in decimal. */
export class LargeInteger extends Status {}

export function integerReply(integer: bigint): Reply {
  return Number.isSafeInteger(Number(integer)) ? Number(integer) : new LargeInteger(String(integer));
}

/** RESP3 encodes each pair as an array. RESP2 uses one flat array. */
export class Pairs {
  readonly pairs: readonly (readonly [Reply, Reply])[];

  constructor(pairs: readonly (readonly [Reply, Reply])[]) {
    this.pairs = pairs;
  }
}

/** RESP3 encodes it as a map. RESP2 uses an array for each pair. */
export class NestedMap extends Map<Buffer, Reply> {}

/** An out-of-band message, such as a pub/sub message. */
export class Push {
  readonly parts: readonly Reply[];

  constructor(parts: readonly Reply[]) {
    this.parts = parts;
  }
}

/** Several replies to one command. */
export class MultiReply {
  readonly replies: readonly Reply[];

  constructor(replies: readonly Reply[]) {
    this.replies = replies;
  }
}

/** The reply of an aborted EXEC, or of a pop that found nothing. RESP2 distinguishes it from a missing string. */
export const NULL_ARRAY = new Status("null array");

export const OK = new Status("OK");

/** An error reply, thrown or returned. The first word of the message is a code for programs, such as ERR or WRONGTYPE. */
export class CommandError extends Error {
  /** Set if Redis would not give this error. */
  readonly limit: Limit | undefined;
  /** What was refused, if that is only a part of the command, such as CLIENT TRACKING. It never holds a key or a value. */
  readonly part: string | undefined;

  constructor(message: string, limit?: Limit, part?: string) {
    super(message);
    this.limit = limit;
    this.part = part;
  }
}

/** A string is sent as UTF-8. */
export type Reply =
  | null
  | number
  | string
  | Uint8Array
  | Status
  | CommandError
  | Pairs
  | Push
  | MultiReply
  | readonly Reply[]
  | ReadonlyMap<string | number | Buffer, Reply>
  | ReadonlySet<Reply>;

export type Protocol = 2 | 3;

/** The Redis error prefixes that clients recognise. Other errors use ERR. */
const ERROR_PREFIXES: { readonly [code in ErrorCode]?: string } = {
  "disk-full": "MISCONF",
  "storage-failed": "MISCONF",
  overloaded: "BUSY",
  stopping: "LOADING",
  "too-few-copies": "NOREPLICAS",
  elsewhere: "TRYAGAIN",
  unavailable: "UNAVAILABLE",
  "unknown-outcome": "UNKNOWN",
  "cross-slot": "CROSSSLOT",
};

const LIMITS_BY_CODE: { readonly [code in ErrorCode]?: Limit } = { overloaded: "busy", "cross-slot": "cross-slot" };

const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";

/** Throws a reply that is an error. */
export function unlessError(reply: Reply): Reply {
  if (reply instanceof CommandError) throw reply;
  return reply;
}

export function wrongType(): CommandError {
  return new CommandError(WRONG_TYPE);
}

/** Clients match on these Redis error texts. */
const COLLECTION_ERRORS: { readonly [reason in CollectionErrorReason]?: string } = {
  "wrong-type": WRONG_TYPE,
  "not-an-integer": "ERR hash value is not an integer",
  "not-a-number": "ERR hash value is not a float",
  overflow: "ERR increment or decrement would overflow: the sum would be over 2^53 - 1",
  nan: "ERR resulting score is not a number (NaN)",
};

/** Undefined for an error that is not meant for the client. */
export function toCommandError(error: unknown): CommandError | undefined {
  if (error instanceof CommandError) return error;
  if (error instanceof StillCopyingError) return new CommandError(`LOADING ${error.message}`);
  // go-redis sends a whole pipeline again if its first reply has this word, so no later command of the pipeline may have run.
  if (error instanceof NoPrimaryError) return new CommandError(`CLUSTERDOWN ${error.message}`);
  if (error instanceof CollectionError) return new CommandError(COLLECTION_ERRORS[error.reason] ?? `ERR ${error.message}`, error.limit);
  if (!(error instanceof ConcordError)) return undefined;
  return new CommandError(`${ERROR_PREFIXES[error.code] ?? "ERR"} ${error.message}`, error.limit ?? LIMITS_BY_CODE[error.code]);
}

/** Counted for each element, so that a limit on bytes also bounds the number of objects. */
export const ELEMENT_BYTES = 64;

/** About the memory that a reply takes. A value that is repeated counts each time. */
export function sizeOfReply(reply: Reply): number {
  if (reply instanceof Uint8Array) return ELEMENT_BYTES + reply.length;
  if (reply === null || typeof reply === "number") return ELEMENT_BYTES;
  if (typeof reply === "string") return ELEMENT_BYTES + Buffer.byteLength(reply);
  if (reply instanceof Status) return ELEMENT_BYTES + reply.text.length;
  if (reply instanceof CommandError) return sizeOfReply(reply.message);
  if (reply instanceof Pairs) return sizeOfReply(reply.pairs);
  if (reply instanceof Push) return sizeOfReply(reply.parts);
  if (reply instanceof MultiReply) return sizeOfReply(reply.replies);
  let bytes = 0;
  for (const part of reply) bytes += sizeOfReply(part);
  return Math.max(ELEMENT_BYTES, bytes);
}

/** One encoding buffer for all connections. A large reply gets a temporary larger buffer. */
const sharedBuffer = Buffer.allocUnsafeSlow(512 * 1024);
let scratch = sharedBuffer;
let at = 0;

export function encodeReplies(replies: readonly Reply[], protocol: Protocol): Buffer {
  at = 0;
  try {
    for (const reply of replies) write(reply, protocol);
    return Buffer.from(scratch.subarray(0, at));
  } finally {
    scratch = sharedBuffer;
  }
}

function write(reply: Reply, protocol: Protocol): void {
  if (reply instanceof Uint8Array) return writeBytes(reply);
  if (Array.isArray(reply)) return writeAll("*", reply, protocol);
  if (reply === OK) return writeOk();
  if (reply === null) return writeLine(protocol === 3 ? "_" : "$-1");
  if (reply === NULL_ARRAY) return writeLine(protocol === 3 ? "_" : "*-1");
  // A script can return integers beyond 2^53, which JavaScript would print rounded.
  if (typeof reply === "number") return writeLine(`:${Math.abs(reply) > Number.MAX_SAFE_INTEGER ? BigInt(reply) : reply}`);
  if (typeof reply === "string") return writeText(reply);
  if (reply instanceof LargeInteger) return writeLine(`:${reply.text}`);
  if (reply instanceof Double) return protocol === 3 ? writeLine(`,${reply.text}`) : write(reply.text, protocol);
  if (reply instanceof Status) return writeLine(`+${reply.text}`);
  // A line break in the message would start another reply.
  if (reply instanceof CommandError) return writeLine(`-${reply.message.replace(/[\r\n]+/g, " ")}`);
  if (reply instanceof MultiReply) return reply.replies.forEach((one) => write(one, protocol));
  if (reply instanceof Push) return writeAll(protocol === 3 ? ">" : "*", reply.parts, protocol);
  if (reply instanceof Pairs)
    return protocol === 3 ? write(reply.pairs, protocol) : writePairs("*", 2 * reply.pairs.length, reply.pairs, protocol);
  if (reply instanceof NestedMap && protocol === 2) return write([...reply], protocol);
  if (reply instanceof Map) return writePairs(protocol === 3 ? "%" : "*", protocol === 3 ? reply.size : 2 * reply.size, reply, protocol);
  writeAll(reply instanceof Set && protocol === 3 ? "~" : "*", [...(reply as Iterable<Reply>)], protocol);
}

function writeAll(type: string, parts: readonly Reply[], protocol: Protocol): void {
  writeHead(type, parts.length);
  for (const part of parts) write(part, protocol);
}

function writePairs(type: string, length: number, pairs: Iterable<readonly [Reply, Reply]>, protocol: Protocol): void {
  writeHead(type, length);
  for (const [name, value] of pairs) {
    write(name, protocol);
    write(value, protocol);
  }
}

function writeHead(type: string, length: number): void {
  reserve(DIGITS_MAX + 3);
  scratch[at++] = type.charCodeAt(0);
  writeDigits(length);
  endLine();
}

function writeText(text: string): void {
  const bytes = Buffer.byteLength(text);
  writeHead("$", bytes);
  reserve(bytes + 2);
  at += scratch.write(text, at, "utf8");
  endLine();
}

function writeLine(text: string): void {
  reserve(text.length * 3 + 2);
  at += scratch.write(text, at, "utf8");
  endLine();
}

function writeOk(): void {
  reserve(5);
  scratch[at++] = 0x2b;
  scratch[at++] = 0x4f;
  scratch[at++] = 0x4b;
  endLine();
}

function writeBytes(bytes: Uint8Array): void {
  writeHead("$", bytes.length);
  reserve(bytes.length + 2);
  scratch.set(bytes, at);
  at += bytes.length;
  endLine();
}

/** Digits in a length. */
const DIGITS_MAX = 16;

function writeDigits(number: number): void {
  let scale = 1;
  while (scale * 10 <= number) scale *= 10;
  for (let rest = number; scale >= 1; scale = Math.floor(scale / 10)) {
    const digit = Math.floor(rest / scale);
    scratch[at++] = 0x30 + digit;
    rest -= digit * scale;
  }
}

function endLine(): void {
  scratch[at++] = 0x0d;
  scratch[at++] = 0x0a;
}

function reserve(bytes: number): void {
  if (at + bytes <= scratch.length) return;
  const larger = Buffer.allocUnsafeSlow(Math.max(scratch.length * 2, at + bytes));
  scratch.copy(larger, 0, 0, at);
  scratch = larger;
}
