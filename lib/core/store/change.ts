/** The data types of a change: what a client wants to write, and what came of it. */
import type { Dot } from "../data/dot.ts";
import type { Sibling, Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import type { Mark } from "../rows/mark.ts";
import type { WireEntry } from "../wire/message.ts";
import type { PartsPolicy } from "../policy/names.ts";
import type { Expiries, Increments } from "../policy/policy.ts";
import type { StorageChange } from "../ports.ts";
import type { Tally } from "../data/tally.ts";

export interface LocalWrite {
  readonly contentType: string;
  readonly value: Uint8Array;
  /** 0 when it never expires. */
  readonly expiresAtMs: number;
  /** The expiry that the client read and wants to leave alone. If the key has it, the key's TTL is kept and `expiresAtMs` is ignored. */
  readonly keptExpiryMs?: number | undefined;
  /** For a touch that aligns concurrent values: the version of the TTL that has won (data/ttl-version.ts). */
  readonly ttlVersion?: number | undefined;
  /** The writes that the client has seen (from its token). Without it: what the key holds now. */
  readonly observed?: readonly Dot[] | undefined;
  /** Instead of a value: this is added to the number that the key holds. A decimal as its text. */
  readonly increment?: number | string | undefined;
  /** Instead of a value: this is added to properties of the object that the key holds. */
  readonly increments?: Increments | undefined;
  /** By this policy the value merges from now on, if the key's own does not merge values. */
  readonly parts?: PartsPolicy | undefined;
  /** When properties of the value expire, by their names; 0 for never. Only with `parts`. */
  readonly expiries?: Expiries | undefined;
  /** The value comes from the store itself and is stored as it is, whatever the policy. */
  readonly isStored?: boolean;
  /** When it was written, if that was elsewhere and some time ago; 0 or later than now counts as now. */
  readonly writtenMs?: number | undefined;
  /** The value is a copy of these, with a new time (data/touched.ts). */
  readonly touches?: Siblings;
}

/** A change, as watchers see it. */
export interface Changed {
  readonly key: EntryKey;
  readonly before: Siblings;
  readonly after: Siblings;
}

/** A change by a client, with what the peers have to know. */
export interface Change extends Changed {
  /** The name of the write or deletion. */
  readonly dot: Dot;
  readonly entry: WireEntry;
}

export interface MergeOutcome {
  readonly key: EntryKey;
  readonly before: Siblings;
  /** The same array as `before` if nothing has changed. */
  readonly after: Siblings;
  /** What the peer's entry held. */
  readonly theirs: Siblings;
  /** How many values have a time so far ahead that it is ignored. */
  readonly farAhead: number;
  /** If the key was new here and has got just this one value: the name of its write. The value is decoded when it is needed (arrival.ts). */
  readonly arrived: Dot | undefined;
}

/** How to put right what a scrub has found. */
export interface ScrubFix {
  /** Rows that are written anew, or removed. */
  readonly rows: readonly StorageChange[];
  /** Values that were lost. */
  readonly lost: readonly { readonly dot: Dot; readonly key: EntryKey }[];
  /** Keys that have lost their value. */
  readonly marks: ReadonlyMap<EntryKey, Mark>;
  /** Totals of everything that is left. */
  readonly tally: Tally;
}

/** Told of every value that is added or removed, at once. */
export type DotListener = (dot: Dot, live: boolean, key: EntryKey) => void;

/** The same with the value itself; undefined if it was lost. This costs more, because many values would not be decoded otherwise. */
export type SiblingListener = (dot: Dot, live: boolean, key: EntryKey, sibling: Sibling | undefined) => void;
