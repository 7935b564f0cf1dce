/**
 * The keys of a prefix as a map in the program, kept up to date by a watch: reading it costs no request.
 *
 * It is filled by a list from the node that is watched. When the watch has missed something (a break, another node) it is filled again, and
 * goes on showing what it had until that is done.
 */
import { ClientError } from "./error.ts";
import { listKeys } from "./list.ts";
import type { Nodes } from "./nodes.ts";
import { onAbort, pause } from "./signals.ts";
import type { Calls, Change, LiveWatch, Mirror, MirrorOptions, WatchState } from "./types.ts";
import { createWatch, isFinal } from "./watch.ts";

type Store = Pick<Calls<Record<string, unknown>>, "read">;

const KEYS_MAX = 100_000;

/** Between two tries to fill it. */
const AGAIN_MS = 500;

export function createMirror(nodes: Nodes, store: Store): (options?: MirrorOptions) => Mirror<unknown> {
  return (options = {}) => new LiveMap(nodes, store, options);
}

class LiveMap implements Mirror<unknown> {
  readonly ready: Promise<void>;
  readonly #nodes: Nodes;
  readonly #store: Store;
  readonly #prefix: string;
  readonly #contents: Contents;
  readonly #watch: LiveWatch<unknown>;
  readonly #closing = new AbortController();
  readonly #listeners = new Set<() => void>();
  #isTelling = false;
  #wasFilled = false;
  #failure: unknown;

  constructor(nodes: Nodes, store: Store, { prefix = "", signal, keysMax = KEYS_MAX }: MirrorOptions) {
    this.#nodes = nodes;
    this.#store = store;
    this.#prefix = prefix;
    this.#contents = new Contents(keysMax);
    const close = (): void => this.#closing.abort(signal?.reason);
    if (signal?.aborted === true) close();
    this.#closing.signal.addEventListener("abort", onAbort(signal, close));
    this.#watch = createWatch(nodes)({ prefix, signal: this.#closing.signal, onState: () => this.#tell() });
    this.ready = new Promise((resolve, reject) => {
      const end = (error: Error): void => {
        if (!this.#closing.signal.aborted) this.#failure = error;
        reject(error);
        this.close();
      };
      const fill = (): void => void this.#fill().then((isFilled) => void (isFilled && resolve()), end);
      this.#watch.opened.then(fill, end);
      this.#follow(fill).catch(end);
    });
    // Whoever does not wait for it finds the same in `failure`.
    this.ready.catch(() => undefined);
  }

  get state(): WatchState {
    if (this.#closing.signal.aborted) return "closed";
    if (!this.#wasFilled) return "connecting";
    return this.#contents.isFilling ? "reconnecting" : this.#watch.state;
  }

  get failure(): unknown {
    return this.#failure;
  }

  subscribe(listener: () => void): () => void {
    // Of its own, so that one who comes twice is called twice, and leaves alone.
    const own = (): void => listener();
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }

  close(): void {
    this.#closing.abort();
  }

  get size(): number {
    return this.#contents.shown.size;
  }

  get(key: string): unknown {
    return this.#contents.shown.get(key);
  }

  has(key: string): boolean {
    return this.#contents.shown.has(key);
  }

  keys(): MapIterator<string> {
    return this.#contents.shown.keys();
  }

  values(): MapIterator<unknown> {
    return this.#contents.shown.values();
  }

  entries(): MapIterator<[string, unknown]> {
    return this.#contents.shown.entries();
  }

  [Symbol.iterator](): MapIterator<[string, unknown]> {
    return this.entries();
  }

  forEach(callback: (value: unknown, key: string, map: ReadonlyMap<string, unknown>) => void, self?: unknown): void {
    for (const [key, value] of this) callback.call(self, value, key, this);
  }

  async #follow(fill: () => void): Promise<void> {
    for await (const change of this.#watch) {
      if (change.kind === "reset" || !(await this.#take(change))) fill();
      this.#tell();
    }
  }

  /** False when a value that was too large to be told could not be read. */
  async #take(change: Exclude<Change<unknown>, { readonly kind: "reset" }>): Promise<boolean> {
    const { key, token } = change;
    if (change.kind !== "put") this.#contents.remove(key);
    else if (change.value !== undefined) this.#contents.put(key, change.value);
    else {
      const found = await this.#store.read(key, { token, signal: this.#closing.signal }).catch(passing);
      if (found === FAILED) return false;
      if (found === undefined) this.#contents.remove(key);
      else this.#contents.put(key, found.value);
    }
    return true;
  }

  /** False when another one has begun since, which does the same. */
  async #fill(): Promise<boolean> {
    const filling = this.#contents.fill();
    for (;;) {
      const isFilled = await this.#list(filling).catch(passing);
      if (isFilled !== FAILED) return isFilled;
      await pause(AGAIN_MS, this.#closing.signal);
    }
  }

  async #list(filling: Filling): Promise<boolean> {
    const { node } = this.#watch;
    const nodes = node === undefined ? this.#nodes : this.#nodes.at(node);
    for await (const { key, value } of listKeys(nodes, { prefix: this.#prefix, signal: this.#closing.signal })) {
      if (!filling.add(key, value)) return false;
    }
    if (!filling.finish()) return false;
    this.#wasFilled = true;
    this.#tell();
    return true;
  }

  /** Once for all that happens within one turn. */
  #tell(): void {
    if (this.#isTelling) return;
    this.#isTelling = true;
    queueMicrotask(() => {
      this.#isTelling = false;
      for (const listener of this.#listeners) queueMicrotask(listener);
    });
  }
}

const FAILED = Symbol("failed");

/** Of what another try may not meet again. */
function passing(error: unknown): typeof FAILED {
  if (isFinal(error)) throw error;
  return FAILED;
}

export interface Filling {
  /** What the list has. False when another list has begun since: this one is of no use any more. */
  add(key: string, value: unknown): boolean;
  /** The list is over: it is shown from now on. False as above. */
  finish(): boolean;
}

/**
 * What a mirror shows, and how it is filled while things change: without a request or a clock.
 *
 * The list reads a key at some moment after it began, and the watch tells of every change since before that, so what the watch has told counts more.
 * The old map is shown until the new one is whole.
 */
export class Contents {
  readonly #keysMax: number;
  #shown = new Map<string, unknown>();
  /** Changes since the list began that is under way. */
  #news: Map<string, News> | undefined;

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
  }

  get shown(): ReadonlyMap<string, unknown> {
    return this.#shown;
  }

  get isFilling(): boolean {
    return this.#news !== undefined;
  }

  /** Throws `too-large`, as the calls of a Filling do. */
  put(key: string, value: unknown): void {
    this.#set(this.#shown, key, value);
    this.#news?.set(key, { value });
  }

  remove(key: string): void {
    this.#shown.delete(key);
    this.#news?.set(key, undefined);
  }

  /** To be called when the watch is open, and before the list is asked for. */
  fill(): Filling {
    const fresh = new Map<string, unknown>();
    const news = (this.#news = new Map<string, News>());
    return {
      add: (key, value) => {
        this.#set(fresh, key, value);
        return this.#news === news;
      },
      finish: () => {
        if (this.#news !== news) return false;
        for (const [key, change] of news) {
          if (change === undefined) fresh.delete(key);
          else this.#set(fresh, key, change.value);
        }
        this.#shown = fresh;
        this.#news = undefined;
        return true;
      },
    };
  }

  #set(map: Map<string, unknown>, key: string, value: unknown): void {
    map.set(key, value);
    if (map.size > this.#keysMax) throw new ClientError("too-large", `there are more than ${this.#keysMax} keys; take a longer prefix`);
  }
}

/** Undefined: it is gone. */
type News = { readonly value: unknown } | undefined;
