/**
 * Hands the late records that this node has found (lib/core/collections/groups/late.ts) to their consumer groups. That is an ordinary
 * write, so it reaches the node that serves the stream now, and wakes the group's waiting consumers.
 */
import type { KvStores } from "../../cluster/kv/kv-stores.ts";
import { groupOf } from "../../core/collections/groups/group.ts";
import type { Found } from "../../core/collections/groups/late.ts";
import { writeOf } from "../../core/collections/groups/members.ts";
import { keyFromBytes } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import { CollectionError } from "../../core/interface/collections.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { KeyOperation } from "../../core/interface/operation.ts";
import type { Store } from "../../core/store/store.ts";
import type { NodePart } from "../parts.ts";

export interface LateRecordsDeps {
  /** This node's own copy. */
  readonly kv: Pick<Kv, "get"> & { readonly stores: KvStores };
  readonly write: (operations: readonly KeyOperation[]) => Promise<unknown>;
}

const PAGE_ROWS = 512;

export function createLateRecords({ kv, write }: LateRecordsDeps): NodePart & { handOver(): Promise<void> } {
  let running: Promise<void> | undefined;
  let isStopped = false;
  /** The records that the last round could not hand over, and why. */
  let stuck = { count: 0, why: "" };

  async function handOverOf(key: string, found: readonly Found[]): Promise<void> {
    const stream = kv.get(key)?.collection;
    const changes = found.flatMap(({ late }) => {
      const state = stream?.type === "stream" ? groupOf(stream, late.group)?.state : undefined;
      return state !== undefined && late.id > state.start ? writeOf(late) : [];
    });
    if (changes.length === 0) return;
    await write([{ kind: "members", key, collection: { type: "stream", changes }, condition: { kind: "present" } }]).catch(unlessGone);
  }

  async function handOverIn({ collections }: Store, failed: typeof stuck): Promise<void> {
    const next = (after?: Found): Found[] =>
      isStopped || !collections.isUsed ? [] : collections.lateRecords.found(PAGE_ROWS, after && `${after.row}\0`);
    for (let page = next(); page.length > 0; page = next(page.at(-1))) {
      for (const key of new Set(page.map((one) => one.key))) {
        const found = page.filter((one) => one.key === key);
        try {
          await handOverOf(keyFromBytes(key), found);
          // A ring may have dropped the copy meanwhile.
          if (!kv.stores.all().some((store) => store.collections === collections)) return;
          for (const { row } of found) collections.dropRow(row);
        } catch (error) {
          Object.assign(failed, { count: failed.count + found.length, why: (error as Error).message });
        }
      }
    }
  }

  async function handOverAll(): Promise<void> {
    const failed = { count: 0, why: "" };
    // A store that cannot be read is reported elsewhere.
    for (const store of kv.stores.all()) await handOverIn(store, failed).catch(() => undefined);
    stuck = failed;
  }

  const handOver = (): Promise<void> => (running ??= handOverAll().finally(() => (running = undefined)));
  return {
    handOver,
    onTick: () => {
      void handOver();
    },
    drain: () => {
      isStopped = true;
    },
    attention: () =>
      stuck.count === 0
        ? []
        : [`Records that arrived behind a consumer group's position are not delivered yet (${stuck.count}): ${stuck.why}.`],
  };
}

/** A stream that was deleted or replaced meanwhile needs no delivery. */
function unlessGone(error: unknown): void {
  const isGone = error instanceof CollectionError || (error instanceof ConcordError && error.code === "condition-failed");
  if (!isGone) throw error;
}
