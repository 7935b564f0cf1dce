/**
 * Lets many watches of one database share one stream. A browser opens at most six connections to a host, so a stream for each watch would
 * leave none for calls.
 *
 * The stream asks for the prefixes of all its watches. When a watch needs another prefix, the stream is opened again after its last event,
 * so the others miss nothing.
 */
import { ClientError } from "../error.ts";
import type { Nodes } from "../nodes.ts";
import { onAbort, pause } from "../signals.ts";
import type { Change, LiveWatch, LiveWatchOptions, WatchState } from "../types.ts";
import { encodeText } from "../value.ts";
import { changeOf, createWatch, followEvents, isFinal, type EventFollower, type StreamEvent } from "../watch.ts";

export type WatchCall = (options?: LiveWatchOptions) => LiveWatch<unknown>;

/** Watches with a stream of their own, on which an unread one costs no memory. The tabs of a browser share its six connections. */
const OWN_STREAMS_MAX = "location" in globalThis ? 0 : 4;

/** With more unread text, a watch gets `reset` instead. A node keeps as much for a reader that reconnects. */
const UNREAD_CHARS_MAX = 16 * 1024 * 1024;

/** Proxies limit a URL to about 8 kB. With more prefixes, the stream asks for their common start. */
const PREFIXES_CHARS_MAX = 6_000;

const RETRY_MS = 500;

export function createSharingWatch(nodes: Nodes): WatchCall {
  const alone = createWatch(nodes);
  const shared = new SharedStream(nodes);
  let own = 0;
  return (options = {}) => {
    if (own >= OWN_STREAMS_MAX) return shared.add(options);
    own++;
    let isCounted = true;
    const release = (): void => {
      if (isCounted) own--;
      isCounted = false;
      stopListening();
    };
    const stopListening = onAbort(options.signal, release);
    const onState = (state: WatchState): void => {
      if (state === "closed") release();
      options.onState?.(state);
    };
    const watch = alone({ ...options, onState });
    watch.opened.catch(release);
    return watch;
  };
}

class SharedStream {
  readonly #nodes: Nodes;
  readonly #watches = new Set<Subscription>();
  /** Undefined between two streams. */
  #stream: { readonly events: EventFollower<StreamEvent>; readonly prefixes: readonly string[] } | undefined;
  #isRunning = false;
  /** A node of 0.6.0 or older takes only one prefix. */
  #takesPrefixes = true;
  /** Aborts when the last watch has left. */
  #idle = new AbortController();

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  add(options: LiveWatchOptions): LiveWatch<unknown> {
    encodeText(options.prefix ?? "");
    const watch: Subscription = new Subscription(this.#nodes, options, () => this.#remove(watch));
    if (options.signal?.aborted === true) {
      watch.fail(options.signal.reason);
      return watch;
    }
    this.#watches.add(watch);
    const current = this.#stream;
    const isCovered = current?.prefixes.some((prefix) => watch.prefix.startsWith(prefix)) === true;
    if (!isCovered) this.#endStream();
    // A stream that is not open yet, or not any more, opens the watch with its next event.
    else if (current.events.state === "live" && [...this.#watches].some(({ isOpen }) => isOpen)) watch.open(current.events);
    if (!this.#isRunning) void this.#run();
    return watch;
  }

  #remove(watch: Subscription): void {
    if (!this.#watches.delete(watch) || this.#watches.size > 0) return;
    this.#endStream();
    this.#idle.abort();
  }

  #endStream(): void {
    const stream = this.#stream;
    this.#stream = undefined;
    stream?.events.close();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    const position: { lastId?: string | undefined } = {};
    // Watches that are made together open one stream.
    await Promise.resolve();
    while (this.#watches.size > 0) {
      this.#idle = new AbortController();
      if (![...this.#watches].some(({ isOpen }) => isOpen)) position.lastId = undefined;
      await this.#follow(position).catch((error: unknown) => this.#onFailure(error));
    }
    this.#isRunning = false;
  }

  /** Resolves when the stream is no longer the one that the watches need. */
  async #follow(position: { lastId?: string | undefined }): Promise<void> {
    const prefixes = [...new Set(Array.from(this.#watches, ({ prefix }) => prefix))];
    const onState = (state: WatchState): void => {
      if (state === "closed" || this.#stream?.events !== events) return;
      for (const watch of this.#watches) if (watch.isOpen) watch.setState(state, events.node);
    };
    const isListed = this.#takesPrefixes && prefixes.length > 1 && encodeText(JSON.stringify(prefixes)).length <= PREFIXES_CHARS_MAX;
    const prefix = commonStartOf(prefixes);
    const options = { prefix, prefixes: isListed ? prefixes : undefined, after: position.lastId, onState };
    const events: EventFollower<StreamEvent> = followEvents(this.#nodes, options, (event) => event);
    this.#stream = { events, prefixes: isListed ? prefixes : [prefix] };
    for await (const event of events) {
      if (this.#stream?.events !== events) return;
      position.lastId = event.id;
      const key = event.event === "reset" ? undefined : keyIn(event);
      for (const watch of this.#watches) {
        // A watch that opens now has missed nothing, so it needs no reset.
        if (event.event === "reset" ? watch.isOpen : key?.startsWith(watch.prefix) === true) watch.receive(event);
        if (!watch.isOpen) watch.open(events);
      }
    }
  }

  /** A watch that has never opened fails like one with its own stream. The others wait for a node. */
  async #onFailure(error: unknown): Promise<void> {
    this.#stream = undefined;
    if (this.#takesPrefixes && error instanceof ClientError && error.field === "prefixes") {
      this.#takesPrefixes = false;
      return;
    }
    for (const watch of [...this.#watches]) {
      if (watch.isOpen && !isFinal(error)) watch.setState("reconnecting", watch.node);
      else watch.fail(error);
    }
    await pause(RETRY_MS, this.#idle.signal).catch(() => undefined);
  }
}

function keyIn({ event, data }: StreamEvent): string | undefined {
  return event === "put" || event === "delete" || event === "expire" ? (JSON.parse(data) as { readonly key: string }).key : undefined;
}

function commonStartOf(prefixes: readonly string[]): string {
  const characters = Array.from(prefixes[0]!);
  while (!prefixes.every((prefix) => prefix.startsWith(characters.join("")))) characters.pop();
  return characters.join("");
}

/** One watch on a shared stream. It keeps the events that its reader has not taken yet. */
class Subscription implements LiveWatch<unknown> {
  readonly prefix: string;
  readonly opened: Promise<void>;
  state: WatchState = "connecting";
  node: string | undefined;
  isOpen = false;
  readonly #nodes: Nodes;
  readonly #onState: LiveWatchOptions["onState"];
  readonly #leave: () => void;
  #settle!: { resolve(): void; reject(error: unknown): void };
  #unread: StreamEvent[] = [];
  #unreadChars = 0;
  #failure: { readonly error: unknown } | undefined;
  #wake = (): void => undefined;

  constructor(nodes: Nodes, { prefix = "", signal, onState }: LiveWatchOptions, leave: () => void) {
    this.prefix = prefix;
    this.#nodes = nodes;
    this.#onState = onState;
    this.opened = new Promise((resolve, reject) => (this.#settle = { resolve, reject }));
    this.opened.catch(() => undefined);
    const stopListening = onAbort(signal, () => this.fail(signal?.reason));
    this.#leave = () => {
      stopListening();
      leave();
    };
  }

  open({ state, node }: Pick<LiveWatch<unknown>, "state" | "node">): void {
    this.isOpen = true;
    this.setState(state, node);
    this.#settle.resolve();
  }

  setState(state: WatchState, node: string | undefined): void {
    this.node = node;
    if (this.state === state || this.state === "closed") return;
    this.state = state;
    // A listener that throws must not end the stream of the other watches.
    queueMicrotask(() => this.#onState?.(state));
  }

  receive(event: StreamEvent): void {
    this.#unreadChars += event.data.length;
    if (this.#unreadChars <= UNREAD_CHARS_MAX) this.#unread.push(event);
    else {
      this.#unread = [{ id: event.id, event: "reset", data: "" }];
      this.#unreadChars = 0;
    }
    this.#wake();
  }

  fail(error: unknown): void {
    if (this.state !== "closed") this.#failure = { error };
    this.#settle.reject(error);
    this.close();
  }

  readonly close = (): void => {
    this.#settle.reject(new DOMException("the watch was closed", "AbortError"));
    this.setState("closed", this.node);
    this.#leave();
    this.#wake();
  };

  async *[Symbol.asyncIterator](): AsyncGenerator<Change<unknown>> {
    try {
      while (this.state !== "closed") {
        if (this.#unread.length === 0) await new Promise<void>((resolve) => (this.#wake = resolve));
        this.#unreadChars = 0;
        for (const event of this.#unread.splice(0)) if ((this.state as WatchState) !== "closed") yield changeOf(event, this.#nodes.codec)!;
      }
      if (this.#failure !== undefined) throw this.#failure.error;
    } finally {
      this.close();
    }
  }
}
