/** The number of agreed keys, for the status. A count walks etcd's whole index, so it is repeated only after changes, and seldom. */
import { prefixEnd } from "../client/messages.ts";
import type { EtcdAccess } from "./commit.ts";

const PAUSE_MS_MIN = 1_000;
/** Keeps counting below one percent of etcd's time. */
const PAUSE_FACTOR = 100;
const PAUSE_MS_MAX = 60_000;

export class KeyCount {
  /** Undefined until etcd has answered. */
  value: number | undefined;
  readonly #backend: EtcdAccess;
  #revision: number | undefined;
  #dueMs = 0;

  constructor(backend: EtcdAccess) {
    this.#backend = backend;
  }

  /** A failure keeps the last count. */
  async refresh(): Promise<void> {
    const { link, names } = this.#backend;
    const startMs = performance.now();
    if (startMs < this.#dueMs || link.header?.revision === this.#revision) return;
    this.#dueMs = Infinity;
    const request = { key: names.keys, end: prefixEnd(names.keys), countOnly: true };
    const result = await link.client.range(request).catch(() => undefined);
    if (result !== undefined) {
      this.value = result.count;
      this.#revision = result.header.revision;
    }
    const pauseMs = Math.min(PAUSE_FACTOR * (performance.now() - startMs), PAUSE_MS_MAX);
    this.#dueMs = performance.now() + Math.max(PAUSE_MS_MIN, result === undefined ? 0 : pauseMs);
  }
}
