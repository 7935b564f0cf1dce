/**
 * Request bodies, for every method, GET included.
 *
 * A body is the first thing that a stranger can make large, slow or endless. So the bytes are counted as they come (what
 * Content-Length declares is only ever used to refuse sooner), one deadline covers the whole body, however regularly it
 * trickles, and chunks are copied into one growing buffer, because a body of one-byte chunks costs a hundred times its size
 * when the chunks are kept. Compressed bodies are refused: no limit on what arrives bounds what they unpack to.
 *
 * A refusal waits a little, throwing away what still comes: a client that meets a closed connection while it is sending
 * reports the broken connection and never reads why.
 *
 * All bodies together are bounded as well: a thousand connections with eight megabytes each would be more than most machines have.
 */
import type { IncomingMessage } from "node:http";
import { digestOf } from "../../../net/auth/signature.ts";
import { assert } from "../../../core/errors.ts";
import { isUtf16, notUtf8, withoutMark } from "../../../core/json/text.ts";
import { CLOSE, HttpError, RETRY } from "./answer.ts";

export interface Bodies {
  /** Bytes that a value may have which is written here. */
  readonly valueBytesMax: number;
  /** Throws HttpError. */
  text(incoming: IncomingMessage): Promise<string>;
  /** Throws HttpError. */
  bytes(incoming: IncomingMessage, bytesMax: number): Promise<Uint8Array>;
  /** Throws HttpError. */
  frame(incoming: IncomingMessage, bytesMax: number): Promise<Uint8Array>;
}

/** The largest value (8 MiB) escaped a little, or some ten thousand usual pairs. */
export const BODY_BYTES_MAX = 10 * 1024 * 1024;

/** Beside the time that its bytes buy. */
const BODY_TIME_MS = 10_000;

const TEXT_LIMITS: BodyLimits = { bytesMax: BODY_BYTES_MAX, timeMs: BODY_TIME_MS };

/** Bodies that are being read, all together. */
const BUDGET_BYTES = 256 * 1024 * 1024;

/** Frames that are being read, all together: one of the largest, and many of the usual size. */
const FRAMES_BUDGET_BYTES = 24 * 1024 * 1024;

/** Smaller bodies are bounded well enough by the number of connections. */
const SMALL_BYTES = 64 * 1024;

export function createBodies(valueBytesMax: number): Bodies {
  const texts = new Budget(BUDGET_BYTES);
  const frames = new Budget(FRAMES_BUDGET_BYTES);
  const bytesOf = async (incoming: IncomingMessage, bytesMax: number): Promise<Uint8Array> =>
    okOf(await readBodyBytes(incoming, { bytesMax, timeMs: BODY_TIME_MS })).bytes;
  return {
    valueBytesMax,
    text: (incoming) => {
      const bytes = largeBytesOf(incoming, BODY_BYTES_MAX);
      const read = (): Promise<string> => readBody(incoming, TEXT_LIMITS).then(textIn);
      return bytes === 0 ? read() : texts.spend(bytes, read);
    },
    bytes: (incoming, bytesMax) => texts.spend(largeBytesOf(incoming, bytesMax), () => bytesOf(incoming, bytesMax)),
    frame: (incoming, bytesMax) => frames.spend(largeBytesOf(incoming, bytesMax), () => bytesOf(incoming, bytesMax)),
  };
}

/** Bytes of large bodies that are being read side by side. */
class Budget {
  readonly #bytesMax: number;
  #reserved = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Throws HttpError. */
  async spend<T>(bytes: number, read: () => Promise<T>): Promise<T> {
    if (bytes > 0 && this.#reserved + bytes > this.#bytesMax) {
      throw new HttpError(503, "too many large requests at once; try again", { ...CLOSE, ...RETRY });
    }
    this.#reserved += bytes;
    try {
      return await read();
    } finally {
      this.#reserved -= bytes;
    }
  }
}

/** Bytes to set aside; 0 for a small body. */
function largeBytesOf({ headers }: IncomingMessage, bytesMax: number): number {
  const declared = headers["content-length"];
  const isOpen = declared === undefined && headers["transfer-encoding"] !== undefined;
  const bytes = isOpen ? bytesMax : Math.min(Number(declared ?? 0), bytesMax);
  return bytes <= SMALL_BYTES ? 0 : bytes;
}

function textIn(read: BodyText | BodyError): string {
  return okOf(read).text;
}

function okOf<T extends { readonly ok: true }>(read: T | BodyError): T {
  if (read.ok) return read;
  throw new HttpError(read.status, read.problem, read.close ? CLOSE : {});
}

/**
 * The least pace of a line in use: a sixth of 400 kbit/s, since a peer's pushes and its repairs share the line with whatever else is on it.
 */
const BYTES_PER_SECOND_MIN = 8 * 1024;

/**
 * How long it may take until so many bytes have come, and after that the next one. A limit in seconds alone would count size: a megabyte
 * takes twenty of them on a slow line. So each byte that has come buys time for the others; whoever sends a byte now and then has hardly
 * more than the fixed part.
 */
export function arrivalMsMax(fixedMs: number, bytes: number): number {
  return fixedMs + (1_000 * bytes) / BYTES_PER_SECOND_MIN;
}

export interface BodyLimits {
  readonly bytesMax: number;
  /** From the call to the last byte, beside the time that each byte buys. */
  readonly timeMs: number;
}
export interface BodyBytes {
  readonly ok: true;
  readonly bytes: Uint8Array;
}
export interface BodyText {
  readonly ok: true;
  readonly text: string;
}
export interface BodyError {
  readonly ok: false;
  readonly status: 400 | 408 | 413 | 415;
  /** A sentence for a person. */
  readonly problem: string;
  /** The answer must carry `Connection: close`: what follows on this connection may be the rest of the body. */
  readonly close: boolean;
}

/** Enough for a client that meant to send somewhat more than is taken; who sends more may lose the answer. */
const discardBytesMax = 4 * 1024 * 1024;
/** Several round trips on a bad line; short, since whoever stalls here holds a socket. */
const discardTimeMs = 500;

/** Most bodies without a declared length end below this. */
const doubledBytesMax = 512 * 1024;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The body as text: strict UTF-8, less the byte order mark that it may begin with. No body is the empty text. */
export async function readBody(incoming: IncomingMessage, limits: BodyLimits): Promise<BodyText | BodyError> {
  const unwanted = begin(incoming, limits) ?? refuseCharset(incoming);
  await Promise.resolve();
  const read = readAtOnce(incoming, limits, unwanted) ?? (await gather(incoming, limits, unwanted));
  if (!read.ok) return read;
  const bytes = withoutMark(read.bytes);
  try {
    // In UTF-16 each letter of English is one of UTF-8 and a zero: valid, and no JSON.
    if (!isUtf16(bytes)) return { ok: true, text: decoder.decode(bytes) };
  } catch {
    // Told below.
  }
  return { ok: false, status: 400, problem: notUtf8("the body", bytes), close: false };
}

/** The body as it is. No body is no bytes. */
export async function readBodyBytes(incoming: IncomingMessage, limits: BodyLimits): Promise<BodyBytes | BodyError> {
  const unwanted = begin(incoming, limits);
  await Promise.resolve();
  return readAtOnce(incoming, limits, unwanted) ?? gather(incoming, limits, unwanted);
}

/** Returns why the body is refused whatever it holds. What came with the headers can be read when this turn's promises go on. */
function begin(incoming: IncomingMessage, { bytesMax }: BodyLimits): BodyError | undefined {
  assert(!incoming.readableDidRead || incoming.destroyed, "a body is read once, and by nobody else");
  return refuseEarly(incoming, bytesMax);
}

/** Undefined when there is something to wait for. */
function readAtOnce(incoming: IncomingMessage, { bytesMax }: BodyLimits, unwanted?: BodyError): BodyBytes | BodyError | undefined {
  if (incoming.destroyed) return broken;
  const whole = unwanted === undefined ? wholeBody(incoming, bytesMax) : undefined;
  return whole === undefined ? undefined : signed(incoming, whole);
}

function gather(incoming: IncomingMessage, limits: BodyLimits, unwanted?: BodyError): Promise<BodyBytes | BodyError> {
  const declared = Number(incoming.headers["content-length"] ?? 0);
  return new Promise((resolve) => {
    let held: Uint8Array = new Uint8Array(0);
    let size = 0;
    let refusal: BodyError | undefined;
    const beganMs = performance.now();
    const onDeadline = (): void => {
      const leftMs = arrivalMsMax(limits.timeMs, size) - (performance.now() - beganMs);
      if (leftMs <= 0) conclude(late(limits.timeMs));
      else timer = setTimeout(onDeadline, leftMs);
    };
    let timer = setTimeout(onDeadline, limits.timeMs);

    const conclude = (outcome: BodyBytes | BodyError): void => {
      clearTimeout(timer);
      incoming.off("data", onData).off("end", onEnd).off("close", onBroken).off("error", onBroken);
      resolve(outcome);
    };
    const refuse = (why: BodyError): void => {
      refusal = why;
      held = new Uint8Array(0);
      size = 0;
      clearTimeout(timer);
      timer = setTimeout(() => conclude(why), discardTimeMs);
    };
    const onData = (chunk: Uint8Array): void => {
      size += chunk.length;
      if (refusal !== undefined) {
        if (size > discardBytesMax) conclude(refusal);
      } else if (size > limits.bytesMax) {
        refuse(tooLarge(limits.bytesMax));
      } else {
        held = append(held, size - chunk.length, chunk, declared, limits.bytesMax);
      }
    };
    const onEnd = (): void => {
      if (refusal !== undefined) return conclude({ ...refusal, close: refusal.status === 413 });
      conclude(signed(incoming, held.subarray(0, size)));
    };
    const onBroken = (): void => conclude(refusal ?? broken);

    if (unwanted !== undefined) refuse(unwanted);
    incoming.on("data", onData).on("end", onEnd).on("close", onBroken).on("error", onBroken);
  });
}

/**
 * The body that came in one piece with its headers, as nearly all do: it is there when this turn's promises go on, and needs neither
 * listeners nor a timer. (That the message is complete the parser says only later.) Undefined for any other.
 */
function wholeBody(incoming: IncomingMessage, bytesMax: number): Uint8Array | undefined {
  const { headers, readableLength } = incoming;
  if (readableLength > bytesMax || headers["content-length"] !== String(readableLength)) return undefined;
  const bytes = incoming.read() as Uint8Array | null;
  // So that the end is read as well.
  incoming.resume();
  return bytes ?? new Uint8Array(0);
}

const broken: BodyError = { ok: false, status: 400, problem: "the connection broke before the body was complete", close: true };

function signed(incoming: IncomingMessage, bytes: Uint8Array): BodyBytes | BodyError {
  return isExpectedBody(incoming, bytes) ? { ok: true, bytes } : notSigned;
}

const notSigned: BodyError = { ok: false, status: 400, problem: "the body is not the one that was signed", close: false };

function late(timeMs: number): BodyError {
  return { ok: false, status: 408, problem: `the body took longer than ${timeMs} ms`, close: true };
}

function tooLarge(bytesMax: number): BodyError {
  return { ok: false, status: 413, problem: `the body is larger than ${bytesMax} bytes`, close: true };
}

/** What the headers alone rule out. */
function refuseEarly({ headers }: IncomingMessage, bytesMax: number): BodyError | undefined {
  if (Number(headers["content-length"] ?? 0) > bytesMax) return tooLarge(bytesMax);
  const framing = headers["transfer-encoding"]?.trim().toLowerCase() ?? "chunked";
  // Node takes an empty one for none, and so for no body; what follows is then read as the next request.
  if (framing !== "chunked")
    return {
      ok: false,
      status: 400,
      problem: `the body's Transfer-Encoding is ${JSON.stringify(framing)}; only chunked is known`,
      close: true,
    };
  const encoding = headers["content-encoding"]?.trim().toLowerCase() ?? "identity";
  if (encoding === "identity" || encoding === "") return undefined;
  return { ok: false, status: 415, problem: `the body is encoded as ${JSON.stringify(encoding)}; send it plain`, close: true };
}

/** Text is UTF-8 here; whoever says that theirs is not would have it stored as something else. */
function refuseCharset({ headers }: IncomingMessage): BodyError | undefined {
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(headers["content-type"] ?? "")?.[1];
  if (charset === undefined || /^(utf-?8|us-ascii)$/i.test(charset)) return undefined;
  return { ok: false, status: 415, problem: `the body's charset is ${JSON.stringify(charset)}; send it as UTF-8`, close: true };
}

/**
 * The first chunk is taken as it is. Then there is room for what was declared, or room that doubles; a body that has outgrown
 * `doubledBytesMax` has room for the largest at once. Memory that nothing was written to yet costs nothing, but each smaller room is
 * garbage until the collector comes, and without end that is as much as the body again.
 */
function append(held: Uint8Array, size: number, chunk: Uint8Array, declared: number, bytesMax: number): Uint8Array {
  if (size === 0) return chunk;
  let room = held;
  if (size + chunk.length > held.length) {
    const wanted = Math.max(size + chunk.length, declared, held.length * 2);
    room = new Uint8Array(declared === 0 && wanted > doubledBytesMax ? bytesMax : Math.min(bytesMax, wanted));
    room.set(held.subarray(0, size));
  }
  room.set(chunk, size);
  return room;
}

/** The digests of bodies that were signed, from the moment when the signature was checked (access.ts) to the one when the body has come. */
const expected = new WeakMap<IncomingMessage, string>();

export function expectBody(incoming: IncomingMessage, digest: string): void {
  expected.set(incoming, digest);
}

function isExpectedBody(incoming: IncomingMessage, body: Uint8Array): boolean {
  const digest = expected.get(incoming);
  return digest === undefined || digest === digestOf(body);
}
