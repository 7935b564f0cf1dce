/**
 * Which writes work off a backlog, and so may use the reserve of a full disk. Consumers must write to make progress: they move a job, mark
 * a record as pending, or renew a lock. Producers must not get that space, so a write that only adds values does not count.
 */
import { bufferOf } from "../collections/changes.ts";
import { deadlineKey } from "../collections/entries.ts";
import { isGroupMember } from "../collections/groups/group-members.ts";
import { isGroupKey, ownerOf } from "../data/reserved-keys.ts";
import type { CollectionWrite } from "../interface/collections.ts";
import type { KeyOperation } from "../interface/operation.ts";
import type { WireEntry } from "../wire/message.ts";

/** The largest value that counts as a lock. */
const LOCK_BYTES_MAX = 256;

export function isConsuming(operations: readonly KeyOperation[]): boolean {
  return operations.some(removes) || operations.every(isBookkeeping);
}

/** The same for a peer's push, in which several writes are mixed. Only a push of nothing but new values does not count. */
export function isConsumingPush(entries: readonly WireEntry[]): boolean {
  return entries.some(({ key, gone }) => gone.length > 0 || isGroupKey(key) || key === deadlineKey(ownerOf(key)));
}

/** Only a transaction's condition shows that there is something to remove. */
function removes(operation: KeyOperation): boolean {
  if (operation.condition?.kind !== "matching") return false;
  if (operation.kind !== "members") return operation.kind === "delete";
  return operation.collection.replaces === true || operation.collection.changes.some(({ kind }) => kind === "remove");
}

/** A new expiry, the renewal of a lock, a change of a consumer group, or no addition at all. */
function isBookkeeping(operation: KeyOperation): boolean {
  switch (operation.kind) {
    case "put":
      return operation.condition?.kind === "matching" && operation.ttlMs !== undefined && operation.value.length <= LOCK_BYTES_MAX;
    case "members":
      return addsNoMember(operation.collection);
    default:
      return operation.kind !== "increment";
  }
}

function addsNoMember({ type, changes }: CollectionWrite): boolean {
  return changes.every((change) => {
    if (change.kind === "remove" || change.kind === "expire") return true;
    return type === "stream" && change.kind === "set" && isGroupMember(bufferOf(change.name).toString("latin1"));
  });
}
