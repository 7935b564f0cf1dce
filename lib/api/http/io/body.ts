/**
 * Reads request bodies, for every method including GET, within limits on size, time and memory.
 *
 * - Bytes are counted as they arrive. Content-Length is only used to reject earlier.
 * - One deadline covers the whole body, so a steady trickle cannot hold a connection, even in a server that embeds the node.
 * - Chunks are copied into one buffer, because keeping one-byte chunks would cost a hundred times their size.
 * - Compressed bodies are rejected, because their size does not bound what they expand to.
 * - Before a rejection the rest of the body is discarded for a moment. A client whose upload hits a closed connection never reads the
 *   error.
 */
import type { IncomingMessage } from "node:http";
import { digestOf } from "../../../net/auth/signature.ts";
import { arrivalMsMax } from "../../../core/wire/slow-links.ts";
import { BODY_BYTES_MAX } from "../../../net/http/limits.ts";
import { assert } from "../../../core/errors.ts";
import { isUtf16, notUtf8, withoutBom } from "../../../core/json/text.ts";
import { BodyBudget, clientBodies, TOO_MANY_BODIES } from "../../../runtime/body-budget.ts";
import type { HttpContext } from "./context.ts";
import { CLOSE, HttpError, RETRY } from "../../../net/http/errors.ts";
import { Http2Request } from "../../../net/listener/http2/messages.ts";

/** Each method rejects with HttpError. */
export interface Bodies {
  /** Size limit for values written through this node. */
  readonly valueBytesMax: number;
  text(c: HttpContext): Promise<string>;
  bytes(c: HttpContext, bytesMax: number): Promise<Uint8Array>;
  frame(c: HttpContext, bytesMax: number): Promise<Uint8Array>;
}

export interface BodyLimits {
  readonly bytesMax: number;
  /** Base timeout, from the call to the last byte. Each received byte extends it. */
  readonly timeMs: number;
  /** Called with the size so far. An error ends the reading. */
  readonly checkSize?: (bytes: number) => HttpError | undefined;
}

const BODY_TIME_MS = 10_000;

/** Total for all peer frames that are being read: one of the largest size and many typical ones. */
const FRAMES_BUDGET_BYTES = 24 * 1024 * 1024;

/** Enough for a body somewhat over the limit. A client that sends more may miss the response. */
const DISCARD_BYTES_MAX = 4 * 1024 * 1024;

/** Several round trips on a bad link, but short, because a stalled client occupies a socket. */
const DISCARD_MS = 500;

/** Most bodies without a declared length end below this. */
const DOUBLED_BYTES_MAX = 512 * 1024;

export function createBodies(valueBytesMax: number): Bodies {
  const peerBodies = new BodyBudget(FRAMES_BUDGET_BYTES);
  return {
    valueBytesMax,
    text: (c) => readWithin(clientBodies, c.env.incoming, BODY_BYTES_MAX, readBody),
    bytes: (c, bytesMax) => readWithin(clientBodies, c.env.incoming, bytesMax, readBodyBytes),
    frame: (c, bytesMax) => readWithin(peerBodies, c.env.incoming, bytesMax, readBodyBytes),
  };
}

async function readWithin<T>(
  budget: BodyBudget,
  incoming: IncomingMessage,
  bytesMax: number,
  read: (incoming: IncomingMessage, limits: BodyLimits) => Promise<T>,
): Promise<T> {
  const reservation = budget.reserve();
  // Many HTTP/2 clients declare no length. Such a body counts as it arrives.
  const checkSize = (bytes: number): HttpError | undefined =>
    reservation.growTo(bytes) ? undefined : new HttpError(503, TOO_MANY_BODIES, { headers: { ...CLOSE, ...RETRY } });
  const refusal = checkSize(Math.min(Number(incoming.headers["content-length"] ?? 0), bytesMax));
  if (refusal !== undefined) throw refusal;
  try {
    return await read(incoming, { bytesMax, timeMs: BODY_TIME_MS, checkSize });
  } finally {
    reservation.release();
  }
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) !== 0;
}

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The body as strict UTF-8 text, without a byte order mark. A missing body is "". Rejects with HttpError. */
export async function readBody(incoming: IncomingMessage, limits: BodyLimits): Promise<string> {
  const bytes = withoutBom(await readBodyBytes(incoming, limits, checkCharset(incoming)));
  try {
    // ASCII text in UTF-16 is valid UTF-8 with zero bytes in between, so it needs its own check.
    if (!isUtf16(bytes)) return decoder.decode(bytes);
  } catch {
    // Reported below.
  }
  throw new HttpError(400, notUtf8("the body", bytes));
}

/** The raw body. A missing body is an empty array. Rejects with HttpError, which is `refusal` if the caller has one. */
export async function readBodyBytes(incoming: IncomingMessage, limits: BodyLimits, refusal?: HttpError): Promise<Uint8Array> {
  assert(!incoming.readableDidRead || incoming.destroyed, "the body has already been read");
  if (incoming.destroyed && !incoming.complete) throw broken();
  const bytes = await readChunks(incoming, limits, checkHeaders(incoming, limits.bytesMax) ?? refusal);
  const digest = expected.get(incoming);
  if (digest !== undefined && digest !== digestOf(bytes)) throw new HttpError(400, "the body is not the one that was signed");
  return bytes;
}

function readChunks(incoming: IncomingMessage, { bytesMax, timeMs, checkSize }: BodyLimits, refusal?: HttpError): Promise<Uint8Array> {
  const declared = Number(incoming.headers["content-length"] ?? 0);
  return new Promise((resolve, reject) => {
    let buffer: Uint8Array = new Uint8Array(0);
    let size = 0;
    let rejection: HttpError | undefined;
    const beganMs = performance.now();
    const onDeadline = (): void => {
      const moved = incoming instanceof Http2Request ? incoming.connectionBytes : size;
      const leftMs = arrivalMsMax(timeMs, moved) - (performance.now() - beganMs);
      if (leftMs <= 0) finish(closing(408, `the body took longer than ${timeMs} ms`));
      else timer = setTimeout(onDeadline, leftMs);
    };
    let timer = setTimeout(onDeadline, timeMs);

    const finish = (error?: HttpError): void => {
      clearTimeout(timer);
      incoming.off("data", onData).off("end", onEnd).off("close", onBroken).off("error", onBroken);
      if (error === undefined) resolve(buffer.subarray(0, size));
      else reject(error);
    };
    const startDiscarding = (error: HttpError): void => {
      rejection = error;
      buffer = new Uint8Array(0);
      size = 0;
      clearTimeout(timer);
      timer = setTimeout(() => finish(error), DISCARD_MS);
    };
    const onData = (chunk: Uint8Array): void => {
      size += chunk.length;
      if (rejection !== undefined) {
        if (size > DISCARD_BYTES_MAX) finish(rejection);
      } else if (size > bytesMax) {
        startDiscarding(tooLarge(bytesMax));
      } else {
        const error = checkSize?.(size);
        if (error === undefined) buffer = append(buffer, size - chunk.length, chunk, declared, bytesMax);
        else startDiscarding(error);
      }
    };
    const onEnd = (): void => {
      if (rejection === undefined || rejection.status === 413 || rejection.status === 503) finish(rejection);
      // The whole body has been discarded, so the connection can stay open.
      else finish(new HttpError(rejection.status, rejection.message));
    };
    // A request that has arrived whole runs, even if its connection is reset before the body is read.
    const onBroken = (): void => {
      incoming.off("data", onData);
      for (let chunk: unknown; (chunk = incoming.read()) instanceof Uint8Array;) onData(chunk);
      const isWhole = incoming.complete && incoming.headers["transfer-encoding"] === undefined && size === declared;
      finish(rejection ?? (isWhole ? undefined : broken()));
    };

    if (refusal !== undefined) startDiscarding(refusal);
    if (incoming.destroyed) return onBroken();
    incoming.on("data", onData).on("end", onEnd).on("close", onBroken).on("error", onBroken);
  });
}

/** The rest of the body may still follow on this connection. */
function closing(status: number, message: string): HttpError {
  return new HttpError(status, message, { headers: CLOSE });
}

function broken(): HttpError {
  return closing(400, "the connection broke before the body was complete");
}

export function tooLarge(bytesMax: number): HttpError {
  return closing(413, `the body is larger than ${bytesMax} bytes`);
}

function checkHeaders({ headers }: IncomingMessage, bytesMax: number): HttpError | undefined {
  if (Number(headers["content-length"] ?? 0) > bytesMax) return tooLarge(bytesMax);
  const framing = headers["transfer-encoding"]?.trim().toLowerCase() ?? "chunked";
  // Node treats an empty Transfer-Encoding as no body, and would parse the body as the next request.
  if (framing !== "chunked") return closing(400, `the body's Transfer-Encoding is ${JSON.stringify(framing)}; only chunked is supported`);
  const encoding = headers["content-encoding"]?.trim().toLowerCase() ?? "identity";
  if (encoding === "identity" || encoding === "") return undefined;
  return closing(415, `the body is encoded as ${JSON.stringify(encoding)}; send it uncompressed`);
}

/** Text in another charset would be misread as UTF-8. */
function checkCharset({ headers }: IncomingMessage): HttpError | undefined {
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(headers["content-type"] ?? "")?.[1];
  if (charset === undefined || /^(utf-?8|us-ascii)$/i.test(charset)) return undefined;
  return closing(415, `the body's charset is ${JSON.stringify(charset)}; send it as UTF-8`);
}

/**
 * The first chunk is used without copying. After that the buffer has the declared length, or doubles. Beyond DOUBLED_BYTES_MAX it grows to
 * the limit at once: untouched pages cost no memory, whereas the outgrown buffers would add up to the body's size in garbage.
 */
function append(buffer: Uint8Array, size: number, chunk: Uint8Array, declared: number, bytesMax: number): Uint8Array {
  if (size === 0) return chunk;
  let grown = buffer;
  if (size + chunk.length > buffer.length) {
    const wanted = Math.max(size + chunk.length, declared, buffer.length * 2);
    grown = new Uint8Array(declared === 0 && wanted > DOUBLED_BYTES_MAX ? bytesMax : Math.min(bytesMax, wanted));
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
