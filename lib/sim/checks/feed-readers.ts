/**
 * Readers of the feed keep a copy of the keys. They change nodes, take tiny pages, and fall back to older checkpoints, as after a crash.
 *
 *   feed-differs   a reader that has caught up shows what its node shows: at any time if it has read only there, and at the end anywhere
 *   feed-stuck     at the end it catches up, or is told to list again
 */
import { keyToBytes } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import type { FeedOutcome, FeedPosition } from "../../core/interface/feed.ts";
import type { KvValue } from "../../core/interface/kv.ts";
import { allPartitions } from "../../core/partitions/slots.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Store } from "../../core/store/store.ts";
import type { Prng } from "../prng.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

const READERS = 3;

/** After so many refusals in a row a reader lists again, as the client does after some seconds. */
const REFUSALS_MAX = 8;

const FINAL_ROUNDS = 60;
const FINAL_PAGES_MAX = 5_000;

type Pause = (ms: number) => Promise<void>;

/** Returns the final check. */
export function playReaders(world: World, machines: readonly Machine[]): (pause: Pause) => Promise<void> {
  const { ring } = world.plan;
  const parts = ring === undefined ? [undefined] : allPartitions(ring.partitions);
  const readers = Array.from(
    { length: Math.max(READERS, Math.min(parts.length, 8)) },
    (_, at) => new Reader(world, machines, at, parts[at % parts.length]),
  );
  for (const reader of readers) reader.readLater();
  return async (pause) => {
    let left = readers;
    for (let round = 0; round < FINAL_ROUNDS && world.failure === undefined; round++) {
      left = left.filter((reader) => !reader.finish());
      if (left.length === 0) return;
      world.hasPromisesToRun = true;
      await pause(500);
    }
    world.fail("feed-stuck", `a reader has not caught up: ${left[0]?.lastRefusal}`);
  };
}

class Reader {
  lastRefusal = "no node serves its partition";
  readonly #world: World;
  readonly #machines: readonly Machine[];
  readonly #name: string;
  readonly #prng: Prng;
  readonly #partitions: readonly Partition[] | undefined;
  readonly #prefix: string;
  readonly #moves: number;
  readonly #crashes: number;
  #machine: Machine;
  #values = new Map<string, string>();
  #position: FeedPosition | undefined;
  #saved: FeedPosition | undefined;
  #refusals = 0;
  #listedMs = 0;
  /** The store that has served all its pages since it listed, if there is one and no checkpoint was lost. */
  #onlySource: Store | undefined;

  constructor(world: World, machines: readonly Machine[], number: number, partition: Partition | undefined) {
    this.#world = world;
    this.#machines = machines;
    this.#name = `reader ${number}`;
    const prng = (this.#prng = world.prng.fork(this.#name));
    this.#partitions = partition === undefined ? undefined : [partition];
    this.#prefix = prng.pick(["", "", "", "k"]);
    this.#moves = prng.pick([0, 0.1, 1]);
    this.#crashes = prng.pick([0, 0, 0.2]);
    this.#machine = prng.pick(machines);
  }

  /** Most pauses are short. Some last until the end, so that the reader resumes across all faults. */
  readLater(afterMs = this.#prng.skewed(20, 8_000)): void {
    const { events, plan } = this.#world;
    if (events.nowMs + afterMs > plan.endMs || this.#prng.chance(0.005)) return;
    events.after(afterMs, () => {
      if (this.#prng.chance(this.#moves)) this.#machine = this.#prng.pick(this.#machines);
      if (this.#prng.chance(this.#crashes)) this.#crash();
      const outcome = this.#readPage(this.#prng.pick([1, 3, 1_000]));
      if (outcome?.kind === "page" && !outcome.more && this.#onlySource !== undefined) this.#compare();
      this.readLater(outcome?.kind === "page" && outcome.more ? this.#prng.skewed(5, 500) : undefined);
    });
  }

  /** Returns true once it has caught up, and was compared. */
  finish(): boolean {
    this.#machine = this.#prng.pick(this.#machines.filter((machine) => this.#storeAt(machine) !== undefined)) ?? this.#machine;
    for (let pages = 0; pages < FINAL_PAGES_MAX; pages++) {
      const outcome = this.#readPage(this.#prng.pick([2, 1_000]));
      if (outcome?.kind !== "page") return false;
      if (outcome.more) continue;
      this.#compare();
      return true;
    }
    this.lastRefusal = "its pages do not end";
    return false;
  }

  #storeAt({ running, isAwake }: Machine): Store | undefined {
    return isAwake ? unlessRefused(() => running!.kv.stores.serving(this.#partitions)[0]) : undefined;
  }

  #readPage(limit: number): FeedOutcome | undefined {
    const store = this.#storeAt(this.#machine);
    if (store === undefined) return undefined;
    const { feed } = this.#machine.running!.kv;
    this.#world.hasPromisesToRun = true;
    if (feed.prepare(this.#partitions) !== undefined) return undefined;
    const request = { prefix: this.#prefix, since: this.#position && [this.#position], limit, bytesMax: Infinity };
    const outcome = feed.read(request, this.#partitions)[0]!;
    this.#world.log(() => {
      const what = outcome.kind === "page" ? outcome.changes.map(({ key, value }) => (value ? key : `-${key}`)).join(" ") : outcome.why;
      return `${this.#name} reads at ${this.#machine.name}: ${outcome.kind} ${what}`;
    });
    if (outcome.kind !== "page") {
      this.lastRefusal = outcome.why;
      if (outcome.kind !== "unavailable" && ++this.#refusals >= REFUSALS_MAX) this.#reset();
      return outcome;
    }
    if (this.#position === undefined) this.#listedMs = this.#world.events.nowMs;
    this.#onlySource = this.#position === undefined || this.#onlySource === store ? store : undefined;
    for (const { key, value } of outcome.changes) {
      if (value === undefined) this.#values.delete(key);
      else this.#values.set(key, textOf(value));
    }
    this.#position = outcome.position;
    this.#refusals = 0;
    if (this.#saved === undefined || this.#prng.chance(0.5)) this.#saved = outcome.position;
    return outcome;
  }

  #crash(): void {
    if (this.#position !== this.#saved) this.#onlySource = undefined;
    this.#position = this.#saved;
  }

  #reset(): void {
    this.#values = new Map();
    this.#position = this.#saved = undefined;
    this.#refusals = 0;
  }

  #compare(): void {
    const { kv } = this.#machine.running!;
    const store = this.#storeAt(this.#machine)!;
    const listing = unlessRefused(() =>
      (this.#partitions ? kv.within(this.#partitions) : kv).list({ prefix: this.#prefix, limit: 10_000 }),
    );
    // A damaged key is left out until it is restored.
    if (
      listing === undefined ||
      (store.quarantine.isUsed && (store.quarantine.size > 0 || this.#world.events.nowMs <= this.#world.plan.endMs))
    )
      return;
    const stored = unlessRefused(() => new Map(listing.entries.map(({ key, value }) => [key, textOf(value)])));
    for (const key of stored === undefined ? [] : new Set([...stored.keys(), ...this.#values.keys()])) {
      if (!this.#world.shares.judges("feed-differs", this.#excuseFor(key)) || stored!.get(key) === this.#values.get(key)) continue;
      const [read, held] = [this.#values, stored!].map((values) => values.get(key)?.slice(0, 100) ?? "nothing");
      this.#world.fail("feed-differs", `${this.#name} has ${read} for ${key}, but ${this.#machine.name} has ${held}`);
    }
  }

  #excuseFor(key: string): "feed-after-loss" | undefined {
    const { losses, ledger } = this.#world;
    if (this.#onlySource !== undefined) return undefined;
    const isOfKey = (entry: string): boolean => ownerOf(entry) === keyToBytes(key);
    const entries = new Set(ledger.records.flatMap((record) => (isOfKey(record.key) ? record.key : [])));
    const wasLost = entries.values().some((entry) => losses.excuseFor(entry, this.#listedMs) === "copy-lost");
    // A reader that has lost its checkpoint may hold a write that the voters have discarded.
    const wasDiscarded = this.#crashes > 0 && ledger.records.some((record) => record.state === "discarded" && isOfKey(record.key));
    return wasLost || wasDiscarded ? "feed-after-loss" : undefined;
  }
}

function textOf({ value, siblings, expiresAtMs }: KvValue): string {
  return `${siblings} until ${expiresAtMs}: ${Buffer.from(value).toString("latin1")}`;
}

/** Undefined if the node lacks the partition, or meets damage. */
function unlessRefused<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof ConcordError && (error.code === "elsewhere" || error.code === "damaged")) return undefined;
    throw error;
  }
}
