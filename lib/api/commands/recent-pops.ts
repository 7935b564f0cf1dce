/** The lists and sorted sets that clients have lately popped from on this node. Doctor compares them between nodes. */
import { BoundedMap } from "../../core/bounded-map.ts";

export interface PoppedKey {
  readonly key: string;
  /** The first and the last pop since the key was idle, in cluster time. */
  readonly fromMs: number;
  readonly untilMs: number;
}

const KEYS_MAX = 64;
const IDLE_MS = 600_000;

export class RecentPops {
  readonly #spans = new BoundedMap<string, { fromMs: number; untilMs: number }>(KEYS_MAX);
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  note(stored: Buffer): void {
    const key = stored.toString("utf8");
    const nowMs = this.#nowMs();
    const span = this.#spans.get(key);
    const fromMs = span !== undefined && nowMs - span.untilMs < IDLE_MS ? span.fromMs : nowMs;
    this.#spans.renew(key, { fromMs, untilMs: nowMs });
  }

  list(): PoppedKey[] {
    const nowMs = this.#nowMs();
    return [...this.#spans].filter(([, { untilMs }]) => nowMs - untilMs < IDLE_MS).map(([key, span]) => ({ key, ...span }));
  }
}
