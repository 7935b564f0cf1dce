/**
 * Server-sent events from an EventLog, written with Hono's streaming helper.
 *
 * No event is skipped silently. A reader that missed events which are no longer in the log gets `reset`. A reader that is too slow gets
 * `overrun` and is disconnected; it reconnects with the id of the last event that it read.
 */
import { streamSSE, type SSEStreamingApi } from "hono/streaming";
import { ConcordError } from "../../../core/errors.ts";
import type { HttpContext } from "./context.ts";
import { endWithInput, EVENT_STREAM, respondWithStream } from "./response.ts";
import type { EventLog, LoggedEvent } from "./event-log.ts";

/** Shorter than the idle timeout of proxies and the listener's own stall timeout. */
const HEARTBEAT_MS = 5_000;

/** The client's reconnection delay. */
const RETRY_MS = 1_000;

export interface StreamLimits {
  /** Concurrent readers. */
  readonly watchersMax: number;
  /** Bytes queued for one reader. */
  readonly queueBytesMax: number;
  readonly heartbeatMs: number;
}

export const STREAM_LIMITS: StreamLimits = {
  /** About a quarter of the connection limit, so that watchers cannot lock out other clients. */
  watchersMax: 200,
  /** Under a gigabyte for all readers in the worst case, and normally almost nothing. */
  queueBytesMax: 4 * 1024 * 1024,
  heartbeatMs: HEARTBEAT_MS,
};

export interface StreamOptions<E extends LoggedEvent> {
  /** A function, so that the log can be created for the first reader. */
  readonly log: () => EventLog<E>;
  /** The last event that the reader has read. */
  readonly lastEventId: string | undefined;
  /** Send all retained events first to a reader that is not resuming. */
  readonly fromOldest?: boolean;
  /** The bytes to send for an event, or undefined to skip it. */
  readonly pick: (event: E) => Uint8Array | undefined;
  /** The hint in a `reset` event. */
  readonly resetHint: string;
  /** Initial events for a reader that is not resuming. `position` is a block that only tells the reader this id. */
  readonly greeting?: ((lastId: string, position: string) => string) | undefined;
}

export interface EventStreams {
  /** Throws ConcordError. */
  open<E extends LoggedEvent>(c: HttpContext, options: StreamOptions<E>): Response;
  /** Ends the open streams. Their readers reconnect. */
  readonly closeAll: () => void;
}

/** All streams end when `stopping` is aborted, so that they do not delay the shutdown. */
export function createEventStreams(stopping: AbortSignal, limits: StreamLimits): EventStreams {
  const closers = new Set<() => void>();
  const closeAll = (): void => {
    for (const close of [...closers]) close();
  };
  stopping.addEventListener("abort", closeAll);
  return {
    closeAll,
    open(c, options) {
      const headers = { "content-type": EVENT_STREAM, "cache-control": "no-store, no-transform", "x-accel-buffering": "no" };
      if (c.req.method === "HEAD") return c.body(null, 200, headers);
      if (stopping.aborted) throw new ConcordError("stopping", "this node is stopping");
      if (closers.size >= limits.watchersMax)
        throw new ConcordError("overloaded", `the limit of ${limits.watchersMax} watchers is reached`);
      endWithInput(c.env.incoming, c.env.outgoing);
      // Firefox and Safari ignore an id without data. Programs that read lines do not send this header, and expect no such event.
      const filler = c.req.header("accept") === EVENT_STREAM ? "event: position\ndata: {}\n" : "";
      // Only the body is used: the helper's headers include some that HTTP/2 forbids.
      return respondWithStream(c, streamSSE(c, (stream) => sendEvents(stream, { ...options, filler }, limits, closers)).body!, headers);
    },
  };
}

/** Resolves when the stream should end. While it runs, `closers` holds a function that ends it. */
async function sendEvents<E extends LoggedEvent>(
  stream: SSEStreamingApi,
  { log: logOf, lastEventId, fromOldest = false, pick, resetHint, greeting, filler }: StreamOptions<E> & { readonly filler: string },
  limits: StreamLimits,
  closers: Set<() => void>,
): Promise<void> {
  const log = logOf();
  let queuedBytes = 0;
  let isOpen = true;
  let close: () => void = () => undefined;
  const closed = new Promise<void>((resolve) => {
    close = () => {
      isOpen = false;
      closers.delete(close);
      resolve();
    };
  });
  // Events are rendered once for all readers (event-log.ts), so they are written as bytes rather than with writeSSE().
  const write = (data: string | Uint8Array): void => {
    if (!isOpen) return;
    queuedBytes += data.length;
    void stream.write(data).then(() => (queuedBytes -= data.length));
  };
  const send = (event: E): void => {
    const bytes = pick(event);
    if (bytes === undefined) return;
    if (queuedBytes < limits.queueBytesMax) return write(bytes);
    write(`event: overrun\ndata: {"hint":"the client reads too slowly; reconnect with the id of the last event"}\n\n`);
    close();
  };
  const position = (): string => `id: ${log.lastId}\n${filler}\n`;
  closers.add(close);
  stream.onAbort(close);

  write(`retry: ${RETRY_MS}\n`);
  const known = fromOldest ? log.remembered : [];
  const missed = lastEventId === undefined ? known : log.since(lastEventId);
  if (missed === undefined) write(`id: ${log.lastId}\nevent: reset\ndata: ${JSON.stringify({ hint: resetHint })}\n\n`);
  for (const event of missed ?? known) send(event);
  if (greeting !== undefined && (missed === undefined || lastEventId === undefined)) write(greeting(log.lastId, position()));
  else if (missed !== undefined) write(position());

  const unlisten = log.listen(send);
  // The heartbeat carries the latest id, so that a reader whose filter matches few events keeps its position.
  const heartbeat = setInterval(() => write(`: \n${position()}`), limits.heartbeatMs).unref();
  await closed;
  clearInterval(heartbeat);
  unlisten();
}
