/**
 * Wakes the readers that wait for a change, and paces them. The events of a watch only wake them: what a page holds does not depend on
 * them, so a missed event merely delays it.
 */
import { BoundedMap } from "../../../../core/bounded-map.ts";
import { OTHER_DATABASES } from "../../../../core/data/reserved-keys.ts";
import { PrefixMap } from "../../../../core/prefix-map.ts";
import type { Keyspace } from "../../../../core/routing/keyspace.ts";
import { TurnQueue } from "../../../../runtime/turns.ts";

/** Each page of a live reader delays the next round by this. With many readers, a page thus holds more changes, and the node keeps most of its time. */
const PAGE_MS = 1;

const EXPIRED_KEYS_MAX = 16_384;

export class Wakeup {
  /** Resolves when a key may have changed since the last `arm`. */
  woken!: Promise<void>;
  wake!: () => void;

  constructor() {
    this.arm();
  }

  arm(): void {
    ({ promise: this.woken, resolve: this.wake } = Promise.withResolvers<void>());
  }
}

export class WaitingReaders {
  readonly #keyspace: Pick<Keyspace, "watch">;
  readonly #scopes = new Set<string>();
  readonly #wakeups = new Set<Wakeup>();
  readonly #byPrefix = new PrefixMap<Wakeup>();
  /** The sweep may remove an expired key before a page reports it. */
  readonly #expired = new BoundedMap<string, true>(EXPIRED_KEYS_MAX);
  readonly #turns = new TurnQueue({ startsPromises: true });
  #nextRoundMs = 0;
  #round: Promise<void> | undefined;

  constructor(keyspace: Pick<Keyspace, "watch">) {
    this.#keyspace = keyspace;
  }

  listen(prefix: string): Wakeup & Disposable {
    this.#watch(prefix.startsWith(OTHER_DATABASES) ? OTHER_DATABASES : "");
    const wakeup = new Wakeup();
    this.#wakeups.add(wakeup);
    this.#byPrefix.add(prefix, wakeup);
    const leave = (): void => {
      this.#wakeups.delete(wakeup);
      this.#byPrefix.delete(prefix, wakeup);
    };
    return Object.assign(wakeup, { [Symbol.dispose]: leave });
  }

  hasExpired(key: string): boolean {
    return this.#expired.has(key);
  }

  /** Resolves when a live reader may read. Those of one round read the same state, and so share its values. */
  async turn(): Promise<void> {
    const waitMs = this.#nextRoundMs - performance.now();
    if (waitMs > PAGE_MS || this.#round !== undefined) await (this.#round ??= this.#nextRound(waitMs));
    await new Promise<void>((resolve) => this.#turns.run(resolve));
  }

  onPage(): void {
    this.#nextRoundMs = Math.max(this.#nextRoundMs, performance.now()) + PAGE_MS;
  }

  #nextRound(afterMs: number): Promise<void> {
    return new Promise((resolve) =>
      setTimeout(() => {
        const leftMs = this.#nextRoundMs - performance.now();
        this.#round = leftMs > PAGE_MS ? this.#nextRound(leftMs) : undefined;
        resolve(this.#round);
      }, afterMs),
    );
  }

  #watch(scope: string): void {
    if (this.#scopes.has(scope)) return;
    this.#scopes.add(scope);
    const wakeAll = (): void => this.#wakeups.forEach((wakeup) => wakeup.wake());
    this.#keyspace.watch(scope, {
      onEvent: ({ kind, key }) => {
        if (kind === "expire") this.#expired.set(key, true);
        else this.#expired.delete(key);
        for (const wakeups of this.#byPrefix.matching(key)) for (const wakeup of wakeups) wakeup.wake();
      },
      onGap: wakeAll,
      onOutage: wakeAll,
      onStarting: (started) => {
        void started.then(wakeAll);
      },
    });
  }
}
