/**
 * Server-sent events from an EventLog, written with Hono's streaming helper.
 *
 * No event is skipped silently. A reader that missed events which are no longer in the log gets `reset`. A reader that is too slow gets
 * `overrun` and is disconnected; it reconnects with the id of the last event that it read.
 */
import type { Context } from "hono";
import { streamSSE, type SSEStreamingApi } from "hono/streaming";
import { answer, type Answer } from "./answer.ts";
import type { EventLog, LoggedEvent } from "./event-log.ts";
import { ApiError } from "./problem.ts";

/** Shorter than what proxies take for silence, and than the server's own deadline (server.ts), which counts from the last byte. */
const HEARTBEAT_MS = 5_000;

/** How long a client is to wait before it comes back. */
const RETRY_MS = 1_000;

export interface StreamLimits {
  /** Readers at the same time. */
  readonly watchersMax: number;
  /** Bytes that wait for one reader. */
  readonly queueBytesMax: number;
  readonly heartbeatMs: number;
}

export const STREAM_LIMITS: StreamLimits = {
  /** A fourth of the connections that the server takes, so that they cannot shut everybody else out. */
  watchersMax: 200,
  /** For all of them together: under a gigabyte in the worst case, and next to nothing in the usual one. */
  queueBytesMax: 4 * 1024 * 1024,
  heartbeatMs: HEARTBEAT_MS,
};

export interface StreamOptions<E extends LoggedEvent> {
  /** Made when the first reader is there. */
  readonly log: () => EventLog<E>;
  /** The last event that the reader has read. */
  readonly lastEventId: string | undefined;
  /** A reader that does not go on from somewhere is sent all that is remembered first. */
  readonly fromOldest?: boolean;
  /** What this reader is sent of an event; undefined for one that it did not ask for. */
  readonly pick: (event: E) => Uint8Array | undefined;
  /** What to do when events are missing. */
  readonly resetHint: string;
  /** For a reader that does not go on from somewhere: events of its own, after which the log's follow. */
  readonly greeting?: ((lastId: string) => string) | undefined;
}

export interface EventStreams {
  /** Throws ApiError. */
  open<E extends LoggedEvent>(c: Context, options: StreamOptions<E>): Answer;
}

/** `stopping`: readers are let go then, or a stop would wait for them. */
export function createEventStreams(stopping: AbortSignal, limits: StreamLimits): EventStreams {
  const closers = new Set<() => void>();
  stopping.addEventListener("abort", () => {
    for (const close of [...closers]) close();
  });
  return {
    open(c, options) {
      const headers = { "content-type": "text/event-stream", "cache-control": "no-store, no-transform", "x-accel-buffering": "no" };
      if (c.req.method === "HEAD") return answer(undefined, headers);
      if (stopping.aborted) throw new ApiError("stopping", "this node is stopping");
      if (closers.size >= limits.watchersMax) throw new ApiError("overloaded", `${limits.watchersMax} watch already`);
      // Only the body is used: the helper's headers include some that HTTP/2 forbids.
      return answer(streamSSE(c, (stream) => sendEvents(stream, options, limits, closers)).body!, headers);
    },
  };
}

/** Resolves when the stream should end. While it runs, `closers` holds a function that ends it. */
async function sendEvents<E extends LoggedEvent>(
  stream: SSEStreamingApi,
  { log: logOf, lastEventId, fromOldest = false, pick, resetHint, greeting }: StreamOptions<E>,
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
    write(`event: overrun\ndata: {"hint":"what is read comes slower than what changes; come back with the id of the last event"}\n\n`);
    close();
  };
  closers.add(close);
  stream.onAbort(close);

  write(`retry: ${RETRY_MS}\n`);
  const known = fromOldest ? log.remembered : [];
  const missed = lastEventId === undefined ? known : log.since(lastEventId);
  if (missed === undefined) write(`id: ${log.lastId}\nevent: reset\ndata: ${JSON.stringify({ hint: resetHint })}\n\n`);
  for (const event of missed ?? known) send(event);
  if (greeting !== undefined && (missed === undefined || lastEventId === undefined)) write(greeting(log.lastId));
  else if (missed !== undefined) write(`id: ${log.lastId}\n\n`);

  const unlisten = log.listen(send);
  // The heartbeat carries the latest id, so that a reader whose filter matches few events keeps its position.
  const heartbeat = setInterval(() => write(`: \nid: ${log.lastId}\n\n`), limits.heartbeatMs).unref();
  await closed;
  clearInterval(heartbeat);
  unlisten();
}
