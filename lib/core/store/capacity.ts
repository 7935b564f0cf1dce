/** Limits on the size of a key's values, and on the context's incarnations. They are checked before anything changes. */
import { INCARNATIONS_MAX, SIBLINGS_MAX } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import type { Siblings } from "../data/entry.ts";
import type { Incarnation } from "../data/dot.ts";
import { ConcordError } from "../errors.ts";
import { PeerFault } from "../wire/fault.ts";

/** Most siblings that clients can create by writing with stale tokens. Beyond this, a client must read the key first. */
export const SIBLINGS_WRITE_MAX = 100;

/** Limit on the total size of a key's values, for local writes. */
export const ENTRY_BYTES_MAX = 8 * 1024 * 1024;

/** Throws `too-large` if the new value and the existing ones are too large to merge. */
export function checkPolicyWriteCapacity(held: Siblings, value: Uint8Array, alongside: readonly Uint8Array[]): void {
  const values = [...held.map((sibling) => sibling.value), ...alongside];
  const bytes = values.reduce((sum, { length }) => sum + length, value.length);
  if (bytes <= ENTRY_BYTES_MAX) return;
  const message = `the key's values and the new value take ${bytes} bytes together; the limit is ${ENTRY_BYTES_MAX} (delete the key to start again)`;
  throw new ConcordError("too-large", message, { limit: "value-size" });
}

/** Limit on the total size of a key's values, for merges from peers. A key of this size still fits into one message. */
export const MERGED_BYTES_MAX = 12 * 1024 * 1024;

/** Throws `too-large` if the value does not fit beside the kept siblings. `alongside`: other values from the same request. */
export function checkWriteCapacity(kept: Siblings, value: Uint8Array, alongside: readonly Uint8Array[] = []): void {
  const problem = writeCapacityError(kept, value, alongside);
  if (problem !== undefined) throw new ConcordError("too-large", problem, { limit: "value-size" });
}

export function writeCapacityError(kept: Siblings, value: Uint8Array, alongside: readonly Uint8Array[] = []): string | undefined {
  if (kept.length === 0 && alongside.length === 0 && value.length <= ENTRY_BYTES_MAX) return undefined;
  const values = [...kept.map((sibling) => sibling.value), ...alongside];
  if (values.length >= SIBLINGS_WRITE_MAX)
    return `the key holds ${values.length} concurrent values; read its siblings and write with the token from that response`;
  const bytes = values.reduce((sum, { length }) => sum + length, value.length);
  return bytes > ENTRY_BYTES_MAX ? `the key's values would take ${bytes} bytes; the limit is ${ENTRY_BYTES_MAX}` : undefined;
}

export function bytesIn(siblings: Siblings): number {
  return siblings.reduce((sum, { value }) => sum + value.length, 0);
}

export function fitsEntry(siblings: Siblings): boolean {
  return siblings.length <= SIBLINGS_MAX && bytesIn(siblings) <= MERGED_BYTES_MAX;
}

/** Throws `too-large` if peers would refuse the entry. Writes are planned within lower limits, so this only catches a faulty plan. */
export function checkRoomBeside(kept: Siblings, value: Uint8Array): void {
  const bytes = bytesIn(kept) + value.length;
  if (bytes > MERGED_BYTES_MAX)
    throw new ConcordError("too-large", `the key's values would take ${bytes} bytes; delete it, or set it anew`, { limit: "value-size" });
}

/** Throws `overloaded` if the siblings do not fit into one entry. */
export function checkEntryCapacity(siblings: Siblings): void {
  if (fitsEntry(siblings)) return;
  throw new ConcordError("overloaded", `the key's values exceed ${SIBLINGS_MAX} siblings or ${MERGED_BYTES_MAX} bytes`);
}

/** The part of the store that determines whether it can issue a dot. */
export interface Writer {
  readonly context: Context;
  readonly incarnation: Incarnation | undefined;
  readonly counter: number;
}

/** Whether the context can hold the incarnation that the next write will use. */
export function hasIncarnationCapacity({ context, incarnation, counter }: Writer): boolean {
  return context.incarnationCount < INCARNATIONS_MAX || (incarnation !== undefined && context.highest(incarnation) <= counter);
}

/** Throws `overloaded` if the next write needs a new incarnation and the context is full. */
export function checkIncarnationCapacity(writer: Writer): void {
  if (hasIncarnationCapacity(writer)) return;
  const message = `this node would be a new writer, but the limit of ${INCARNATIONS_MAX} writers is reached; write to another node, and see examples/manual/restarting.md`;
  throw new ConcordError("overloaded", message);
}

/** Throws PeerFault if the union of the two contexts would hold too many incarnations. */
export function checkJoinCapacity(context: Context, newDots: Context): void {
  if (context.incarnationCount + newDots.incarnationCount <= INCARNATIONS_MAX) return;
  if (new Set([...context.incarnations(), ...newDots.incarnations()]).size <= INCARNATIONS_MAX) return;
  throw new PeerFault("context", "its context holds more writers than can be remembered");
}
