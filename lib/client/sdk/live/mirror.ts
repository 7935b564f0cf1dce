/**
 * A local map of the keys with a prefix, kept up to date by a watch, so that reading it needs no request.
 *
 * It is loaded by listing the keys on the watched node. If the watch misses events (after a disconnect or failover), the map is reloaded
 * and serves its old contents until the reload completes.
 */
import { warnOnce } from "../../../runtime/unknown-options.ts";
import { ClientError } from "../error.ts";
import { listKeys } from "../list.ts";
import { statusOf, type Nodes } from "../nodes.ts";
import type { WatchCall } from "./shared-watch.ts";
import { onAbort, pause } from "../signals.ts";
import type { Calls, Change, Mirror, MirrorOptions, WatchState } from "../types.ts";
import { backoffMs, isFinal, type OpenWatch } from "../watch.ts";

type ReadCalls = Pick<Calls<Record<string, unknown>>, "read"> & { readonly watch: WatchCall };

const KEYS_MAX = 100_000;

/** How many further requests for one page are sent together, in turn. A balancer that counts connections spreads only those that overlap. */
const BURSTS = [1, 1, 1, 4, 12];

/** A listing is costly, and the balancer may never lead to the watched node. */
const DOUBT_BACKOFFS = 10;

export function createMirror(nodes: Nodes, store: ReadCalls): (options?: MirrorOptions) => Mirror<unknown> {
  return (options = {}) => new LiveMap(nodes, store, options);
}

class LiveMap implements Mirror<unknown> {
  readonly ready: Promise<void>;
  readonly #nodes: Nodes;
  readonly #store: ReadCalls;
  readonly #prefix: string;
  readonly #contents: Contents;
  readonly #watch: OpenWatch;
  readonly #closing = new AbortController();
  readonly #listeners = new Set<() => void>();
  #isNotifyQueued = false;
  #wasFilled = false;
  #failure: unknown;

  constructor(nodes: Nodes, store: ReadCalls, { prefix = "", signal, keysMax = KEYS_MAX }: MirrorOptions) {
    this.#nodes = nodes;
    this.#store = store;
    this.#prefix = prefix;
    this.#contents = new Contents(keysMax);
    const close = (): void => this.#closing.abort(signal?.reason);
    if (signal?.aborted === true) close();
    this.#closing.signal.addEventListener("abort", onAbort(signal, close));
    this.#watch = store.watch({ prefix, signal: this.#closing.signal, onState: () => this.#notify() });
    this.ready = new Promise((resolve, reject) => {
      const end = (error: Error): void => {
        if (!this.#closing.signal.aborted) this.#failure = error;
        reject(error);
        this.close();
      };
      const fill = (): void => {
        this.#fill(resolve).catch(end);
      };
      this.#watch.opened.then(fill, end);
      this.#follow(fill).catch(end);
    });
    // Avoid an unhandled rejection. Callers that do not await `ready` find the error in `failure`.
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
    // Wrap the listener, so that subscribing the same function twice creates two independent subscriptions.
    const wrapper = (): void => listener();
    this.#listeners.add(wrapper);
    return () => {
      this.#listeners.delete(wrapper);
    };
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
      if (change.kind === "reset" || !(await this.#apply(change))) fill();
      this.#notify();
    }
  }

  /** Returns false if the value was too large for the event and could not be fetched. */
  async #apply(change: Exclude<Change<unknown>, { readonly kind: "reset" }>): Promise<boolean> {
    const { key, token } = change;
    if (change.kind !== "put") this.#contents.remove(key);
    else if (change.value !== undefined) this.#contents.put(key, change.value);
    else {
      const found = await this.#store.read(key, { token, signal: this.#closing.signal }).catch(catchTransient);
      if (found === FAILED) return false;
      if (found === undefined) this.#contents.remove(key);
      else this.#contents.put(key, found.value);
    }
    return true;
  }

  /** Ends when the contents are right, or a newer load has superseded this one. A listing from another node is shown meanwhile. */
  async #fill(onShown: () => void): Promise<void> {
    let filling = this.#contents.fill();
    for (let failures = 0; filling.isCurrent(); failures++) {
      const listed = await this.#list(filling).catch(catchTransient);
      if (listed !== FAILED && filling.finish()) {
        if (listed.isFromOther) filling = this.#contents.fill();
        this.#wasFilled = true;
        this.#notify();
        onShown();
      }
      if (filling.isCurrent()) await pause(backoffMs(failures) * (listed === FAILED ? 1 : DOUBT_BACKOFFS), this.#closing.signal);
    }
  }

  async #list(filling: Filling): Promise<Listed | typeof FAILED> {
    const { node, run } = this.#watch;
    const nodes = node === undefined ? this.#nodes : this.#nodes.at(node);
    if (this.#wasFilled && this.size > 0 && (await this.#mayLackKeys(nodes))) return FAILED;
    const listed = { isFromOther: false };
    const options = { prefix: this.#prefix, signal: this.#closing.signal };
    for await (const { key, value } of listKeys(run === undefined ? nodes : atRun(nodes, run, filling, listed), options))
      if (!filling.add(key, value)) break;
    return listed;
  }

  /** A node that has started empty and has not heard from a peer serves what it has. The old contents are better than that. */
  async #mayLackKeys(nodes: Nodes): Promise<boolean> {
    try {
      return (await statusOf(nodes, this.#closing.signal)).firstCopy !== undefined;
    } catch (error) {
      // A proxy may pass on only /v1.
      if (error instanceof ClientError && error.status !== undefined && error.status < 500) return false;
      throw error;
    }
  }

  /** Coalesces synchronous changes into one notification. */
  #notify(): void {
    if (this.#isNotifyQueued) return;
    this.#isNotifyQueued = true;
    queueMicrotask(() => {
      this.#isNotifyQueued = false;
      for (const listener of this.#listeners) queueMicrotask(listener);
    });
  }
}

interface Listed {
  /** A page has come from another node than the watched one. It may lack a change that the watch will never report. */
  isFromOther: boolean;
}

/** Asks a load balancer again until the watched node answers. If that fails, it notes so in `listed`, and takes another node's page. */
function atRun(nodes: Nodes, run: string, filling: Filling, listed: Listed): Nodes {
  const request: Nodes["request"] = async (attempt) => {
    // A balancer of connections chooses again only for a new one.
    const again = { ...attempt, request: { ...attempt.request, headers: { connection: "close" } } };
    const isWatched = ({ headers }: typeof reply): boolean => headers.get("concord-run") === run;
    let reply = await nodes.request(attempt);
    for (const size of BURSTS) {
      if (isWatched(reply) || listed.isFromOther || !filling.isCurrent()) return reply;
      const replies = await Promise.all(Array.from({ length: size }, () => nodes.request(again)));
      reply = replies.find(isWatched) ?? reply;
    }
    if (isWatched(reply)) return reply;
    listed.isFromOther = true;
    const problem = `a mirror may be outdated, because ${reply.node} has sent its watch and its listing to different nodes`;
    warnOnce(problem, () => "make the load balancer keep each client on one node");
    return reply;
  };
  return { ...nodes, request };
}

const FAILED = Symbol("failed");

/** Maps a transient error to FAILED and rethrows a permanent one. */
function catchTransient(error: unknown): typeof FAILED {
  if (isFinal(error)) throw error;
  return FAILED;
}

export interface Filling {
  /** False once a newer load has superseded this one. */
  isCurrent(): boolean;
  /** Adds a listed key. Returns false if a newer load has superseded this one. */
  add(key: string, value: unknown): boolean;
  /** Makes the loaded keys visible. Returns false if a newer load has superseded this one. */
  finish(): boolean;
}

/**
 * The contents of a mirror, without any I/O or timers.
 *
 * During a load, watch events override listed values: the watch opened before the listing began, so it reports every change that the
 * listing could miss. The old map stays visible until the new one is complete.
 */
export class Contents {
  readonly #keysMax: number;
  #shown = new Map<string, unknown>();
  /** Changes since the current load began. */
  #changes: Map<string, PendingChange> | undefined;

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
  }

  get shown(): ReadonlyMap<string, unknown> {
    return this.#shown;
  }

  get isFilling(): boolean {
    return this.#changes !== undefined;
  }

  /** Throws `too-large`, as do the methods of a Filling. */
  put(key: string, value: unknown): void {
    this.#set(this.#shown, key, value);
    this.#changes?.set(key, { value });
  }

  remove(key: string): void {
    this.#shown.delete(key);
    this.#changes?.set(key, undefined);
  }

  /** Call this after the watch has opened and before requesting the listing. */
  fill(): Filling {
    const fresh = new Map<string, unknown>();
    const changes = (this.#changes = new Map<string, PendingChange>());
    return {
      isCurrent: () => this.#changes === changes,
      add: (key, value) => {
        this.#set(fresh, key, value);
        return this.#changes === changes;
      },
      finish: () => {
        if (this.#changes !== changes) return false;
        for (const [key, change] of changes) {
          if (change === undefined) fresh.delete(key);
          else this.#set(fresh, key, change.value);
        }
        this.#shown = fresh;
        this.#changes = undefined;
        return true;
      },
    };
  }

  #set(map: Map<string, unknown>, key: string, value: unknown): void {
    map.set(key, value);
    if (map.size > this.#keysMax) throw new ClientError("too-large", `there are more than ${this.#keysMax} keys; use a longer prefix`);
  }
}

/** Undefined means that the key was removed. */
type PendingChange = { readonly value: unknown } | undefined;
