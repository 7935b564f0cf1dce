/**
 * GET /v1/watch as an iterator that goes on: when the stream breaks, or has been silent for too long, it is opened again after the last
 * event that was read, at the same node or at the next one. A node that cannot go on from there says so, and the watcher is told: `reset`.
 *
 * A node that is cut off from its peers has nothing to tell and looks like one where nothing happens. So it is asked now and then whom it hears. When it hears
 * half of the nodes or fewer, or does not answer any more, the others are asked the same, and the watch moves on to one that hears more. When there is
 * none it stays, and says that it is behind.
 */
import { ClientError } from "./error.ts";
import type { Stream } from "./exchange.ts";
import { shareHeard, type Nodes } from "./nodes.ts";
import { onAbort, pause } from "./signals.ts";
import type { Change, LiveWatch, LiveWatchOptions, WatchState } from "./types.ts";
import { encodeText, typeOf, type Carried, type ValueForm } from "./value.ts";

/** Three heartbeats of a node. */
const SILENCE_MS_MAX = 15_000;

/** From the first try to the last, doubled each time: a restart takes seconds, and somebody may be looking at a page meanwhile. */
const PAUSE_MS = 250;
const PAUSE_MS_MAX = 2_000;

/** Refusals that waiting does not change. */
const FINAL: ReadonlySet<string> = new Set(["invalid", "no-token", "not-allowed", "no-such-route", "too-large"]);

export function isFinal(error: unknown): boolean {
  return !(error instanceof ClientError) || FINAL.has(error.code);
}

export function createWatch(nodes: Nodes): (options?: LiveWatchOptions) => LiveWatch<unknown> {
  return (options = {}) => followEvents(nodes, options, (event) => changeOf(event, nodes.form));
}

export interface EventFollower<T> extends Omit<LiveWatch<unknown>, typeof Symbol.asyncIterator>, AsyncIterable<T> {}

export interface FollowOptions extends LiveWatchOptions {
  /** Hears why a stream ended, before it is opened again; undefined when the node ended it. */
  readonly onBreak?: ((why: unknown) => void) | undefined;
}

/** What `read` makes of the events of a watch, without those of which it makes nothing. */
export function followEvents<T>(nodes: Nodes, options: FollowOptions, read: (event: StreamEvent) => T | undefined): EventFollower<T> {
  const { prefix = "", signal, onState, onBreak } = options;
  const controller = new AbortController();
  const stop = (): void => controller.abort(signal?.reason);
  if (signal?.aborted === true) stop();
  const stopListening = onAbort(signal, stop);
  let stream: Stream | undefined;
  let stopWatchingConnectivity = (): void => undefined;
  let state: WatchState = "connecting";
  const turn = (next: WatchState): void => {
    if (state === next || state === "closed") return;
    state = next;
    onState?.(next);
  };
  const path = `/v1/watch?prefix=${encodeText(prefix)}`;
  const open = async (lastId: string | undefined): Promise<Stream> => {
    const headers = lastId === undefined ? {} : { "last-event-id": lastId };
    stream = await nodes.open({ method: "GET", path, headers, signal: controller.signal, accepted: [200] }, SILENCE_MS_MAX);
    if (controller.signal.aborted) stream.close();
    else turn("live");
    return stream;
  };
  // Whoever closes a watch need not read on: nothing may stay behind that keeps a program from ending.
  controller.signal.addEventListener("abort", () => {
    stream?.close();
    stopWatchingConnectivity();
  });
  const first = open(undefined);
  let closed = false;
  const close = (): void => {
    closed = true;
    turn("closed");
    stopListening();
    controller.abort();
  };
  const opened = first.then(() => undefined);
  opened.catch(() => undefined);

  const events = async function* (): AsyncGenerator<T> {
    let lastId: string | undefined;
    try {
      for (let current = await first; ; current = await reopen(open, lastId, controller.signal)) {
        stopWatchingConnectivity = watchConnectivity(nodes, current, turn);
        let why: unknown;
        try {
          for await (const event of readEvents(current.chunks)) {
            lastId = event.id;
            const made = read(event);
            if (made !== undefined) yield made;
          }
        } catch (error) {
          if (isFault(error)) throw error;
          why = error;
        } finally {
          stopWatchingConnectivity();
          current.close();
        }
        signal?.throwIfAborted();
        turn("reconnecting");
        onBreak?.(why);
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
  };
}

/** Data that cannot be read is no break in the line: to come back would only meet it again. */
function isFault(error: unknown): boolean {
  return error instanceof SyntaxError;
}

function changeOf({ event, data }: StreamEvent, form: ValueForm): Change<unknown> | undefined {
  if (event === "reset") return { kind: "reset" };
  if (event !== "put" && event !== "delete" && event !== "expire") return undefined;
  const told = form.parse(data) as Carried & { readonly key: string; readonly token: string };
  const { key, token } = told;
  return event === "put" ? { kind: "put", key, value: form.valueOf(told), contentType: typeOf(told), token } : { kind: event, key, token };
}

async function reopen(
  open: (lastId: string | undefined) => Promise<Stream>,
  lastId: string | undefined,
  signal: AbortSignal,
): Promise<Stream> {
  for (let pauseMs = PAUSE_MS; ; pauseMs = Math.min(PAUSE_MS_MAX, pauseMs * 2)) {
    await pause(pauseMs, signal);
    try {
      return await open(lastId);
    } catch (error) {
      if (isFinal(error)) throw error;
    }
  }
}

/** As often as a node sends a sign of life. */
const LOOK_EVERY_MS = 5_000;

/** Returns how to stop. */
export function watchConnectivity(
  nodes: Nodes,
  stream: Stream,
  tell: (state: "live" | "behind") => void,
  everyMs = LOOK_EVERY_MS,
): () => void {
  const over = new AbortController();
  const run = async (): Promise<void> => {
    for (;;) {
      await pause(everyMs, over.signal);
      const hears = await shareHeard(nodes, stream.node, over.signal);
      if (hears > 1 / 2) {
        tell("live");
        continue;
      }
      const better = await findBetterConnected(nodes, stream.node, hears, over.signal);
      if (better === undefined) {
        tell("behind");
        continue;
      }
      nodes.prefer(better);
      stream.close();
      return;
    }
  };
  // It ends by being stopped.
  run().catch(() => undefined);
  return () => over.abort();
}

async function findBetterConnected(nodes: Nodes, watched: string, hears: number, signal: AbortSignal): Promise<string | undefined> {
  const others = nodes.addresses.filter((address) => address !== watched);
  const shares = await Promise.all(others.map((address) => shareHeard(nodes, address, signal, 0)));
  const best = Math.max(...shares);
  return best > hears ? others[shares.indexOf(best)] : undefined;
}

export interface StreamEvent {
  /** The last id that the stream has named. */
  readonly id: string;
  /** "message" when the stream names none. */
  readonly event: string;
  /** "" for a heartbeat. */
  readonly data: string;
}

/** One event: a value of a mebibyte as base64, and room. */
const EVENT_CHARS_MAX = 16 * 1024 * 1024;

/**
 * Server-sent events as they arrive. One without data is given too, because it carries an id: a node sends it as a sign of life. One that is cut off is not.
 * Throws `not-a-node` for an event without an end.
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
    if (text.length > EVENT_CHARS_MAX) throw new ClientError("not-a-node", `an event of over ${EVENT_CHARS_MAX} characters`);
  }
}

function parseEvent(block: string, lastId: string): StreamEvent {
  let [id, event] = [lastId, "message"];
  const data: string[] = [];
  for (const line of block.split(/\r\n|\n|\r/)) {
    const [, name = "", value = ""] = /^([^:]*):? ?([\s\S]*)$/.exec(line) ?? [];
    if (name === "id" && !value.includes("\0")) id = value;
    else if (name === "event") event = value;
    else if (name === "data") data.push(value);
  }
  return { id, event, data: data.join("\n") };
}
