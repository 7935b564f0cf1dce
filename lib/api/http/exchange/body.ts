/**
 * Reads request bodies, for every method including GET, within limits on size, time and memory.
 *
 * - Bytes are counted as they arrive. Content-Length is only used to reject earlier.
 * - One deadline covers the whole body, so a steady trickle cannot hold a connection.
 * - Chunks are copied into one buffer, because keeping one-byte chunks would cost a hundred times their size.
 * - Compressed bodies are rejected, because their size does not bound what they expand to.
 * - Before a rejection the rest of the body is discarded for a moment. A client whose upload hits a closed connection never reads the
 *   error.
 * - All bodies share a memory budget, because a thousand connections with 8 MiB each would exhaust most machines.
 */
import type { IncomingMessage } from "node:http";
import { digestOf } from "../../../net/auth/signature.ts";
import { assert } from "../../../core/errors.ts";
import { isUtf16, notUtf8, withoutBom } from "../../../core/json/text.ts";
import { CLOSE, HttpError, RETRY } from "./http-response.ts";

export interface Bodies {
  /** Size limit for values written through this node. */
  readonly valueBytesMax: number;
  /** Throws HttpError. */
  text(incoming: IncomingMessage): Promise<string>;
  /** Throws HttpError. */
  bytes(incoming: IncomingMessage, bytesMax: number): Promise<Uint8Array>;
  /** Throws HttpError. */
  frame(incoming: IncomingMessage, bytesMax: number): Promise<Uint8Array>;
}

/** Fits the largest value (8 MiB) with some escaping, or tens of thousands of typical pairs. */
export const BODY_BYTES_MAX = 10 * 1024 * 1024;

/** Base timeout. Each received byte extends it (arrivalMsMax). */
const BODY_TIME_MS = 10_000;

const TEXT_LIMITS: BodyLimits = { bytesMax: BODY_BYTES_MAX, timeMs: BODY_TIME_MS };

/** Total for all bodies that are being read. */
const BUDGET_BYTES = 256 * 1024 * 1024;

/** Total for all peer frames that are being read: one of the largest size and many typical ones. */
const FRAMES_BUDGET_BYTES = 24 * 1024 * 1024;

/** Smaller bodies are bounded well enough by the number of connections. */
const SMALL_BYTES = 64 * 1024;

export function createBodies(valueBytesMax: number): Bodies {
  const texts = new Budget(BUDGET_BYTES);
  const frames = new Budget(FRAMES_BUDGET_BYTES);
  const bytesOf = async (incoming: IncomingMessage, bytesMax: number): Promise<Uint8Array> =>
    unwrap(await readBodyBytes(incoming, { bytesMax, timeMs: BODY_TIME_MS })).bytes;
  return {
    valueBytesMax,
    text: (incoming) => {
      const bytes = largeBytesOf(incoming, BODY_BYTES_MAX);
      const read = (): Promise<string> => readBody(incoming, TEXT_LIMITS).then(textIn);
      return bytes === 0 ? read() : texts.reserve(bytes, read);
    },
    bytes: (incoming, bytesMax) => texts.reserve(largeBytesOf(incoming, bytesMax), () => bytesOf(incoming, bytesMax)),
    frame: (incoming, bytesMax) => frames.reserve(largeBytesOf(incoming, bytesMax), () => bytesOf(incoming, bytesMax)),
  };
}

/** Limits the total size of large bodies that are read concurrently. */
class Budget {
  readonly #bytesMax: number;
  #reserved = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Throws HttpError. */
  async reserve<T>(bytes: number, read: () => Promise<T>): Promise<T> {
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

/** Bytes to reserve; 0 for a small body. */
function largeBytesOf({ headers }: IncomingMessage, bytesMax: number): number {
  const declared = headers["content-length"];
  const isChunked = declared === undefined && headers["transfer-encoding"] !== undefined;
  const bytes = isChunked ? bytesMax : Math.min(Number(declared ?? 0), bytesMax);
  return bytes <= SMALL_BYTES ? 0 : bytes;
}

function textIn(read: BodyText | BodyError): string {
  return unwrap(read).text;
}

function unwrap<T extends { readonly ok: true }>(read: T | BodyError): T {
  if (read.ok) return read;
  throw new HttpError(read.status, read.problem, read.close ? CLOSE : {});
}

/** The minimum upload rate: a sixth of 400 kbit/s, because a peer's pushes and repairs share the link with other traffic. */
const BYTES_PER_SECOND_MIN = 8 * 1024;

/**
 * The time allowed for a body of which `bytes` have arrived. A fixed timeout would limit size, since a megabyte takes 20 seconds on a slow
 * link. So each byte extends the deadline, and a client that trickles gets little more than `fixedMs`.
 */
export function arrivalMsMax(fixedMs: number, bytes: number): number {
  return fixedMs + (1_000 * bytes) / BYTES_PER_SECOND_MIN;
}

export interface BodyLimits {
  readonly bytesMax: number;
  /** Base timeout, from the call to the last byte. Each received byte extends it. */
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
  readonly problem: string;
  /** The response needs `Connection: close`, because the rest of the body may still follow on this connection. */
  readonly close: boolean;
}

/** Enough for a body somewhat over the limit. A client that sends more may miss the response. */
const discardBytesMax = 4 * 1024 * 1024;
/** Several round trips on a bad link, but short, because a stalled client occupies a socket. */
const discardTimeMs = 500;

/** Most bodies without a declared length end below this. */
const doubledBytesMax = 512 * 1024;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The body as strict UTF-8 text, without a byte order mark. A missing body is "". */
export async function readBody(incoming: IncomingMessage, limits: BodyLimits): Promise<BodyText | BodyError> {
  const earlyError = begin(incoming, limits) ?? checkCharset(incoming);
  await Promise.resolve();
  const read = readAtOnce(incoming, limits, earlyError) ?? (await readChunks(incoming, limits, earlyError));
  if (!read.ok) return read;
  const bytes = withoutBom(read.bytes);
  try {
    // ASCII text in UTF-16 is valid UTF-8 with zero bytes in between, so it needs its own check.
    if (!isUtf16(bytes)) return { ok: true, text: decoder.decode(bytes) };
  } catch {
    // Reported below.
  }
  return { ok: false, status: 400, problem: notUtf8("the body", bytes), close: false };
}

/** The raw body. A missing body is an empty array. */
export async function readBodyBytes(incoming: IncomingMessage, limits: BodyLimits): Promise<BodyBytes | BodyError> {
  const earlyError = begin(incoming, limits);
  await Promise.resolve();
  return readAtOnce(incoming, limits, earlyError) ?? readChunks(incoming, limits, earlyError);
}

/** Returns the error if the headers alone rule out the body. Bytes that arrived with the headers are readable one microtask later. */
function begin(incoming: IncomingMessage, { bytesMax }: BodyLimits): BodyError | undefined {
  assert(!incoming.readableDidRead || incoming.destroyed, "the body has already been read");
  return checkHeaders(incoming, bytesMax);
}

/** Undefined if the body has not arrived completely yet. */
function readAtOnce(incoming: IncomingMessage, { bytesMax }: BodyLimits, earlyError?: BodyError): BodyBytes | BodyError | undefined {
  if (incoming.destroyed) return broken;
  const whole = earlyError === undefined ? wholeBody(incoming, bytesMax) : undefined;
  return whole === undefined ? undefined : checkDigest(incoming, whole);
}

function readChunks(incoming: IncomingMessage, limits: BodyLimits, earlyError?: BodyError): Promise<BodyBytes | BodyError> {
  const declared = Number(incoming.headers["content-length"] ?? 0);
  return new Promise((resolve) => {
    let buffer: Uint8Array = new Uint8Array(0);
    let size = 0;
    let rejection: BodyError | undefined;
    const beganMs = performance.now();
    const onDeadline = (): void => {
      const leftMs = arrivalMsMax(limits.timeMs, size) - (performance.now() - beganMs);
      if (leftMs <= 0) finish(timedOut(limits.timeMs));
      else timer = setTimeout(onDeadline, leftMs);
    };
    let timer = setTimeout(onDeadline, limits.timeMs);

    const finish = (outcome: BodyBytes | BodyError): void => {
      clearTimeout(timer);
      incoming.off("data", onData).off("end", onEnd).off("close", onBroken).off("error", onBroken);
      resolve(outcome);
    };
    const startDiscarding = (error: BodyError): void => {
      rejection = error;
      buffer = new Uint8Array(0);
      size = 0;
      clearTimeout(timer);
      timer = setTimeout(() => finish(error), discardTimeMs);
    };
    const onData = (chunk: Uint8Array): void => {
      size += chunk.length;
      if (rejection !== undefined) {
        if (size > discardBytesMax) finish(rejection);
      } else if (size > limits.bytesMax) {
        startDiscarding(tooLarge(limits.bytesMax));
      } else {
        buffer = append(buffer, size - chunk.length, chunk, declared, limits.bytesMax);
      }
    };
    const onEnd = (): void => {
      if (rejection !== undefined) return finish({ ...rejection, close: rejection.status === 413 });
      finish(checkDigest(incoming, buffer.subarray(0, size)));
    };
    const onBroken = (): void => finish(rejection ?? broken);

    if (earlyError !== undefined) startDiscarding(earlyError);
    incoming.on("data", onData).on("end", onEnd).on("close", onBroken).on("error", onBroken);
  });
}

/**
 * Fast path for a body that arrived with its headers, as nearly all do: it needs no listeners and no timer. The length is compared because
 * the parser sets `complete` only later. Undefined for any other body.
 */
function wholeBody(incoming: IncomingMessage, bytesMax: number): Uint8Array | undefined {
  const { headers, readableLength } = incoming;
  if (readableLength > bytesMax || headers["content-length"] !== String(readableLength)) return undefined;
  const bytes = incoming.read() as Uint8Array | null;
  // Lets the stream reach its end.
  incoming.resume();
  return bytes ?? new Uint8Array(0);
}

const broken: BodyError = { ok: false, status: 400, problem: "the connection broke before the body was complete", close: true };

function checkDigest(incoming: IncomingMessage, bytes: Uint8Array): BodyBytes | BodyError {
  return isExpectedBody(incoming, bytes) ? { ok: true, bytes } : notSigned;
}

const notSigned: BodyError = { ok: false, status: 400, problem: "the body is not the one that was signed", close: false };

function timedOut(timeMs: number): BodyError {
  return { ok: false, status: 408, problem: `the body took longer than ${timeMs} ms`, close: true };
}

function tooLarge(bytesMax: number): BodyError {
  return { ok: false, status: 413, problem: `the body is larger than ${bytesMax} bytes`, close: true };
}

function checkHeaders({ headers }: IncomingMessage, bytesMax: number): BodyError | undefined {
  if (Number(headers["content-length"] ?? 0) > bytesMax) return tooLarge(bytesMax);
  const framing = headers["transfer-encoding"]?.trim().toLowerCase() ?? "chunked";
  // Node treats an empty Transfer-Encoding as no body, and would parse the body as the next request.
  if (framing !== "chunked")
    return {
      ok: false,
      status: 400,
      problem: `the body's Transfer-Encoding is ${JSON.stringify(framing)}; only chunked is supported`,
      close: true,
    };
  const encoding = headers["content-encoding"]?.trim().toLowerCase() ?? "identity";
  if (encoding === "identity" || encoding === "") return undefined;
  return { ok: false, status: 415, problem: `the body is encoded as ${JSON.stringify(encoding)}; send it uncompressed`, close: true };
}

/** Text in another charset would be misread as UTF-8. */
function checkCharset({ headers }: IncomingMessage): BodyError | undefined {
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(headers["content-type"] ?? "")?.[1];
  if (charset === undefined || /^(utf-?8|us-ascii)$/i.test(charset)) return undefined;
  return { ok: false, status: 415, problem: `the body's charset is ${JSON.stringify(charset)}; send it as UTF-8`, close: true };
}

/**
 * The first chunk is used without copying. After that the buffer has the declared length, or doubles. Beyond `doubledBytesMax` it grows to
 * the limit at once: untouched pages cost no memory, whereas the outgrown buffers would add up to the body's size in garbage.
 */
function append(buffer: Uint8Array, size: number, chunk: Uint8Array, declared: number, bytesMax: number): Uint8Array {
  if (size === 0) return chunk;
  let grown = buffer;
  if (size + chunk.length > buffer.length) {
    const wanted = Math.max(size + chunk.length, declared, buffer.length * 2);
    grown = new Uint8Array(declared === 0 && wanted > doubledBytesMax ? bytesMax : Math.min(bytesMax, wanted));
    grown.set(buffer.subarray(0, size));
  }
  grown.set(chunk, size);
  return grown;
}

/** Digests from verified signatures (access.ts), kept until the body has arrived. */
const expected = new WeakMap<IncomingMessage, string>();

export function expectBody(incoming: IncomingMessage, digest: string): void {
  expected.set(incoming, digest);
}

function isExpectedBody(incoming: IncomingMessage, body: Uint8Array): boolean {
  const digest = expected.get(incoming);
  return digest === undefined || digest === digestOf(body);
}
