/**
 * The table of origins. An origin is what many entries have in common: incarnation, writer and media type (short-entry.ts).
 *
 * Many keys depend on one origin, so it is stored twice, at opposite ends of the data file. The whole table is kept in memory, and a copy
 * that is damaged or missing is written again.
 *
 * An origin's id is its hash, not a serial number. If both copies are lost, the id therefore cannot go to another origin, and the first
 * entry of that origin that a peer sends makes the others readable again.
 */
import { prefixEnd } from "../../core/data/layout.ts";
import type { Storage, StorageKey } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { RowPack } from "../../core/rows/row-pack.ts";
import { rowsIn, valueAt } from "../../core/rows/walk.ts";

/** The key prefixes of the two copies. No row of a store has them. */
export const ORIGIN_PREFIXES = ["\0origin", "\xfforigin"] as const;

/** No origin has this id. */
export const NO_ORIGIN = 0;

/** Bounds the memory, because clients choose media types. A compaction drops the origins that are no longer used. */
export const ORIGINS_MAX = 32_768;

const PAGE_ROWS = 1_024;

export class Origins {
  readonly #below: Storage;
  readonly #prefixes: readonly string[];
  readonly #byId = new Map<number, Uint8Array>();
  /** The ids whose rows go into the next batch. */
  readonly #unsaved = new Set<number>();
  #unchecked: Iterator<number, undefined> = this.#byId.keys();

  /** `isLoading`: write only the first copy. The next opening adds the second. */
  constructor(below: Storage, isLoading: boolean) {
    this.#below = below;
    this.#prefixes = isLoading ? ORIGIN_PREFIXES.slice(0, 1) : ORIGIN_PREFIXES;
    for (const prefix of ORIGIN_PREFIXES) {
      for (const row of rowsIn(below, prefix, prefixEnd(prefix), false, () => PAGE_ROWS)) {
        if (!(row instanceof DamagedRecordError)) this.#load(row.value);
      }
    }
  }

  get(id: number): Uint8Array | undefined {
    return this.#byId.get(id);
  }

  /** The id of the origin in the first `length` bytes. NO_ORIGIN if the table is full, or if another origin has the same hash. */
  intern(bytes: Uint8Array, length: number): number {
    const id = hashOf(bytes, length);
    const known = this.#byId.get(id);
    if (known !== undefined) return isSame(known, bytes, length) ? id : NO_ORIGIN;
    if (id === NO_ORIGIN || this.#byId.size >= ORIGINS_MAX) return NO_ORIGIN;
    this.#byId.set(id, Uint8Array.from(bytes.subarray(0, length)));
    this.#unsaved.add(id);
    return id;
  }

  /** Adds the rows of new origins and of broken copies to a batch. */
  save(batch: RowPack): void {
    this.#checkNext();
    for (const id of this.#unsaved) for (const prefix of this.#prefixes) batch.add(keyOf(prefix, id), this.#byId.get(id));
    this.#unsaved.clear();
  }

  /** An origin counts as unsaved until its second copy is found. */
  #load(origin: Uint8Array): void {
    const id = hashOf(origin, origin.length);
    if (this.#unsaved.delete(id)) return;
    this.#byId.set(id, Uint8Array.from(origin));
    this.#unsaved.add(id);
  }

  /** A scrub does not see these rows, so each batch checks one origin in turn. */
  #checkNext(): void {
    const id = this.#unchecked.next().value;
    if (id === undefined) this.#unchecked = this.#byId.keys();
    else if (this.#prefixes.some((prefix) => !(valueAt(this.#below, keyOf(prefix, id)) instanceof Uint8Array))) this.#unsaved.add(id);
  }
}

export function isOriginKey(key: StorageKey): boolean {
  return key.startsWith(ORIGIN_PREFIXES[0]) || key.startsWith(ORIGIN_PREFIXES[1]);
}

function keyOf(prefix: string, id: number): StorageKey {
  return prefix + String.fromCharCode(id >>> 24, (id >>> 16) & 255, (id >>> 8) & 255, id & 255);
}

/** FNV-1a, as a signed integer. It is part of the format. */
function hashOf(bytes: Uint8Array, length: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < length; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  return hash;
}

function isSame(origin: Uint8Array, bytes: Uint8Array, length: number): boolean {
  if (origin.length !== length) return false;
  for (let at = 0; at < length; at++) if (origin[at] !== bytes[at]) return false;
  return true;
}
