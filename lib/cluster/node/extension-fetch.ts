/**
 * A write to an expired collection starts a new one, and deletes the old members on all nodes. A node that has not caught up may only lack
 * an extension of the TTL, so it first asks the peers that are up for the deadline entry.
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

/** Then the write goes on, as it does on a node that is cut off. */
const WAIT_MS = 2_000;

export interface ExtensionFetchDeps {
  readonly placement: Pick<Placement, "copyOf">;
  readonly membership: Pick<Replica["membership"], "findNode">;
  readonly clock: Clock;
  readonly fetch: (key: EntryKey, fetch: Fetch) => Promise<unknown>;
  readonly later?: ((afterMs: number, task: () => void) => void) | undefined;
}

export class ExtensionFetch {
  readonly #deps: ExtensionFetchDeps;
  readonly #queue = new KeyQueue();

  constructor(deps: ExtensionFetchDeps) {
    this.#deps = deps;
  }

  /** If a key needs a fetch or waits for one, calls `submit` afterwards and returns its result. Otherwise returns undefined. */
  delay<T>(writes: readonly { readonly key: EntryKey }[], submit: () => Promise<T>): Promise<T> | undefined {
    if (!writes.some(({ key }) => this.#queue.has(key) || this.#peersToAsk(key).length > 0)) return undefined;
    const keys = writes.map(({ key }) => key);
    // The wait begins now, and not after the writes that are queued for the same keys.
    const waited = new Promise<void>((resolve) => this.#deps.later?.(WAIT_MS, resolve));
    const run = async () => {
      await Promise.race([waited, Promise.all(keys.flatMap((key) => this.#peersToAsk(key).map((peer) => this.#fetch(key, peer))))]);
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

  /** If the peer has deleted this generation, its entry would only take the deadline away from the members here. */
  #fetch(key: EntryKey, peer: string): Promise<unknown> {
    const own = this.#deps.placement.copyOf(key)!.store.read(deadlineKey(key));
    return this.#deps.fetch(deadlineKey(key), { peer, after: "", isWanted: (theirs: Siblings) => sharesGeneration(own, theirs) });
  }

  #peersToAsk(key: EntryKey): readonly string[] {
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
