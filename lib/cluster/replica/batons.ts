/**
 * Lets a node continue its writer after an orderly restart, so that contexts and counters do not grow with each run.
 *
 * A folder cannot carry that right, because it may be copied or rolled back. So the right is a baton that exists only in memory:
 *
 *     the run that stops ── its last ping ──► a peer, the keeper ── its first pong ──► the node's next run
 *
 * A baton that is lost costs one new writer. A second baton for one writer would lose data, and ../membership/PROTOCOL.md argues why
 * there is none.
 */
import { bytesOfChars } from "../../core/data/bytes.ts";
import { INCARNATIONS_MAX } from "../../core/data/codec.ts";
import { shortHash } from "../../core/data/digest.ts";
import type { Incarnation } from "../../core/data/dot.ts";
import { PAUSED_AFTER_MS } from "../../core/data/ticks.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import type { Baton } from "../../core/wire/baton.ts";
import type { Ping } from "../../core/wire/message.ts";
import type { Peer } from "../membership/peer.ts";

/** This many pongs carry a baton, because one may be lost. */
const PONGS = 3;

/** As long as clients wait for the first round with the peers. */
const AWAITED_MS = 5_000;

/** The baton of this node's own writer. */
export class OwnBaton {
  readonly #store: Store;
  readonly #instance: string;
  readonly #startedMs: number;
  /** Undefined if the store was empty, so that no writer can be continued. */
  readonly #stateAtStart: string | undefined;
  #pass = 0;

  /** Call before anything changes the store. */
  constructor(store: Store, instance: string, now: Now) {
    this.#store = store;
    this.#instance = instance;
    this.#startedMs = now.monotonicMs;
    this.#stateAtStart = store.context.isEmpty ? undefined : stateOf(store);
  }

  /** Whether a first pong may still bring it. Until then, work that can wait should issue no dot. */
  isAwaited({ monotonicMs }: Now): boolean {
    return this.#stateAtStart !== undefined && this.#store.mayContinueWriter && monotonicMs - this.#startedMs < AWAITED_MS;
  }

  onPong({ extras }: Ping): void {
    const baton = extras?.baton;
    if (baton === undefined || baton.to !== this.#instance) return;
    // A writer builds on its earlier writes, as when it raises its share of a counter. An older or damaged folder may lack them.
    if (baton.state !== this.#stateAtStart) return;
    if (this.#store.continueWriter(baton.last)) this.#pass = baton.pass;
  }

  /** Call when all writes are durable. Any later write takes a new writer. Undefined if this run has none. */
  giveUp(keeper: Pick<Peer, "instance">): Baton | undefined {
    const { incarnation, counter } = this.#store;
    this.#store.rotateIncarnation();
    if (incarnation === undefined) return undefined;
    return { last: { incarnation, counter }, state: stateOf(this.#store), to: keeper.instance, pass: this.#pass + 1 };
  }
}

function stateOf(store: Store): string {
  const { root, dotRoot, context } = store.summary();
  return shortHash(store.options.digestKey, bytesOfChars(root + dotRoot + context));
}

/**
 * Prefers a hub, because the other nodes of a site may be switched off too, and then the peer that has answered last. A spoke cannot answer
 * once this node's port is closed.
 */
export function chooseKeeper(peers: readonly Peer[]): Peer | undefined {
  const fit = peers.filter(({ isUp, instance, isSpoke, unfit }) => isUp && instance !== "" && !isSpoke && unfit !== "leaving");
  return fit.sort((a, b) => Number(b.isHub === true) - Number(a.isHub === true) || b.answeredPingMs - a.answeredPingMs)[0];
}

interface Kept {
  readonly baton: Baton;
  /** The process that has left it here. Its other pings may still be on their way. */
  readonly from: string;
  /** The first other process of that node to ping this one. It never changes, even if that process does not get the baton. */
  to: string | undefined;
  pongsLeft: number;
}

/** The batons that this process keeps for its peers. */
export class KeptBatons {
  readonly #instance: string;
  readonly #max: number;
  /** By the node's id. */
  readonly #kept = new Map<string, Kept>();
  /** Each writer's latest pass to this process. None is ever evicted, or a repeated ping would make a second baton. */
  readonly #passes = new Map<Incarnation, number>();
  #lastReading: Now | undefined;

  constructor(instance: string, max = INCARNATIONS_MAX) {
    this.#instance = instance;
    this.#max = max;
  }

  /**
   * Call at each tick, and before `onPing`. A pause or a jump of the clock may mean that a snapshot of this machine was resumed, with
   * batons that have been passed on since. `machine`: the machine's own clocks, because the cluster time hides a jump.
   */
  onClock(machine: Now): void {
    const last = this.#lastReading ?? machine;
    this.#lastReading = machine;
    const gapMs = Math.max(machine.monotonicMs - last.monotonicMs, Math.abs(machine.wallMs - last.wallMs));
    if (gapMs > PAUSED_AFTER_MS) this.#kept.clear();
  }

  /** Returns the baton for the pong, if there is one. */
  onPing({ instance, extras: { id, baton } = {} }: Ping): Baton | undefined {
    if (id === undefined) return undefined;
    if (baton !== undefined) this.#keep(id, instance, baton);
    const kept = this.#kept.get(id);
    if (kept === undefined || kept.from === instance) return undefined;
    kept.to ??= instance;
    if (kept.to !== instance) return undefined;
    kept.pongsLeft--;
    if (kept.pongsLeft === 0) this.#kept.delete(id);
    return { ...kept.baton, to: instance };
  }

  #keep(id: string, from: string, baton: Baton): void {
    const { incarnation } = baton.last;
    const latest = this.#passes.get(incarnation);
    if (baton.to !== this.#instance) return;
    if (baton.pass <= (latest ?? 0)) return;
    if (this.#kept.size >= this.#max || (latest === undefined && this.#passes.size >= this.#max)) return;
    this.#passes.set(incarnation, baton.pass);
    this.#kept.set(id, { baton, from, to: undefined, pongsLeft: PONGS });
  }
}
