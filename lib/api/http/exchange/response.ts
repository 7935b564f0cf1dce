/** Turns a handler's result into the `Response` that Hono returns, and bounds the memory of responses that clients have not read yet. */
import type { ServerResponse } from "node:http";
import type { Context } from "hono";
import { HttpError, RETRY, type HttpResponse } from "./http-response.ts";
import type { HttpEnv } from "./call.ts";
import { errorResponseForPath } from "./api-error.ts";

/** Larger bodies are written in chunks of this size, so that the listener can tell a slow reader from a stalled one. */
export const CHUNK_BYTES = 64 * 1024;

export function respond(c: Context<HttpEnv>, { status, headers, body }: HttpResponse): Response {
  if (body === undefined) return new Response(null, { status, headers });
  const { incoming, outgoing, isInProcess } = c.env;
  if (typeof body !== "string" && body instanceof ReadableStream) {
    if (incoming.method === "HEAD") {
      // Hono drops the body of a HEAD response without cancelling it.
      body.cancel().catch(() => undefined);
      return new Response(null, { status, headers });
    }
    if (isInProcess === true) return new Response(body, { status, headers });
    // Without this header @hono/node-server reads ahead before it sends anything.
    const isChunked = incoming.httpVersion === "1.1" && headers["content-length"] === undefined;
    return new Response(inChunks(body, outgoing), {
      status,
      headers: isChunked ? { ...headers, "transfer-encoding": "chunked" } : headers,
    });
  }
  const bytes = Buffer.byteLength(body);
  const init = { status, headers: { ...headers, "content-length": String(bytes) } };
  if (bytes <= CHUNK_BYTES) return new Response(body as string | Uint8Array<ArrayBuffer>, init);
  return new Response(inChunks(streamOf(typeof body === "string" ? Buffer.from(body) : body), outgoing), init);
}

/** An error response from middleware, in the format that the path uses for errors. */
export function reject(c: Context<HttpEnv>, status: number, message: string, headers: HttpResponse["headers"] = {}): Response {
  return respond(c, errorResponseForPath(c.req.path, status, message, headers));
}

function streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(bytes);
      controller.close();
    },
  });
}

/** If the source fails, the connection is destroyed. @hono/node-server would append the error's text and end the response normally. */
function inChunks(source: ReadableStream<Uint8Array>, outgoing: ServerResponse): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const part = await reader.read().catch((error: unknown) => void outgoing.destroy(error as Error));
    if (part === undefined) return;
    if (part.done) return controller.close();
    if (part.value.length === 0) return pull(controller);
    for (let at = 0; at < part.value.length; at += CHUNK_BYTES) controller.enqueue(part.value.subarray(at, at + CHUNK_BYTES));
  };
  return new ReadableStream({ pull, cancel: (reason) => reader.cancel(reason) }, { highWaterMark: 0 });
}

/** Smaller bodies are bounded well enough by the number of connections. */
const LARGE_BYTES = 16 * 1024;

const UNREAD_BYTES_MAX = 128 * 1024 * 1024;

/** Counts large bodies until their clients have read them. Clients that request and never read would otherwise fill the memory. */
export class UnreadBudget {
  #bytes = 0;

  /** Throws HttpError when the budget is used up. A single body is always allowed. */
  add(body: HttpResponse["body"], outgoing: Pick<ServerResponse, "destroyed"> & Pick<NodeJS.EventEmitter, "once">): void {
    const bytes = body !== undefined && (typeof body === "string" || body instanceof Uint8Array) ? body.length : 0;
    // A destroyed response emits no further "close" event.
    if (bytes < LARGE_BYTES || outgoing.destroyed) return;
    if (this.#bytes > 0 && this.#bytes + bytes > UNREAD_BYTES_MAX) {
      throw new HttpError(503, "too many large responses are being read; try again", RETRY);
    }
    this.#bytes += bytes;
    outgoing.once("close", () => (this.#bytes -= bytes));
  }
}
