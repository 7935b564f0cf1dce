/**
 * Clients that keep extending the TTLs of their keys, one client for each key, as sessions and carts do. The check is a user's, and knows
 * none of the product's durations: a key whose last acknowledged deadline has not passed, and which nobody deleted, has all its members.
 * Any other key is gone. After a write without an answer, a key is in the state before or after it.
 */
import { suffixOf } from "../../core/collections/ids.ts";
import { additionOfRecord } from "../../core/collections/stream.ts";
import { collectionOf as collectionIn } from "../../core/collections/whole.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { CollectionType, MemberChange } from "../../core/interface/collections.ts";
import type { Kv, KvOperation } from "../../core/interface/kv.ts";
import { runConfirmed } from "../../core/routing/confirmed.ts";
import type { Prng } from "../prng.ts";
import { EPOCH_MS } from "../world/clock.ts";
import type { World } from "../world/world.ts";
import { holdersOf, type Machine } from "./expiring-collections.ts";

const PREFIX = "sliding/";
const KEYS_PER_KIND = 3;
const NAMES = ["p", "q", "r"].map((name) => Buffer.from(name));

/** The nodes' time may differ from the true time by this much. */
const ERROR_MS = 3_000;

/** Longer than any run without its leap. */
const BEYOND_THE_END_MS = 3_600_000;

/** Operations without their key. */
type Write = Omit<KvOperation, "key">;

interface Kind {
  readonly create: Write;
  readonly extend: (ttlMs: number | undefined) => Write;
  /** 1 for a value. */
  readonly count: number;
}

const touch = (ttlMs: number | undefined): Write => ({ value: undefined, touch: true, ttlMs });

function changing(type: CollectionType, change: (name: Buffer, at: number) => MemberChange): Write {
  return { value: undefined, collection: { type, changes: NAMES.map(change) } };
}

function collectionOf(type: CollectionType, change: (name: Buffer, at: number) => MemberChange): Kind {
  return { create: changing(type, change), extend: touch, count: NAMES.length };
}

const KINDS: Readonly<Record<string, Kind>> = {
  string: { create: { value: Buffer.from("1") }, extend: touch, count: 1 },
  counter: { create: { value: undefined, increment: 1 }, extend: touch, count: 1 },
  hash: collectionOf("hash", (name) => ({ kind: "set", name, value: name })),
  set: collectionOf("set", (name) => ({ kind: "set", name })),
  zset: collectionOf("zset", (name, score) => ({ kind: "set", name, score })),
  list: collectionOf("list", (value) => ({ kind: "push", end: "right", value })),
  stream: collectionOf("stream", (name, at) => additionOfRecord(BigInt(at + 1), [name, name], suffixOf(at))),
  fields: {
    ...collectionOf("hash", (name) => ({ kind: "set", name, value: name })),
    extend: (ttlMs) => changing("hash", (name) => ({ kind: "expire", name, ttlMs })),
  },
};

export function isSliding(key: EntryKey): boolean {
  return ownerOf(key).startsWith(PREFIX);
}

/** Returns the check for when the nodes have converged. */
export function playSlidingClients(world: World, machines: ReadonlyMap<string, Machine>, leapMs: number): () => void {
  const clients = Object.entries(KINDS).flatMap(([name, kind]) =>
    Array.from({ length: KEYS_PER_KIND }, (_, at) => new SlidingClient(world, machines, `${PREFIX}${name}/${at}`, kind, leapMs)),
  );
  return () => clients.forEach((client) => client.check());
}

class SlidingClient {
  readonly #world: World;
  readonly #machines: ReadonlyMap<string, Machine>;
  readonly #key: string;
  readonly #kind: Kind;
  readonly #leapMs: number;
  readonly #prng: Prng;
  /** The key's tag after the last reply. The client waits for a node that shows it, so its own writes are never concurrent. */
  #tag: string | undefined;
  /** The key's deadline lies between these: 0 after a deletion, and Infinity without a TTL. A TTL begins between request and reply. */
  #deadlinesMs: readonly number[] = [0];

  constructor(world: World, machines: ReadonlyMap<string, Machine>, key: string, kind: Kind, leapMs: number) {
    this.#world = world;
    this.#machines = machines;
    this.#key = key;
    this.#kind = kind;
    this.#leapMs = leapMs;
    this.#prng = world.prng.fork(key);
    this.#next();
  }

  check(): void {
    const mayLive = Math.max(...this.#deadlinesMs) > this.#nowMs - ERROR_MS;
    const mayBeGone = Math.min(...this.#deadlinesMs) < this.#nowMs + ERROR_MS;
    for (const { name, kv } of holdersOf(this.#world, [...this.#machines.values()], this.#key)) {
      const count = this.#countAt(kv);
      const wanted = mayLive && (count > 0 || !mayBeGone) ? this.#kind.count : 0;
      this.#world.coverage.count(wanted > 0 ? "extended-kept" : "lapsed-gone");
      if (count !== wanted)
        this.#world.fail(wanted > 0 ? "extended-lost" : "lapsed-returned", `${name} shows ${count} of ${wanted} in ${this.#key}`);
    }
  }

  get #nowMs(): number {
    return EPOCH_MS + this.#world.events.trueMs;
  }

  #countAt(kv: Kv): number {
    const value = kv.get(this.#key);
    // A hash or a set is stored whole until all peers have answered.
    return value === undefined ? 0 : (collectionIn(value, "latest")?.count ?? 1);
  }

  #next(): void {
    const { events, plan } = this.#world;
    const atMs = events.nowMs + this.#prng.between(500, 3_000);
    if (atMs >= plan.endMs) return;
    events.at(atMs, () => {
      const machine = this.#machines.get(this.#prng.pick(plan.nodes).name);
      if (machine === undefined) this.#next();
      else
        machine.whenAwake(() => {
          void this.#visit(machine).then((goesOn) => goesOn && this.#next());
        });
    });
  }

  async #visit({ running }: Machine): Promise<boolean> {
    const { primary } = running?.node ?? {};
    if (running === undefined || running.node.stopped !== undefined) return true;
    if (!running.kv.stores.isHere(this.#key) || (primary?.route ?? "here") !== "here") return true;
    const { kv } = running;
    if (kv.get(this.#key)?.tag !== this.#tag) return true;
    const { write, ttlMs, isLast } = this.#choose();
    const deadlineFromNow = (): number => (ttlMs === 0 ? 0 : this.#nowMs + ttlMs);
    const earliestMs = deadlineFromNow();
    this.#deadlinesMs = [...this.#deadlinesMs, earliestMs];
    const run = async (): Promise<string | undefined> => {
      await kv.write([{ key: this.#key, ...write }]);
      return this.#countAt(kv) === this.#kind.count ? kv.get(this.#key)?.tag : undefined;
    };
    try {
      this.#tag = await (primary === undefined ? run() : runConfirmed(primary, true, run));
    } catch (error) {
      if (error instanceof ConcordError) return false;
      throw error;
    } finally {
      this.#deadlinesMs = [...this.#deadlinesMs, deadlineFromNow()];
    }
    // The key has expired while the extension waited.
    if (this.#tag === undefined && ttlMs !== 0) return false;
    this.#deadlinesMs = [earliestMs, deadlineFromNow()];
    return !isLast;
  }

  /** `ttlMs`: 0 for a deletion, and Infinity for no TTL. */
  #choose(): { readonly write: Write; readonly ttlMs: number; readonly isLast: boolean } {
    const { events, plan } = this.#world;
    if (this.#tag === undefined) return { write: this.#kind.create, ttlMs: Infinity, isLast: false };
    const isLast = events.nowMs > 0.4 * plan.endMs && this.#prng.chance(0.5);
    const lasting = this.#leapMs + BEYOND_THE_END_MS;
    const ttlMs = isLast ? this.#prng.pick([lasting, lasting, lasting, Infinity, 0]) : this.#prng.between(10_000, 20_000);
    return { write: ttlMs === 0 ? { value: undefined } : this.#kind.extend(ttlMs === Infinity ? undefined : ttlMs), ttlMs, isLast };
  }
}
