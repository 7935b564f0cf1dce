/**
 * Fetches keys on demand while a node without a ring is being filled (filling.ts). The node then answers from its own data, so a
 * condition, a deletion or half a hash is as right as a read.
 */
import type { ConcordError } from "../../core/errors.ts";
import { checkKey } from "../../core/interface/checks.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { KeyWatcher } from "../../core/interface/remote.ts";
import { StillCopyingError, type FirstCopy } from "../../core/routing/first-copy.ts";
import type { Later } from "../kv/kv-repairs.ts";
import type { Node } from "../node/node.ts";
import { fetchWhole } from "../replica/member-pages.ts";
import type { Peer } from "../replica/replica.ts";
import type { Completeness } from "./completeness.ts";
import type { Filling } from "./filling.ts";

export interface FirstCopyDeps {
  readonly filling: Filling;
  readonly completeness: Pick<Completeness, "fetchesKeys">;
  readonly node: Pick<Node, "fetch">;
  readonly kv: Pick<Kv, "get">;
  readonly later: Later;
  /** Resolves when the first repair has ended, or has taken a few seconds. */
  readonly firstRound: Promise<void>;
}

/** How long a request waits for a key or for the whole copy. A small store fills sooner, and clients wait longer than this. */
const WAIT_MS = 2_000;

/** Keys that one request fetches at a time. */
const CONCURRENCY = 64;

/** About 20 MB of typical keys. One that is forgotten is only fetched again. */
const REMEMBERED_KEYS_MAX = 200_000;

/** A peer with a smaller share of the values of the fullest one may be stale. */
const SOURCE_SHARE_MIN = 0.9;

export class KeyFetcher implements FirstCopy {
  readonly #deps: FirstCopyDeps;
  readonly #settled = new Set<string>();
  readonly #running = new Map<string, Promise<void>>();
  readonly #listeners = new Set<() => void>();
  /** The last known number of values of each source. A member forgets its summary when it goes down. */
  readonly #counts = new WeakMap<Peer, number>();
  #wasIncomplete = false;

  constructor(deps: FirstCopyDeps) {
    this.#deps = deps;
  }

  get isIncomplete(): boolean {
    return this.#deps.completeness.fetchesKeys;
  }

  lacks(key: string): boolean {
    return this.isIncomplete && !this.#settled.has(key);
  }

  async fetch(keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length && this.isIncomplete; at += CONCURRENCY) {
      const some = keys.slice(at, at + CONCURRENCY).filter((key) => this.lacks(key));
      await this.#wait(Promise.all(some.map((key) => this.#fetchOnce(key))));
      const missing = some.find((key) => this.lacks(key) && !this.#settleIfHeld(key));
      if (missing !== undefined) throw this.#refusal(`it cannot fetch ${JSON.stringify(missing)} now`);
    }
  }

  async completed(): Promise<void> {
    if (this.#sources().length > 0) await Promise.all([this.#wait(), this.#deps.firstRound]);
    if (this.isIncomplete) throw this.#refusal("it cannot list or count keys yet");
  }

  watch(watcher: KeyWatcher): () => void {
    const report = () => watcher.onOutage?.(this.isIncomplete ? { why: this.#deps.filling.why!, affects: () => true } : undefined);
    if (this.isIncomplete) report();
    this.#listeners.add(report);
    return () => this.#listeners.delete(report);
  }

  /** Call after each event and tick. */
  update(): void {
    for (const member of this.#deps.filling.sources()) if (member.summary !== undefined) this.#counts.set(member, member.summary.count);
    // Not when the filling begins: a request may have seen that first, and fetched its key.
    if (!this.isIncomplete) this.#settled.clear();
    if (this.#wasIncomplete === this.isIncomplete) return;
    this.#wasIncomplete = this.isIncomplete;
    for (const listener of [...this.#listeners]) listener();
  }

  /** Ends with the work, with the filling, or after WAIT_MS. */
  #wait(work?: Promise<unknown>): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (): void => {
        timer.cancel();
        this.#listeners.delete(endIfFilled);
        resolve();
      };
      const endIfFilled = (): void => (this.isIncomplete ? undefined : end());
      const timer = this.#deps.later(end, WAIT_MS);
      this.#listeners.add(endIfFilled);
      void work?.catch(reject).then(end);
    });
  }

  /** The fetch outlasts a request that gives up, so a large collection is there for a later attempt. */
  #fetchOnce(key: string): Promise<void> {
    const running = this.#running.get(key) ?? this.#fetchFromAny(key).finally(() => this.#running.delete(key));
    this.#running.set(key, running);
    return running;
  }

  async #fetchFromAny(key: string): Promise<void> {
    // A node that has just started is about to hear from its peers.
    if (this.#deps.filling.sources().length === 0) await this.#deps.firstRound;
    const sources = this.#sources();
    for (const { address } of sources)
      if (await fetchWhole(this.#deps.node, address, checkKey(key), () => this.isIncomplete)) return this.#settle(key);
    // Every source has failed, so the key must come with the repair.
    if (sources.length > 0 && this.isIncomplete && !this.#settleIfHeld(key)) await this.#wait();
  }

  /** The peers that are up and seem to have all the data, the fullest first. */
  #sources(): Peer[] {
    const countOf = (member: Peer): number => this.#counts.get(member) ?? 0;
    const ahead = this.#deps.filling.sources().sort((a, b) => countOf(b) - countOf(a));
    const hasNoSources = ({ fillState }: Peer): boolean => (fillState?.sources.length ?? 0) === 0;
    return ahead.filter((member) => member.isUp && hasNoSources(member) && countOf(member) >= SOURCE_SHARE_MIN * countOf(ahead[0]!));
  }

  /** Without a source the node serves what it has. A value arrives whole, but a collection may lack members. */
  #settleIfHeld(key: string): boolean {
    const value = this.#deps.kv.get(key);
    const isHeld = value !== undefined && value.collection === undefined;
    if (isHeld) this.#settle(key);
    return isHeld;
  }

  #settle(key: string): void {
    if (!this.isIncomplete) return;
    this.#settled.add(key);
    if (this.#settled.size > REMEMBERED_KEYS_MAX) this.#settled.delete(this.#settled.values().next().value!);
  }

  #refusal(consequence: string): ConcordError {
    return new StillCopyingError(`${this.#deps.filling.why}; ${consequence}: try again, or ask another node`);
  }
}
