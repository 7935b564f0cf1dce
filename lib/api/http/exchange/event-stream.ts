/**
 * Answers that have no end: server-sent events out of an EventLog, each when it happens.
 *
 * No event is left out in silence. A reader that has missed some we no longer know is sent `reset`. One that reads too slowly is sent
 * `overrun`, and the connection ends; it comes back with the id of the last event that it has read.
 */
import type { IncomingMessage } from "node:http";
import { answer, type Answer } from "./answer.ts";
import type { EventLog, LoggedEvent } from "./event-log.ts";
import { Problem } from "./problem.ts";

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
  /** Throws Problem. */
  open<E extends LoggedEvent>(incoming: Pick<IncomingMessage, "method">, options: StreamOptions<E>): Answer;
}

/** `stopping`: readers are let go then, or a stop would wait for them. */
export function createEventStreams(stopping: AbortSignal, limits: StreamLimits): EventStreams {
  const closers = new Set<() => void>();
  stopping.addEventListener("abort", () => {
    for (const close of [...closers]) close();
  });
  return {
    open(incoming, options) {
      const headers = { "content-type": "text/event-stream", "cache-control": "no-store, no-transform", "x-accel-buffering": "no" };
      if (incoming.method === "HEAD") return answer(undefined, headers);
      if (stopping.aborted) throw new Problem("stopping", "this node is stopping");
      if (closers.size >= limits.watchersMax) throw new Problem("overloaded", `${limits.watchersMax} watch already`);
      return answer(streamOf(options, limits, closers), headers);
    },
  };
}

/**
 * The queue of the stream is the reader's queue, counted in bytes; what is in it stays there until the socket takes it. `closers`: how to let go
 * each that reads; this one adds itself, and takes itself out when it is gone for whatever reason.
 */
function streamOf<E extends LoggedEvent>(
  { log: logOf, lastEventId, fromOldest = false, pick, resetHint, greeting }: StreamOptions<E>,
  limits: StreamLimits,
  closers: Set<() => void>,
): ReadableStream<Uint8Array> {
  const log = logOf();
  let end: () => void = () => undefined;
  return new ReadableStream<Uint8Array>(
    {
      start(controller) {
        let ended = false;
        const push = (text: string | Uint8Array): void => controller.enqueue(typeof text === "string" ? Buffer.from(text, "utf8") : text);
        const tell = (event: E): void => {
          const bytes = ended ? undefined : pick(event);
          if (bytes === undefined) return;
          if ((controller.desiredSize ?? 0) > 0) return push(bytes);
          push(`event: overrun\ndata: {"hint":"what is read comes slower than what changes; come back with the id of the last event"}\n\n`);
          close();
        };
        const unlisten = log.listen(tell);
        // With the id of what was passed over too: who reads few of the events would otherwise lose its place to the others.
        const beat = setInterval(() => push(`: \nid: ${log.lastId}\n\n`), limits.heartbeatMs);
        beat.unref();
        const close = (): void => {
          if (ended) return;
          end();
          controller.close();
        };
        end = () => {
          if (ended) return;
          ended = true;
          clearInterval(beat);
          unlisten();
          closers.delete(close);
        };
        closers.add(close);
        push(`retry: ${RETRY_MS}\n`);
        const known = fromOldest ? log.remembered : [];
        const missed = lastEventId === undefined ? known : log.since(lastEventId);
        if (missed === undefined) push(`id: ${log.lastId}\nevent: reset\ndata: ${JSON.stringify({ hint: resetHint })}\n\n`);
        for (const event of missed ?? known) tell(event);
        if (ended) return;
        if (greeting !== undefined && (missed === undefined || lastEventId === undefined)) push(greeting(log.lastId));
        else if (missed !== undefined) push(`id: ${log.lastId}\n\n`);
      },
      cancel: () => end(),
    },
    { highWaterMark: limits.queueBytesMax, size: (chunk) => chunk.length },
  );
}
