/** What the event stream shows of a partitioned node. Such nodes hold different keys, so they are compared partition by partition. */
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Message } from "../../core/wire/message.ts";

/** Enough to tell two copies apart on a page. */
const HASH_BYTES = 5;

/** `writes` counts the writes that the copy has accepted from clients under its current identity. */
export function copiesIn(stores: PartitionStores): object[] {
  return stores.held().map((partition) => {
    const store = stores.get(partition);
    if (store === undefined) return { partition, state: "dropping", hash: "", keys: 0, writes: 0 };
    const { root, keyCount: keys } = store.durable;
    const state = stores.stateOf(partition) === "ready" && !stores.isServing(partition) ? "filling" : stores.stateOf(partition);
    const writes = (store.incarnation && store.context.rangesOf(store.incarnation).at(-1)) ?? 0;
    return { partition, state, hash: Buffer.from(root.toHash(), "latin1").toString("hex", 0, HASH_BYTES), keys, writes };
  });
}

/** Whether the partitions that both this node and the sender of a ping serve have the same values. Undefined for other messages. */
export function hasSameCopies(stores: PartitionStores, message: Message): boolean | undefined {
  if (message.kind !== "ping" && message.kind !== "pong") return undefined;
  return message.extras?.ring?.copies.every(
    ({ partition, state, root }) => state !== "ready" || !stores.isServing(partition) || stores.get(partition)!.summary().root === root,
  );
}
