/**
 * A local map of the keys with a prefix, kept up to date by a watch (follower.ts), so that reading it needs no request.
 *
 * If the watch misses events (after a disconnect or failover), the map is reloaded and serves its old contents until the reload completes.
 */
import { ClientError } from "../error.ts";
import type { KeyEvent, Mirror, MirrorOptions, WatchState } from "../types.ts";
import { KeyFollower, type FollowerDeps } from "./follower.ts";

const KEYS_MAX = 100_000;

export class LiveMap implements Mirror<unknown> {
  readonly ready: Promise<void>;
  readonly #follower: KeyFollower;
  readonly #keysMax: number;
  readonly #listeners = new Set<() => void>();
  #shown = new Map<string, unknown>();
  /** Becomes `#shown` when the load is complete. */
  #loaded = new Map<string, unknown>();
  #onReady!: () => void;
  #isNotifyQueued = false;

  constructor(deps: FollowerDeps, { keysMax = KEYS_MAX, ...options }: MirrorOptions = {}) {
    this.#keysMax = keysMax;
    this.#follower = new KeyFollower(deps, { ...options, onState: () => this.#notify() }, this.#apply);
    const { closed } = this.#follower;
    this.ready = new Promise((resolve, reject) => {
      this.#onReady = resolve;
      closed.throwIfAborted();
      closed.addEventListener("abort", () => reject(closed.reason as Error));
    });
    // Avoid an unhandled rejection. Callers that do not await `ready` find the error in `failure`.
    this.ready.catch(() => undefined);
  }

  get state(): WatchState {
    return this.#follower.state;
  }

  get failure(): unknown {
    return this.#follower.failure;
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
    this.#follower.close();
  }

  get size(): number {
    return this.#contents.size;
  }

  get(key: string): unknown {
    return this.#contents.get(key);
  }

  has(key: string): boolean {
    return this.#contents.has(key);
  }

  keys(): MapIterator<string> {
    return this.#contents.keys();
  }

  values(): MapIterator<unknown> {
    return this.#contents.values();
  }

  entries(): MapIterator<[string, unknown]> {
    return this.#contents.entries();
  }

  [Symbol.iterator](): MapIterator<[string, unknown]> {
    return this.entries();
  }

  forEach(callback: (value: unknown, key: string, map: ReadonlyMap<string, unknown>) => void, self?: unknown): void {
    for (const [key, value] of this) callback.call(self, value, key, this);
  }

  /** A failed mirror would otherwise return outdated values for ever. */
  get #contents(): ReadonlyMap<string, unknown> {
    if (this.failure !== undefined) throw this.failure as Error;
    return this.#shown;
  }

  readonly #apply = (event: KeyEvent<unknown>, isListed = false): void => {
    if (event.kind === "reset") this.#loaded = new Map();
    else if (event.kind === "caught-up") {
      this.#shown = this.#loaded;
      this.#onReady();
    } else if (event.kind !== "checkpoint") {
      for (const map of isListed ? [this.#loaded] : [this.#loaded, this.#shown]) {
        if (event.kind === "put") map.set(event.key, event.value);
        else map.delete(event.key);
      }
    }
    if (this.#loaded.size > this.#keysMax)
      throw new ClientError("too-large", `there are more than ${this.#keysMax} keys; use a longer prefix`);
    if (!isListed) this.#notify();
  };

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
