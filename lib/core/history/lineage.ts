/**
 * Which history the data of a voter comes from (lib/cluster/primary/VOTERS.md).
 *
 * The first half of a history's id names its family. A merge of all voters begins a new history in the same family. A new cluster or a
 * restore begins a new family, in which terms and epochs start again. So nothing of two families can be compared.
 */
import { bytesOfChars, charsOfBytes } from "../data/bytes.ts";
import { newIncarnation } from "../data/dot.ts";
import { HISTORY, RESTORED } from "../data/layout.ts";
import type { Random, StorageChange, StorageKey } from "../ports.ts";
import type { Overlay } from "../rows/overlay.ts";
import { valueAt } from "../rows/walk.ts";

const FAMILY_BYTES = 4;

export function areRelated(a: string, b: string): boolean {
  return a.startsWith(b.slice(0, FAMILY_BYTES));
}

/** Write this row before a folder that brings data from elsewhere first meets the voters. */
export function restoreMark(random: Random): StorageChange {
  return { key: RESTORED, value: bytesOfChars(newIncarnation(random)) };
}

export class Lineage {
  readonly #overlay: Overlay;
  readonly #touch: () => void;
  #id: string | undefined;
  /** An id of the family that a restored copy would begin. */
  #mark: string | undefined;

  /** `touch` makes the store write a batch. */
  constructor(overlay: Overlay, touch: () => void) {
    this.#overlay = overlay;
    this.#touch = touch;
    this.#id = this.#read(HISTORY);
    this.#mark = this.#read(RESTORED);
  }

  /** The history that all writes of this copy come from. Undefined before it has joined one. */
  get id(): string | undefined {
    return this.#id;
  }

  get isRestored(): boolean {
    return this.#mark !== undefined;
  }

  /** The id that the peers judge this copy by. A restored copy is no relative of the cluster that made its backup. */
  get announced(): string | undefined {
    return this.#mark ?? this.#id;
  }

  join(id: string): void {
    if (id !== this.#id) this.#id = this.#write(HISTORY, id);
    if (this.isRestored) this.#mark = this.#write(RESTORED, undefined);
  }

  /** For an id whose row is damaged. The next batch writes it again. */
  recover(id: string): void {
    this.#id ??= id;
  }

  /** Begins a new history in this copy's family. */
  descend(random: Random): void {
    const fresh = newIncarnation(random);
    this.join((this.announced ?? fresh).slice(0, FAMILY_BYTES) + fresh.slice(FAMILY_BYTES));
  }

  /** Voters that were all restored agree on the lowest mark, and so on one family. */
  onRestoredPeer(mark: string): void {
    if (this.#mark !== undefined && mark < this.#mark) this.#mark = this.#write(RESTORED, mark);
  }

  forget(): void {
    this.#id = this.#write(HISTORY, undefined);
    this.#mark = this.#write(RESTORED, undefined);
  }

  /** Replaces a row that the disk has damaged. */
  repairRow(): void {
    if (this.#id !== undefined && this.#id !== this.#read(HISTORY)) this.#overlay.set(HISTORY, bytesOfChars(this.#id));
  }

  #read(key: StorageKey): string | undefined {
    const row = valueAt(this.#overlay, key);
    return row instanceof Uint8Array ? charsOfBytes(row, 0, row.length) : undefined;
  }

  #write(key: StorageKey, id: string | undefined): string | undefined {
    this.#overlay.set(key, id === undefined ? undefined : bytesOfChars(id));
    this.#touch();
    return id;
  }
}
