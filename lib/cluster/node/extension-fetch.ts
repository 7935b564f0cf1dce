/**
 * Only for a cluster whose level is still that of 0.13.0. The next release deletes this file, and follows the compiler's errors.
 *
 * There, a write to an expired collection cannot leave a renewal, and deletes the old members on all nodes. A node that has not caught up
 * may only lack an extension of the TTL, so it first asks the peers that are up for the deadline entry.
 */
import { sharesGeneration } from "../../core/collections/deadline.ts";
import { deadlineKey } from "../../core/collections/entries.ts";
import { pendingState } from "../../core/collections/writer.ts";
import type { Siblings } from "../../core/data/entry.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import { KeyQueue } from "../../core/key-queue.ts";
import type { Clock } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Fetch } from "../replica/input.ts";
import type { Placement } from "../replica/placement.ts";
import type { Replica } from "../replica/replica.ts";

/** If a peer leaves a fetch unanswered for this long, all waiting writes go on without it, as on a node that is cut off. */
const WAIT_MS = 2_000;

/** Fetches in flight per peer. A burst of them would overflow the transport's queue, which also carries the pings and pushes. */
const LANES = 8;

export interface ExtensionFetchDeps {
  readonly placement: Pick<Placement, "copyOf">;
  readonly membership: Pick<Replica["membership"], "findNode">;
  readonly level: { readonly isCurrent: boolean };
  readonly clock: Clock;
  readonly fetch: (key: EntryKey, fetch: Fetch) => Promise<unknown>;
  readonly later?: ((afterMs: number, task: () => void) => void) | undefined;
}

export class ExtensionFetch {
  readonly #deps: ExtensionFetchDeps;
  readonly #queue = new KeyQueue();
  readonly #lanes = new KeyQueue();
  #fetches = 0;
  /** When each peer last failed to answer in time. */
  readonly #silentMs = new Map<string, number>();

  constructor(deps: ExtensionFetchDeps) {
    this.#deps = deps;
  }

  /** If a key needs a fetch or waits for one, calls `submit` afterwards and returns its result. Otherwise returns undefined. */
  delay<T>(writes: readonly { readonly key: EntryKey }[], submit: () => Promise<T>): Promise<T> | undefined {
    if (!writes.some(({ key }) => this.#queue.has(key) || this.#peersToAsk(key).length > 0)) return undefined;
    const keys = writes.map(({ key }) => key);
    const sinceMs = this.#deps.clock.now().monotonicMs;
    const run = async () => {
      await Promise.all(keys.flatMap((key) => this.#peersToAsk(key).map((peer) => this.#fetchInTurn(key, peer, sinceMs))));
      // The result is wrapped, so that the next write need not wait for this one to be durable.
      return { result: submit() };
    };
    return this.#queue.run(keys, run).then(({ result }) => result);
  }

  /** The same for a spoke's fetch, because the extension may be at another spoke. Only spokes are served so, which rules out a circle. */
  delayAnswer(request: Message, answer: () => void): Promise<void> | undefined {
    if (request.kind !== "read-request" || request.key !== deadlineKey(ownerOf(request.key))) return undefined;
    const sender = this.#deps.membership.findNode({ id: request.extras?.id ?? "", instance: "" });
    return sender?.isSpoke === true ? this.delay([{ key: ownerOf(request.key) }], async () => answer()) : undefined;
  }

  /** `sinceMs`: when the write arrived. */
  #fetchInTurn(key: EntryKey, peer: string, sinceMs: number): Promise<void> {
    const { clock, later } = this.#deps;
    return this.#lanes.run([`${this.#fetches++ % LANES} ${peer}`], async () => {
      if ((this.#silentMs.get(peer) ?? -Infinity) > sinceMs || !this.#peersToAsk(key).includes(peer)) return;
      const waited = new Promise<"silent">((resolve) => later?.(WAIT_MS, () => resolve("silent")));
      if ((await Promise.race([waited, this.#fetch(key, peer)])) === "silent") this.#silentMs.set(peer, clock.now().monotonicMs);
    });
  }

  /** If the peer has deleted this generation, its entry would only take the deadline away from the members here. */
  #fetch(key: EntryKey, peer: string): Promise<unknown> {
    const own = this.#deps.placement.copyOf(key)!.store.read(deadlineKey(key));
    return this.#deps.fetch(deadlineKey(key), { peer, after: "", isWanted: (theirs: Siblings) => sharesGeneration(own, theirs) });
  }

  #peersToAsk(key: EntryKey): readonly string[] {
    if (this.#deps.level.isCurrent) return NO_PEERS;
    const copy = this.#deps.placement.copyOf(key);
    if (copy === undefined || !copy.store.collections.has(key) || copy.store.history !== undefined) return NO_PEERS;
    const now = this.#deps.clock.now();
    const ahead = copy.peersAhead(now);
    if (ahead.length === 0) return NO_PEERS;
    try {
      const { hasExpired, hasPartlyExpired } = pendingState(copy.store, key, now.wallMs);
      return (hasExpired || hasPartlyExpired) && copy.store.read(deadlineKey(key)).length > 0 ? ahead : NO_PEERS;
    } catch (error) {
      // The write itself reports the damage.
      if (error instanceof DamagedRecordError) return NO_PEERS;
      throw error;
    }
  }
}

const NO_PEERS: readonly string[] = [];
