/** The nodes that this node has recently refused because of cluster identity. Their data messages are dropped, and the status reports them. */
import { BoundedMap } from "../../core/bounded-map.ts";

export interface RefusedNode {
  /** The refused node's lasting id. */
  readonly id: string;
  readonly peer: string;
  readonly why: string;
  /** False while one of the two only waits for its `--join` target. */
  readonly isForeign: boolean;
}

interface Entry extends RefusedNode {
  /** Meetings in a row that found it in another cluster. */
  readonly times: number;
  readonly lastMs: number;
}

/** A single refusal is not reported: the peer may not have learned yet that two clusters were merged. */
const REPORT_FROM = 2;

const ENTRIES_MAX = 64;

export class RefusedNodes {
  readonly #keepMs: number;
  /** By instance, because a copied folder has the id of a member. */
  readonly #entries = new BoundedMap<string, Entry>(ENTRIES_MAX);

  /** `keepMs`: how long a refusal is remembered after the last meeting. */
  constructor(keepMs: number) {
    this.#keepMs = keepMs;
  }

  /** The nodes of other clusters, one for each address. */
  get reported(): readonly RefusedNode[] {
    const entries = [...this.#entries.values()].filter(({ times }) => times >= REPORT_FROM);
    return [...new Map(entries.map((entry) => [entry.peer, entry])).values()];
  }

  hasInstance(instance: string): boolean {
    return this.#entries.has(instance);
  }

  isForeign(id: string): boolean {
    for (const entry of this.#entries.values()) if (entry.id === id && entry.isForeign) return true;
    return false;
  }

  /** Returns true when the refusal is to be reported for the first time. */
  add(instance: string, rejection: RefusedNode, monotonicMs: number): boolean {
    const known = this.#entries.get(instance);
    const times = rejection.isForeign ? 1 + (known?.times ?? 0) : 0;
    this.#entries.set(instance, { ...rejection, peer: known?.peer ?? rejection.peer, times, lastMs: monotonicMs });
    return times === REPORT_FROM;
  }

  /** A node was accepted, so whatever ran at its address before is no longer refused. */
  clear(instance: string, peer: string): void {
    for (const [key, entry] of this.#entries) if (key === instance || entry.peer === peer) this.#entries.delete(key);
  }

  onTick(monotonicMs: number): void {
    for (const [key, { lastMs }] of this.#entries) if (monotonicMs - lastMs > this.#keepMs) this.#entries.delete(key);
  }
}
