/** One watch on a shared stream (shared-watch.ts). It keeps the events that its reader has not taken yet. */
import type { Nodes } from "../nodes.ts";
import { onAbort } from "../signals.ts";
import type { Change, LiveWatchOptions, WatchState } from "../types.ts";
import { changeOf, type OpenWatch, type StreamEvent } from "../watch.ts";

/** With more unread text, a watch gets `reset` instead. A node keeps as much for a reader that reconnects. */
const UNREAD_CHARS_MAX = 16 * 1024 * 1024;

export class Subscription implements OpenWatch {
  readonly prefix: string;
  readonly retryDenied: boolean;
  readonly opened: Promise<void>;
  state: WatchState = "connecting";
  node: string | undefined;
  run: string | undefined;
  /** Whether `opened` has resolved. It stays true while the stream reconnects. */
  isOpen = false;
  readonly #nodes: Nodes;
  readonly #onState: LiveWatchOptions["onState"];
  readonly #leave: () => void;
  #settle!: { resolve(): void; reject(error: unknown): void };
  #unread: StreamEvent[] = [];
  #unreadChars = 0;
  #failure: { readonly error: unknown } | undefined;
  /** Resumes the reader if it waits for an event. */
  #wake = (): void => undefined;

  constructor(nodes: Nodes, { prefix = "", signal, onState, retryDenied = false }: LiveWatchOptions, leave: () => void) {
    this.prefix = prefix;
    this.retryDenied = retryDenied;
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

  open(stream: Pick<OpenWatch, "state" | "node" | "run">): void {
    this.isOpen = true;
    this.setState(stream.state, stream);
    this.#settle.resolve();
  }

  setState(state: WatchState, { node, run }: Pick<OpenWatch, "node" | "run"> = this): void {
    this.node = node;
    this.run = run;
    if (this.state === state || this.#isClosed()) return;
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
    if (!this.#isClosed()) this.#failure = { error };
    this.#settle.reject(error);
    this.close();
  }

  readonly close = (): void => {
    this.#settle.reject(new DOMException("the watch was closed", "AbortError"));
    this.setState("closed");
    this.#leave();
    this.#wake();
  };

  async *[Symbol.asyncIterator](): AsyncGenerator<Change<unknown>> {
    try {
      while (!this.#isClosed()) {
        if (this.#unread.length === 0) await new Promise<void>((resolve) => (this.#wake = resolve));
        this.#unreadChars = 0;
        for (const event of this.#unread.splice(0)) {
          if (this.#isClosed()) break;
          yield changeOf(event, this.#nodes.codec)!;
        }
      }
      if (this.#failure !== undefined) throw this.#failure.error;
    } finally {
      this.close();
    }
  }

  #isClosed(): boolean {
    return this.state === "closed";
  }
}
