/**
 * Hands the late records that this node has found (lib/core/collections/groups/late.ts) to their consumer groups.
 *
 * A group has read a stream up to id 20 at this node, and then record 15 arrives from a node that was cut off. The group's position is
 * past it, so no consumer would ever get it. The store notes such a record in a local row. At each tick, this part writes the noted
 * records into their groups, and drops the rows. That is an ordinary write, so it reaches the node that serves the stream now, and wakes
 * the group's waiting consumers.
 */
import type { KvStores } from "../../cluster/kv/kv-stores.ts";
import { groupOf } from "../../core/collections/groups/group.ts";
import type { Found } from "../../core/collections/groups/late.ts";
import { writeOf, type Late } from "../../core/collections/groups/group-members.ts";
import { keyFromBytes } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import { CollectionError, type Collection } from "../../core/interface/collections.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { KeyOperation } from "../../core/interface/operation.ts";
import type { Store } from "../../core/store/store.ts";
import type { NodePart } from "../parts.ts";

export interface LateRecordsDeps {
  /** This node's own copy. */
  readonly kv: Pick<Kv, "get"> & { readonly stores: KvStores };
  readonly write: (operations: readonly KeyOperation[]) => Promise<unknown>;
}

/** The records that one round could not hand over. Their rows stay, so the next round tries again. */
interface Failures {
  records: number;
  lastReason: string;
}

const PAGE_ROWS = 512;

export class LateRecordHandover implements NodePart {
  readonly #deps: LateRecordsDeps;
  #runningRound: Promise<void> | undefined;
  #lastFailures: Failures = { records: 0, lastReason: "" };
  #isStopped = false;

  constructor(deps: LateRecordsDeps) {
    this.#deps = deps;
  }

  /** Starts a round over all stores, unless one is running. Resolves when that round ends. */
  handOver(): Promise<void> {
    return (this.#runningRound ??= this.#runRound().finally(() => (this.#runningRound = undefined)));
  }

  onTick(): void {
    void this.handOver();
  }

  drain(): void {
    this.#isStopped = true;
  }

  attention(): string[] {
    const { records, lastReason } = this.#lastFailures;
    if (records === 0) return [];
    return [`Records that arrived behind a consumer group's position are not delivered yet (${records}): ${lastReason}.`];
  }

  async #runRound(): Promise<void> {
    const failures = { records: 0, lastReason: "" };
    // A store that cannot be read is reported elsewhere.
    for (const store of this.#deps.kv.stores.all()) await this.#handOverStore(store, failures).catch(() => undefined);
    this.#lastFailures = failures;
  }

  async #handOverStore(store: Store, failures: Failures): Promise<void> {
    for (let page = this.#pageOf(store); page.length > 0; page = this.#pageOf(store, page.at(-1))) {
      for (const key of new Set(page.map((one) => one.key))) {
        const found = page.filter((one) => one.key === key);
        try {
          await this.#writeToGroups(keyFromBytes(key), found);
          // During the write, a ring may have moved this partition away and dropped its store.
          if (!this.#deps.kv.stores.all().some(({ collections }) => collections === store.collections)) return;
          for (const { row } of found) store.collections.dropRow(row);
        } catch (error) {
          failures.records += found.length;
          failures.lastReason = (error as Error).message;
        }
      }
    }
  }

  #pageOf({ collections }: Store, after?: Found): Found[] {
    if (this.#isStopped || !collections.isUsed) return [];
    // A row's key with a zero byte appended is the first key after it.
    return collections.lateRecords.found(PAGE_ROWS, after && `${after.row}\0`);
  }

  async #writeToGroups(key: string, found: readonly Found[]): Promise<void> {
    const { kv, write } = this.#deps;
    const stream = kv.get(key)?.collection;
    const changes = found.filter(({ late }) => isWanted(late, stream)).map(({ late }) => writeOf(late));
    if (changes.length === 0) return;
    await write([{ kind: "members", key, collection: { type: "stream", changes }, condition: { kind: "present" } }]).catch(throwUnlessGone);
  }
}

/** The group must still exist. One that was told to start after id 18 has not asked for record 15, however late that comes. */
function isWanted({ group, id }: Late, stream: Collection | undefined): boolean {
  const state = stream?.type === "stream" ? groupOf(stream, group)?.state : undefined;
  return state !== undefined && id > state.start;
}

/** A stream that was deleted or replaced meanwhile needs no delivery. */
function throwUnlessGone(error: unknown): void {
  const isGone = error instanceof CollectionError || (error instanceof ConcordError && error.code === "condition-failed");
  if (!isGone) throw error;
}
