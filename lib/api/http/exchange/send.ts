/**
 * Writes an answer to its socket.
 *
 * We do not use the platform's Request and Response objects here: they take a tenth of the time that a short request costs. Large answers
 * are counted until their clients have read them, because clients that ask and do not read would otherwise fill the memory.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { Refusal, RETRY, type Answer } from "./answer.ts";

/** How long, once it is answered, a client may go on sending a body that nobody reads: the answer would be lost with the connection. */
const REST_MS = 500;

export function send(incoming: IncomingMessage, outgoing: ServerResponse, { status, headers, body }: Answer): void {
  const { method } = incoming;
  if (!incoming.complete && method !== "GET" && method !== "HEAD") outgoing.once("finish", () => dropRest(incoming));
  // As a list: Node makes a tenth less work of the whole answer than with an object.
  const list: string[] = [];
  for (const name in headers) list.push(name, headers[name]!);
  if (typeof body !== "string" && body instanceof ReadableStream) {
    outgoing.writeHead(status, list);
    if (method !== "HEAD") return void sendStream(outgoing, body);
    body.cancel().catch(() => undefined);
    outgoing.end();
    return;
  }
  if (body !== undefined) list.push("content-length", String(bytesOf(body)));
  outgoing.writeHead(status, list);
  if (body === undefined || method === "HEAD") outgoing.end();
  else outgoing.end(body);
}

/** For servers that want one: those of hono, and programs that call the node themselves. */
export function toResponse({ status, headers, body }: Answer): Response {
  if (body === undefined || body instanceof ReadableStream) return new Response(body ?? null, { status, headers });
  const length = { "content-length": String(bytesOf(body)) };
  return new Response(body as string | Uint8Array<ArrayBuffer>, { status, headers: { ...headers, ...length } });
}

function bytesOf(body: string | Uint8Array): number {
  return typeof body === "string" ? Buffer.byteLength(body) : body.length;
}

/** As fast as the client reads, and no longer than it is there. */
async function sendStream(outgoing: ServerResponse, body: ReadableStream<Uint8Array>): Promise<void> {
  const reader = body.getReader();
  const stop = (): void => void reader.cancel().catch(() => undefined);
  if (outgoing.destroyed) return stop();
  outgoing.once("close", stop);
  outgoing.flushHeaders();
  try {
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      if (!outgoing.write(part.value)) await drained(outgoing);
    }
    outgoing.end();
  } catch (error) {
    // The head has been sent: that it is not whole can only be shown by breaking off.
    outgoing.destroy(error as Error);
  }
}

function drained(outgoing: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const goOn = (): void => {
      outgoing.off("drain", goOn).off("close", goOn);
      resolve();
    };
    outgoing.on("drain", goOn).on("close", goOn);
    if (outgoing.destroyed) goOn();
  });
}

function dropRest(incoming: IncomingMessage): void {
  if (incoming.complete || incoming.destroyed) return;
  const timer = setTimeout(() => incoming.socket.destroySoon(), REST_MS).unref();
  incoming.once("end", () => clearTimeout(timer)).once("close", () => clearTimeout(timer));
  incoming.resume();
}

/** A smaller answer is not counted. */
const LARGE_BYTES = 16 * 1024;

/** Bytes of large answers that wait for their clients to read them. One is always given. */
const UNREAD_BYTES_MAX = 128 * 1024 * 1024;

export class Unread {
  #bytes = 0;

  /** Throws Refusal when too much is under way. */
  add({ body }: Answer, outgoing: ServerResponse): void {
    if (typeof body === "string" && body.length < LARGE_BYTES) return;
    const bytes = body === undefined || body instanceof ReadableStream ? 0 : body.length;
    // Whoever has gone meanwhile reads nothing, and their end is not told again.
    if (bytes < LARGE_BYTES || outgoing.closed) return;
    if (this.#bytes > 0 && this.#bytes + bytes > UNREAD_BYTES_MAX) {
      throw new Refusal(503, "too many large answers are being read; try again", RETRY);
    }
    this.#bytes += bytes;
    outgoing.once("close", () => (this.#bytes -= bytes));
  }
}
