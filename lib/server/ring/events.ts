/** What the log and the event stream show of a partitioned node. Such nodes are compared partition by partition. */
import { keyToBytes } from "../../core/data/layout.ts";
import type { ReplicaEvent } from "../../core/interface/output.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Message } from "../../core/wire/message.ts";
import { lineOf, type Line } from "../observability/log-lines.ts";
import type { DataView } from "../observability/observer.ts";

/** Enough to tell two copies apart on a page. */
const HASH_BYTES = 5;

export function partitionedLineOf(event: ReplicaEvent): Line | undefined {
  switch (event.kind) {
    case "in-sync":
      return { level: "info", text: `${event.peer}: the shared partitions match` };
    case "differs":
      return { level: "info", text: `${event.peer}: shared partitions differ, replicating` };
    case "leave-started":
      return { level: "info", text: "Leaving the cluster: each partition is served until other members have taken it over" };
    default:
      return lineOf(event);
  }
}

/** A partitioned node has an identity and a context per copy, which are not shown. */
export function partitionedView(stores: PartitionStores): DataView {
  return {
    describe: (hash) => ({ hashHere: hash, partitions: stores.partitions, copies: copiesIn(stores) }),
    isSameAs: (theirs) => hasSameCopies(stores, theirs),
    partitionOf: (key) => stores.partitionOf(keyToBytes(key)),
    // The end of a drop has no event, but it is announced.
    changesWithPings: true,
  };
}

/** `writes` counts the writes that the copy has accepted from clients under its current identity. */
function copiesIn(stores: PartitionStores): object[] {
  return stores.held().map((partition) => {
    const store = stores.get(partition);
    if (store === undefined) return { partition, state: "dropping", hash: "", keys: 0, writes: 0 };
    const { keyCount: keys, duplicates } = store.durable;
    const root = store.durable.root.clone();
    root.subtract(duplicates.root);
    const state = stores.stateOf(partition) === "ready" && !stores.isServing(partition) ? "filling" : stores.stateOf(partition);
    const writes = (store.incarnation && store.context.highest(store.incarnation)) || 0;
    return { partition, state, hash: Buffer.from(root.toHash(), "latin1").toString("hex", 0, HASH_BYTES), keys, writes };
  });
}

/** Whether the partitions that both this node and the sender of a ping serve have the same values. Undefined for other messages. */
function hasSameCopies(stores: PartitionStores, message: Message): boolean | undefined {
  if (message.kind !== "ping" && message.kind !== "pong") return undefined;
  return message.extras?.ring?.copies.every(
    ({ partition, state, root }) => state !== "ready" || !stores.isServing(partition) || stores.get(partition)!.summary().root === root,
  );
}
