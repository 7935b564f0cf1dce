/**
 * GET /v1/watch as an async iterator that reconnects. If the stream breaks or is idle for too long, it resumes after the last event, on the
 * same node or the next one. A node that cannot resume from that point sends `reset`.
 *
 * A node that is cut off from its peers looks the same as an idle one, so the client polls its status. If the node reaches at most half of
 * the cluster, or stops responding, the watch moves to a better connected node. If there is none, it stays and reports `behind`.
 * It does the same when a node says that changes of agreed keys do not reach it.
 */
import { ClientError } from "./error.ts";
import type { Stream } from "./node-request.ts";
import { reachableShare, type Nodes } from "./nodes.ts";
import { onAbort, pause } from "./signals.ts";
import type { Change, LiveWatch, LiveWatchOptions, WatchState } from "./types.ts";
import { queryOf, typeOf, type WireValue, type ValueCodec } from "./value.ts";

/** Three heartbeat intervals. */
const IDLE_TIMEOUT_MS = 15_000;

/** Exponential backoff for reconnects. The cap is low because a restart takes only seconds and a user may be waiting. */
const PAUSE_MS = 250;
const PAUSE_MS_MAX = 2_000;

/** Varies by a half in both directions, so that the clients of a node that has died do not all return at the same moment. */
export function backoffMs(failures: number): number {
  return Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** failures) * (0.5 + Math.random());
}

/** No node knows this id, so it sends `reset`. A stream that broke before its first event may have missed changes too. */
const UNKNOWN_ID = "unknown";

/** Errors that a retry cannot fix. */
const FINAL: ReadonlySet<string> = new Set(["invalid", "no-such-route", "too-large"]);

const DENIED: ReadonlySet<string> = new Set(["no-token", "not-allowed"]);

export function isFinal(error: unknown, retryDenied = false): boolean {
  return !(error instanceof ClientError) || FINAL.has(error.code) || (DENIED.has(error.code) && !retryDenied);
}

export interface OpenWatch extends LiveWatch<unknown>, Pick<Stream, "run"> {}

export function createWatch(nodes: Nodes): (options?: LiveWatchOptions) => OpenWatch {
  return (options = {}) => followEvents(nodes, options, (event) => changeOf(event, nodes.codec));
}

export interface EventFollower<T> extends Omit<OpenWatch, typeof Symbol.asyncIterator>, AsyncIterable<T> {}

export interface FollowOptions extends LiveWatchOptions {
  /** Narrows `prefix` to the keys that start with one of these. */
  readonly prefixes?: readonly string[] | undefined;
  /** Resumes after the event with this id. */
  readonly after?: string | undefined;
  /** Called before each reconnect with the error, or with undefined if the node ended the stream. Also when changes are delayed. */
  readonly onBreak?: ((reason: unknown) => void) | undefined;
}

/** Yields the watch's events as converted by `read`, skipping those for which it returns undefined. */
export function followEvents<T>(nodes: Nodes, options: FollowOptions, read: (event: StreamEvent) => T | undefined): EventFollower<T> {
  const { prefix = "", prefixes, after, signal, onState, onBreak, retryDenied, values } = options;
  const controller = new AbortController();
  const stop = (): void => controller.abort(signal?.reason);
  if (signal?.aborted === true) stop();
  const stopListening = onAbort(signal, stop);
  let stream: Stream | undefined;
  let stopWatchingConnectivity = (): void => undefined;
  let state: WatchState = "connecting";
  const setState = (next: WatchState): void => {
    if (state === next || state === "closed") return;
    state = next;
    onState?.(next);
  };
  const path = `/v1/watch${queryOf({ prefix, prefixes: prefixes && JSON.stringify(prefixes), values: values === false && "false" })}`;
  const open = async (lastId: string | undefined): Promise<Stream> => {
    const headers = lastId === undefined ? {} : { "last-event-id": lastId };
    stream = await nodes.open({ method: "GET", path, headers, signal: controller.signal, accepted: [200] }, IDLE_TIMEOUT_MS);
    if (controller.signal.aborted) stream.close();
    else setState("live");
    return stream;
  };
  // The caller may stop iterating after closing the watch, so release everything here that would keep the process alive.
  controller.signal.addEventListener("abort", () => {
    stream?.close();
    stopWatchingConnectivity();
  });
  const first = open(after);
  let closed = false;
  const close = (): void => {
    closed = true;
    setState("closed");
    stopListening();
    controller.abort();
  };
  const opened = first.then(() => undefined);
  opened.catch(() => undefined);

  const events = async function* (): AsyncGenerator<T> {
    let lastId = after;
    const moveOn = createMover(nodes);
    try {
      for (let current = await first; ; current = await reopen(open, lastId ?? UNKNOWN_ID, controller.signal, retryDenied)) {
        let isDelayed = false;
        stopWatchingConnectivity = watchConnectivity(nodes, current, (next) => setState(isDelayed ? "behind" : next));
        let reason: unknown;
        try {
          for await (const event of readEvents(current.chunks)) {
            lastId = event.id;
            if (event.event === "unavailable" || event.event === "available") {
              isDelayed = event.event === "unavailable";
              setState(isDelayed ? "behind" : "live");
              if (!isDelayed) continue;
              reason = new ClientError("unavailable", (JSON.parse(event.data) as { readonly why: string }).why);
              if (moveOn(current.node)) break;
              onBreak?.(reason);
              reason = undefined;
              continue;
            }
            const item = read(event);
            if (item !== undefined) yield item;
          }
        } catch (error) {
          if (isMalformedData(error)) throw error;
          reason = error;
        } finally {
          stopWatchingConnectivity();
          current.close();
        }
        signal?.throwIfAborted();
        setState("reconnecting");
        onBreak?.(reason);
      }
    } catch (error) {
      if (!closed) throw error;
    } finally {
      close();
    }
  };
  return {
    opened,
    close,
    [Symbol.asyncIterator]: events,
    get state() {
      return state;
    },
    get node() {
      return stream?.node;
    },
    get run() {
      return stream?.run;
    },
  };
}

/** Returns a function that prefers the next node. It returns false once all have been tried in quick succession. */
export function createMover(nodes: Nodes): (from: string) => boolean {
  const { addresses } = nodes;
  let moves = 0;
  let movedMs = 0;
  return (from) => {
    if (performance.now() - movedMs > IDLE_TIMEOUT_MS) moves = 0;
    if (++moves >= addresses.length) return false;
    movedMs = performance.now();
    nodes.prefer(addresses[(addresses.indexOf(from) + 1) % addresses.length]!);
    return true;
  };
}

/** Malformed data is not a connection problem: reconnecting would only deliver it again. */
function isMalformedData(error: unknown): boolean {
  return error instanceof SyntaxError;
}

export function changeOf({ event, data }: StreamEvent, codec: ValueCodec): Change<unknown> | undefined {
  if (event === "reset") return { kind: "reset" };
  if (event !== "put" && event !== "delete" && event !== "expire") return undefined;
  const payload = codec.parse(data) as WireValue & { readonly key: string; readonly token: string; readonly siblings?: number };
  const { key, token, siblings = 1 } = payload;
  return event === "put"
    ? { kind: "put", key, value: codec.valueOf(payload), type: payload.type, contentType: typeOf(payload), siblings, token }
    : { kind: event, key, token };
}

async function reopen(
  open: (lastId: string) => Promise<Stream>,
  lastId: string,
  signal: AbortSignal,
  retryDenied = false,
): Promise<Stream> {
  for (let failures = 0; ; failures++) {
    await pause(backoffMs(failures), signal);
    try {
      return await open(lastId);
    } catch (error) {
      if (isFinal(error, retryDenied)) throw error;
    }
  }
}

/** The same as a node's heartbeat interval. */
const POLL_INTERVAL_MS = 5_000;

/** Polls the watched node's connectivity, and closes the stream if a better node exists. Returns a function that stops polling. */
export function watchConnectivity(
  nodes: Nodes,
  stream: Stream,
  report: (state: "live" | "behind") => void,
  everyMs = POLL_INTERVAL_MS,
): () => void {
  const polling = new AbortController();
  const run = async (): Promise<void> => {
    for (;;) {
      await pause(everyMs, polling.signal);
      const share = await reachableShare(nodes, stream.node, polling.signal);
      if (share > 1 / 2) {
        report("live");
        continue;
      }
      const better = await findBetterConnected(nodes, stream.node, share, polling.signal);
      if (better === undefined) {
        report("behind");
        continue;
      }
      nodes.prefer(better);
      stream.close();
      return;
    }
  };
  // The loop rejects when it is aborted.
  run().catch(() => undefined);
  return () => polling.abort();
}

export async function findBetterConnected(nodes: Nodes, watched: string, share: number, signal: AbortSignal): Promise<string | undefined> {
  const others = nodes.addresses.filter((address) => address !== watched);
  const shares = await Promise.all(others.map((address) => reachableShare(nodes, address, signal, 0)));
  const best = Math.max(...shares);
  return best > share ? others[shares.indexOf(best)] : undefined;
}

export interface StreamEvent {
  /** The most recent event ID in the stream. */
  readonly id: string;
  /** The event type. Default: "message". */
  readonly event: string;
  /** "" for a heartbeat. */
  readonly data: string;
}

/** Well above the largest event, which contains a 1 MiB value in base64. */
const EVENT_CHARS_MAX = 16 * 1024 * 1024;

/**
 * Parses server-sent events. Events without data (heartbeats) are yielded too, because they carry an ID. A truncated event is dropped.
 * Throws `not-a-node` if an event exceeds the size limit.
 */
export async function* readEvents(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<StreamEvent> {
  const decoder = new TextDecoder();
  let text = "";
  let id = "";
  for await (const chunk of chunks) {
    text += decoder.decode(chunk, { stream: true });
    for (;;) {
      const end = /\r\n\r\n|\n\n|\r\r/.exec(text);
      if (end === null) break;
      const event = parseEvent(text.slice(0, end.index), id);
      text = text.slice(end.index + end[0].length);
      id = event.id;
      yield event;
    }
    if (text.length > EVENT_CHARS_MAX) throw new ClientError("not-a-node", `an event exceeds ${EVENT_CHARS_MAX} characters`);
  }
}

function parseEvent(block: string, lastId: string): StreamEvent {
  let id = lastId;
  let event = "message";
  const data: string[] = [];
  for (const line of block.split(/\r\n|\n|\r/)) {
    const [, name = "", value = ""] = /^([^:]*):? ?([\s\S]*)$/.exec(line) ?? [];
    if (name === "id" && !value.includes("\0")) id = value;
    else if (name === "event") event = value;
    else if (name === "data") data.push(value);
  }
  return { id, event, data: data.join("\n") };
}
