/** Joins a transaction's successive changes of one member, so that the commit writes its entry once. The changes must be valid. */
import type { CollectionWrite, MemberChange } from "../interface/collections.ts";
import { idOf } from "./ids.ts";

export function coalesced(write: CollectionWrite): CollectionWrite {
  if (write.changes.length < 2) return write;
  const changes: (MemberChange | undefined)[] = [];
  const lastAt = new Map<string, number>();
  for (const change of write.changes) {
    const id = "name" in change ? idOf(write.type, change.name) : undefined;
    const at = id === undefined ? undefined : lastAt.get(id);
    const both = at === undefined ? undefined : joined(changes[at]!, change, write.type === "hash");
    // The member moves to the end, because small hashes and sets are in the order of their latest writes.
    if (both !== undefined) changes[at!] = undefined;
    if (id !== undefined) lastAt.set(id, changes.length);
    changes.push(both ?? change);
  }
  return { ...write, changes: changes.filter((change) => change !== undefined) };
}

/** One change with the effect of both, also on concurrent changes of other nodes; undefined if there is none. */
function joined(earlier: MemberChange, later: MemberChange, isHash: boolean): MemberChange | undefined {
  if (later.kind === "remove") return later;
  // A write builds on the member's counter, so an increment or a removal before it still matters to concurrent writes.
  if (later.kind === "set") return earlier.kind === "set" && later.ttlMs !== "keep" ? later : undefined;
  // The sum of scores depends on the order of the additions.
  if (!isHash || earlier.kind !== "increment" || later.kind !== "increment") return undefined;
  const by = typeof earlier.by === "number" && typeof later.by === "number" ? earlier.by + later.by : NaN;
  return Number.isSafeInteger(by) ? { ...later, by } : undefined;
}
