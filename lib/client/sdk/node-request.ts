/**
 * Sends one request to one node with `fetch` and reads the whole response within one deadline.
 *
 * A failure reports whether the node may have received the request. That is ruled out only if no connection was established, which browsers
 * never reveal.
 */
import { TIMER_MS_MAX } from "../../core/durations.ts";
import { isHandshakeError, TLS_REASONS, tlsCureFor } from "../../net/auth/tls-reason.ts";
import { ClientError, parseErrorResponse } from "./error.ts";
import { REPLIES_TYPE } from "./envelope.ts";
import type { NodeRequest, Reply } from "./request-types.ts";
import { isBrowser } from "./runtime.ts";
import { Sender, type Send } from "./sender.ts";
import { onAbort } from "./signals.ts";
import { joinBytes, utf8Text, type ValueCodec } from "./value.ts";

export type { NodeRequest, Reply };

export type Fetch = (input: string, init: RequestInit) => Promise<Response>;

export interface Transport {
  readonly fetch: Fetch;
  readonly token: string | undefined;
  readonly timeoutMs: number;
}

/** Well above a page that contains an 8 MiB value in base64. No node sends more. */
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

/** Rejects with a ClientError, with the signal's reason, or with an error of `fetch` that is not the network's. */
export async function exchange(transport: Transport, node: string, request: NodeRequest): Promise<Reply> {
  const reply = await (request.waitsMs ? sendingTo(transport, node)(request) : senderOf(transport, node).request(request));
  if (request.accepted.includes(reply.status)) return reply;
  throw parseErrorResponse(node, reply.status, new TextDecoder().decode(reply.bytes), reply.headers.get("concord-token") ?? undefined);
}

/** Parses a JSON response. Pass the codec if it contains values. Throws `not-a-node` for anything else, such as a proxy's error page. */
export function parseJsonReply({ node, status, bytes }: Reply, codec?: ValueCodec): unknown {
  const text = utf8Text(bytes);
  try {
    return codec === undefined ? (JSON.parse(text) as unknown) : codec.parse(text);
  } catch (cause) {
    throw new ClientError("not-a-node", `the server at ${node} is not a Concord node`, { status, node, cause });
  }
}

/** One sender per client and node. */
const senders = new WeakMap<Transport, Map<string, Sender>>();

function senderOf(transport: Transport, node: string): Sender {
  const byNode = senders.get(transport) ?? senders.set(transport, new Map()).get(transport)!;
  return byNode.get(node) ?? byNode.set(node, new Sender(node, sendingTo(transport, node))).get(node)!;
}

function sendingTo(transport: Transport, node: string): Send {
  return (request, onChunk) =>
    withDeadline(request.signal, Math.min(TIMER_MS_MAX, transport.timeoutMs + (request.waitsMs ?? 0)), node, async (signal) => {
      const response = await send(transport, node, request, signal);
      const { status, headers } = response;
      if (onChunk === undefined || status !== 200) return { node, status, headers, bytes: await readAll(response, node) };
      const hasReplies = headers.get("content-type") === REPLIES_TYPE;
      await readChunks(response, node, hasReplies ? onChunk : () => undefined);
      if (!hasReplies) throw new ClientError("not-a-node", `the server at ${node} is not a Concord node`, { status, node });
      return { node, status, headers, bytes: new Uint8Array(0) };
    });
}

export interface Stream {
  readonly node: string;
  /** Tells apart the processes behind one address. Undefined if it does not matter which of them answers. */
  readonly run?: string | undefined;
  readonly chunks: AsyncIterable<Uint8Array>;
  close(): void;
}

/** Opens a streaming response. The deadline applies to the headers; after that, only the idle timeout applies. */
export async function openStream(transport: Transport, node: string, request: NodeRequest, idleTimeoutMs: number): Promise<Stream> {
  const controller = new AbortController();
  const response = await withDeadline(request.signal, transport.timeoutMs, node, async (signal) => {
    const abort = (): void => controller.abort(signal.reason);
    signal.addEventListener("abort", abort);
    try {
      const opened = await send(transport, node, request, controller.signal);
      if (request.accepted.includes(opened.status)) return opened;
      throw parseErrorResponse(node, opened.status, new TextDecoder().decode(await readAll(opened, node)));
    } finally {
      signal.removeEventListener("abort", abort);
    }
  });
  const run = response.headers.get("concord-run") ?? undefined;
  return { node, run, chunks: chunksOf(response, idleTimeoutMs, controller), close: () => controller.abort() };
}

function send({ fetch, token }: Transport, node: string, request: NodeRequest, signal: AbortSignal): Promise<Response> {
  const { method, path, headers, body } = request;
  const bearer = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return fetch(`${node}${path}`, {
    method,
    headers: { ...headers, ...bearer, ...pathCheck(path), ...requestId(request) },
    body: body ?? null,
    signal,
    // Nodes never redirect, and following a redirect could leak the token.
    redirect: "error",
    // Without redirects and a window for a password prompt, `fetch` need not copy the request and its body for a second try.
    window: null,
    ...BROWSER_OPTIONS,
  });
}

/** A browser resends a request when its connection breaks, and a page cannot prevent that. By this id, the node runs it only once. */
function requestId({ method, onlyReads = method === "GET" || method === "HEAD" }: NodeRequest): Record<string, string> {
  if (onlyReads || !isBrowser()) return {};
  return { "concord-request-id": crypto.getRandomValues(new Uint32Array(4)).join("-") };
}

/** Some proxies decode a path, and then merge its slashes and resolve its dots. The node refuses a path that differs from this header. */
function pathCheck(target: string): Record<string, string> {
  // The paths of the node's own page are relative, so they would always differ.
  if (!target.startsWith("/")) return {};
  const path = target.split("?", 1)[0]!;
  return /\/(?:\/|\.\.?(?:\/|$))/.test(path.replaceAll("%2F", "/")) ? { "concord-path": path } : {};
}

/** Bypass the browser's cache and do not send the page's cookies. */
const BROWSER_OPTIONS = { cache: "no-store", credentials: "omit" } as const;

async function withDeadline<T>(
  outer: AbortSignal | undefined,
  timeoutMs: number,
  node: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  outer?.throwIfAborted();
  const controller = new AbortController();
  const stop = onAbort(outer, () => controller.abort(outer?.reason));
  let timedOut = false;
  const timer = setTimeout(() => {
    timedOut = true;
    controller.abort();
  }, timeoutMs);
  try {
    return await work(controller.signal);
  } catch (error) {
    outer?.throwIfAborted();
    if (error instanceof ClientError) throw error;
    if (timedOut) throw new ClientError("timeout", `no response from ${node} within ${timeoutMs / 1000} s`, { node, mayBeStored: true });
    throw isNetworkError(error) ? unreachable(node, error) : error;
  } finally {
    clearTimeout(timer);
    stop();
  }
}

async function readAll(response: Response, node: string): Promise<Uint8Array<ArrayBuffer>> {
  const chunks: Uint8Array[] = [];
  await readChunks(response, node, (chunk) => chunks.push(chunk));
  return joinBytes(chunks);
}

async function readChunks(response: Response, node: string, onChunk: (chunk: Uint8Array) => void): Promise<void> {
  let size = 0;
  for await (const chunk of readBody(response)) {
    size += chunk.length;
    if (size > RESPONSE_BYTES_MAX)
      throw new ClientError("not-a-node", `the response from ${node} exceeds ${RESPONSE_BYTES_MAX} bytes`, { node });
    onChunk(chunk);
  }
}

async function* chunksOf(response: Response, idleTimeoutMs: number, controller: AbortController): AsyncGenerator<Uint8Array> {
  const onIdle = (): void => controller.abort(new Error(`no data received for ${idleTimeoutMs / 1000} s`));
  let timer = setTimeout(onIdle, idleTimeoutMs);
  try {
    for await (const chunk of readBody(response, controller.signal)) {
      clearTimeout(timer);
      yield chunk;
      timer = setTimeout(onIdle, idleTimeoutMs);
    }
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Uses a reader, because not every browser can iterate over a stream. Throws the abort reason itself: Node's fetch holds the Response
 * weakly, and reports only "terminated" once it has been garbage-collected.
 */
async function* readBody({ body }: Response, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  if (body === null) return;
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const cancel = (): Promise<void> => reader.cancel().catch(() => undefined);
  const stop = (): void => {
    void cancel();
  };
  signal?.addEventListener("abort", stop);
  let ended = false;
  try {
    for (;;) {
      signal?.throwIfAborted();
      const { done, value } = await reader.read();
      ended = done;
      if (done) break;
      yield value;
    }
    signal?.throwIfAborted();
  } catch (error) {
    signal?.throwIfAborted();
    ended = true;
    throw error;
  } finally {
    signal?.removeEventListener("abort", stop);
    if (!ended) await cancel();
  }
}

/**
 * A standard `fetch` reports the network's errors as TypeErrors, and others give them a code. The rest must pass unchanged: Next.js, for
 * one, throws through `fetch` to learn that a page is dynamic.
 */
function isNetworkError(error: unknown): boolean {
  const { name = "", code, cause } = (error ?? {}) as { readonly name?: string; readonly code?: unknown; readonly cause?: unknown };
  return /^(?:Type|Abort|Timeout|Network)Error$/.test(name) || typeof code === "string" || (cause !== undefined && isNetworkError(cause));
}

function unreachable(node: string, error: unknown): ClientError {
  const cause = error instanceof Error ? (error.cause ?? error) : error;
  const reason =
    cause instanceof Error ? (cause.message === "" ? String((cause as { code?: unknown }).code) : cause.message) : String(cause);
  const { code = "" } = cause as { readonly code?: string };
  const mayBeStored = !neverArrived(cause);
  // The command line has its own `fetch`, whose errors have no cause, and its own advice.
  const hint = cause === error ? undefined : tlsCureFor(code, "start Node.js with NODE_EXTRA_CA_CERTS=certs/ca.crt, the file of its CA");
  if (hint !== undefined)
    return new ClientError("unreachable", `no node answers at ${node} (${TLS_REASONS[code]}); ${hint}`, {
      node,
      hint,
      mayBeStored,
      cause: error,
    });
  return new ClientError("unreachable", `no node answers at ${node} (${reason})`, {
    node,
    hint: guessCure(node, code),
    mayBeStored,
    cause: error,
  });
}

/** For failures that have several possible causes. */
function guessCure(node: string, code: string): string | undefined {
  if (isBrowser())
    return "If the node runs, it must allow this page with --allow-origin. With TLS, use https://, and import its ca.crt into the browser.";
  const wasHungUp = node.startsWith("http:") && (code === "UND_ERR_SOCKET" || code === "ECONNRESET");
  return wasHungUp ? "If the node runs with --tls-cert, use https://." : undefined;
}

/** Recognises the connect errors of Node.js, Bun and Deno. If the host name has several addresses, all of them must have failed. */
function neverArrived(cause: unknown): boolean {
  const { errors, syscall, code, message } = cause as { errors?: readonly unknown[]; syscall?: unknown; code?: unknown; message?: unknown };
  if (errors !== undefined && errors.length > 0) return errors.every(neverArrived);
  if (typeof code === "string" && isHandshakeError(code)) return true;
  // An HTTP/2 server refuses a stream only before it has processed any of it (RFC 9113, section 8.7).
  if (String(message).includes("NGHTTP2_REFUSED_STREAM")) return true;
  // Deno names the failed step only in its message.
  if (String(message).includes(": client error (Connect): ")) return true;
  return syscall === "connect" || syscall === "getaddrinfo" || code === "UND_ERR_CONNECT_TIMEOUT" || code === "ConnectionRefused";
}
