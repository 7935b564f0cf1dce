/**
 * Builds a handler's `Response`. Unlike `c.body` and `c.json`, these helpers send Content-Length with HEAD and in `node.fetch` too, count
 * large bodies until they are read, and never let a failed stream look complete.
 *
 * Stored JSON is sent byte for byte and never parsed on its way out.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { HttpContext } from "./context.ts";
import { errorFormatOf, formatError, type HeaderValues, type HttpError } from "../../../net/http/errors.ts";
import { isClientWrite } from "../../../net/http/url.ts";
import { closings } from "../../../runtime/turns.ts";

/** Larger bodies are written in chunks of this size, so that the listener can tell a slow reader from a stalled one. */
export const CHUNK_BYTES = 64 * 1024;

export const JSON_HEADERS = { "content-type": "application/json" } as const;

/** Throws HttpError if too many large bodies are unread. */
export function respond(c: HttpContext, body: string | Uint8Array, status = 200, headers: HeaderValues = {}): Response {
  const bytes = Buffer.byteLength(body);
  if (status < 400) c.get("unread")?.add(bytes, c.env.outgoing, isClientWrite(c.req.method, c.env.mount?.url ?? c.env.incoming.url));
  const init = { status, headers: { ...headers, "content-length": String(bytes) } };
  if (bytes <= CHUNK_BYTES) return new Response(body as string | Uint8Array<ArrayBuffer>, init);
  return new Response(inChunks(streamOf(typeof body === "string" ? Buffer.from(body) : body), c.env.outgoing), init);
}

/** A string is taken as JSON text. */
export function json(c: HttpContext, value: string | object, status = 200, headers?: HeaderValues): Response {
  return respond(c, typeof value === "string" ? value : JSON.stringify(value), status, { ...JSON_HEADERS, ...headers });
}

export function errorResponse(c: HttpContext, error: HttpError, format = c.get("errorFormat") ?? errorFormatOf(c.req.path)): Response {
  if (error.status === 503 && c.req.method === "GET" && c.req.header("accept") === EVENT_STREAM) return reconnectLater(c, error);
  const { text, headers } = formatError(error, format);
  return respond(c, text, error.status, headers);
}

export const EVENT_STREAM = "text/event-stream";

/** Firefox and Safari ignore an id without data. */
export const POSITION_EVENT = "event: position\ndata: {}\n";

/** An EventSource gives up for good on any status but 200, and reconnects when a stream ends. */
function reconnectLater(c: HttpContext, { message, details }: HttpError): Response {
  const headers = { ...details.headers, "content-type": EVENT_STREAM, "cache-control": "no-store" };
  // It reports this stream as open, so its program expects all later events. An id that no log has gets it a `reset`.
  const position = c.req.header("last-event-id") === undefined ? `id: refused\n${POSITION_EVENT}` : "";
  return new Response(`retry: 1000\n: ${message.replace(/[\r\n]/g, " ")}\n${position}\n`, { headers });
}

/** `stream` of hono/streaming is not used: it ends a failed stream normally, so a partial export would look complete. */
export function respondWithStream(c: HttpContext, body: ReadableStream<Uint8Array>, headers: HeaderValues, status = 200): Response {
  return respondWithChunks(c, c.env.isInProcess === true ? body : inChunks(body, c.env.outgoing), headers, status);
}

/** For a body that never fails, and whose source uses `enqueueInChunks`. */
export function respondWithChunks(c: HttpContext, body: ReadableStream<Uint8Array>, headers: HeaderValues, status = 200): Response {
  const { incoming, isInProcess } = c.env;
  if (incoming.method === "HEAD") {
    // Hono drops the body of a HEAD response without cancelling it.
    body.cancel().catch(() => undefined);
    return new Response(null, { status, headers });
  }
  if (isInProcess === true) return new Response(body, { status, headers });
  // Without this header @hono/node-server reads ahead before it sends anything.
  const isChunked = incoming.httpVersion === "1.1" && headers["content-length"] === undefined;
  return new Response(body, { status, headers: isChunked ? { ...headers, "transfer-encoding": "chunked" } : headers });
}

/** For a response that waits for events. A close looks like a half-close until something is written, so both must end it. */
export function endWithInput(incoming: IncomingMessage, outgoing: ServerResponse): void {
  if (incoming.httpVersionMajor !== 1) return;
  const { socket } = incoming;
  const end = (): void => closings.run(() => socket.destroy());
  if (socket.readableEnded) return end();
  socket.once("end", end);
  outgoing.once("close", () => socket.off("end", end));
}

function streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(bytes);
      controller.close();
    },
  });
}

export function enqueueInChunks(controller: ReadableStreamDefaultController<Uint8Array>, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) controller.enqueue(bytes.subarray(at, at + CHUNK_BYTES));
}

/** If the source fails, the connection is destroyed. @hono/node-server would also print the error's stack, past our log. */
function inChunks(source: ReadableStream<Uint8Array>, outgoing: ServerResponse): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const part = await reader.read().catch((error: unknown) => {
      abort(outgoing, error as Error);
    });
    if (part === undefined) return;
    if (part.done) return controller.close();
    if (part.value.length === 0) return pull(controller);
    enqueueInChunks(controller, part.value);
  };
  return new ReadableStream({ pull, cancel: (reason) => reader.cancel(reason) }, { highWaterMark: 0 });
}

/** In HTTP/1.0, which proxies still speak, a close marks the end of the body. Only a reset does not, and TLS sockets cannot send one. */
function abort(outgoing: ServerResponse, error: Error): void {
  const { socket, req } = outgoing;
  if (req.httpVersion === "1.0" && socket !== null && !socket.destroyed && !("encrypted" in socket)) socket.resetAndDestroy();
  else outgoing.destroy(error);
}
