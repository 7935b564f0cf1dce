/**
 * Wakes the readers that wait for a change, and paces them. The events of a watch only ring their bells: what a page holds does not depend on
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

export class Bell {
  /** Resolves when a key may have changed since the last `arm`. */
  rung!: Promise<void>;
  ring!: () => void;

  constructor() {
    this.arm();
  }

  arm(): void {
    ({ promise: this.rung, resolve: this.ring } = Promise.withResolvers<void>());
  }
}

export class WaitingReaders {
  readonly #keyspace: Pick<Keyspace, "watch">;
  readonly #scopes = new Set<string>();
  readonly #bells = new Set<Bell>();
  readonly #byPrefix = new PrefixMap<Bell>();
  /** The sweep may remove an expired key before a page reports it. */
  readonly #expired = new BoundedMap<string, true>(EXPIRED_KEYS_MAX);
  readonly #turns = new TurnQueue({ startsPromises: true });
  #nextRoundMs = 0;
  #round: Promise<void> | undefined;

  constructor(keyspace: Pick<Keyspace, "watch">) {
    this.#keyspace = keyspace;
  }

  listen(prefix: string): Bell & Disposable {
    this.#watch(prefix.startsWith(OTHER_DATABASES) ? OTHER_DATABASES : "");
    const bell = new Bell();
    this.#bells.add(bell);
    this.#byPrefix.add(prefix, bell);
    const leave = (): void => {
      this.#bells.delete(bell);
      this.#byPrefix.delete(prefix, bell);
    };
    return Object.assign(bell, { [Symbol.dispose]: leave });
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
    const ringAll = (): void => this.#bells.forEach((bell) => bell.ring());
    this.#keyspace.watch(scope, {
      onEvent: ({ kind, key }) => {
        if (kind === "expire") this.#expired.set(key, true);
        else this.#expired.delete(key);
        for (const bells of this.#byPrefix.matching(key)) for (const bell of bells) bell.ring();
      },
      onGap: ringAll,
      onOutage: ringAll,
      onStarting: (started) => {
        void started.then(ringAll);
      },
    });
  }
}
