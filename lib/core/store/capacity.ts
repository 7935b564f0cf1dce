/** How much one key may hold, and how many writers can be remembered. What would be too much is refused before anything changes. */
import { INCARNATIONS_MAX, RANGES_MAX, SIBLINGS_MAX } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import type { Siblings } from "../data/entry.ts";
import type { Incarnation } from "../data/dot.ts";
import { ConcordError } from "../errors.ts";
import { PeerFault } from "../wire/fault.ts";

/** So many values of one key can be written side by side with old tokens. Then the client has to read the key first. */
export const SIBLINGS_WRITE_MAX = 100;

/** The values of one key may have so many bytes together when clients write here. */
export const ENTRY_BYTES_MAX = 8 * 1024 * 1024;

/** Throws `too-large` if the new value and the old ones are too large to be merged. */
export function checkMergingRoom(held: Siblings, value: Uint8Array, alongside: readonly Uint8Array[]): void {
  const values = [...held.map((sibling) => sibling.value), ...alongside];
  const bytes = values.reduce((sum, { length }) => sum + length, value.length);
  if (bytes <= ENTRY_BYTES_MAX) return;
  const message = `what the key holds and the value take ${bytes} bytes together; ${ENTRY_BYTES_MAX} are the most (delete the key to begin anew)`;
  throw new ConcordError("too-large", message);
}

/** The same for values that were written at several nodes. Such a key still fits into a message. */
export const MERGED_BYTES_MAX = 12 * 1024 * 1024;

/** Throws `too-large` if there is no room for the value beside those that stay. `alongside`: values of the same request. */
export function checkRoom(kept: Siblings, value: Uint8Array, alongside: readonly Uint8Array[] = []): void {
  if (kept.length === 0 && alongside.length === 0 && value.length <= ENTRY_BYTES_MAX) return;
  const values = [...kept.map((sibling) => sibling.value), ...alongside];
  if (values.length >= SIBLINGS_WRITE_MAX) {
    throw new ConcordError(
      "too-large",
      `the key holds ${values.length} concurrent values; read it and write with the token of that answer`,
    );
  }
  const bytes = values.reduce((sum, { length }) => sum + length, value.length);
  if (bytes > ENTRY_BYTES_MAX) {
    throw new ConcordError("too-large", `the key's values would take ${bytes} bytes; ${ENTRY_BYTES_MAX} are the most`);
  }
}

/** Throws `overloaded` if the key would hold too much after a merge, or too many writes are missing in between. */
export function checkMergeRoom(merged: Siblings, gone: number, context: Context): void {
  if (merged.length > SIBLINGS_MAX) throw new ConcordError("overloaded", `the key holds over ${SIBLINGS_MAX} siblings`);
  const bytes = merged.reduce((sum, { value }) => sum + value.length, 0);
  if (bytes > MERGED_BYTES_MAX) {
    const message = `the key's concurrent values would take ${bytes} bytes, ${MERGED_BYTES_MAX} are the most: replace or delete some where they are`;
    throw new ConcordError("overloaded", message);
  }
  if (context.incarnationCount + context.exceptionCount + merged.length + gone > RANGES_MAX) {
    throw new ConcordError("overloaded", "too many dots were seen out of order; repair must fill the gaps first");
  }
}

/** The store, as far as it is needed to tell whether it can write. */
export interface Writer {
  readonly context: Context;
  readonly incarnation: Incarnation | undefined;
  readonly counter: number;
}

/** Whether there is room for the identity that the next write needs. */
export function hasIdentityRoom({ context, incarnation, counter }: Writer): boolean {
  return context.incarnationCount < INCARNATIONS_MAX || (incarnation !== undefined && context.highest(incarnation) <= counter);
}

/** Throws `overloaded` if there is none. */
export function checkIdentityRoom(writer: Writer): void {
  if (hasIdentityRoom(writer)) return;
  const message = `${INCARNATIONS_MAX} identities have written here, no more can be remembered, and this node needs a new one to write; write to another node`;
  throw new ConcordError("overloaded", message);
}

/** Throws PeerFault if the peer's context and this node's would be too large together. */
export function checkJoinRoom(context: Context, news: Context): void {
  const { incarnationCount: identities, exceptionCount: gaps } = news;
  if (fits(context.incarnationCount + identities, context.exceptionCount + gaps)) return;
  // The new writes may fill gaps, and make the context smaller. Only joining them tells.
  const union = context.clone();
  union.join(news);
  if (fits(union.incarnationCount, union.exceptionCount)) return;
  throw new PeerFault("context", "its context holds more identities or gaps than can be remembered");
}

function fits(identities: number, gaps: number): boolean {
  return identities <= INCARNATIONS_MAX && identities + gaps <= RANGES_MAX;
}
