/**
 * For each key that external stores also write: the clock of every current version, and a short hash of its value.
 *
 * The bridge uses this to decide whether a version is new, which values it replaces, and what the next local write has seen. Keys that only
 * Concord writes need no record, because their clock follows from the write's timestamp (bridge.ts). A deleted key has no timestamp left,
 * so its record is kept until the next write.
 *
 * The records are bounded, and are saved in the data folder. If they are lost, a key may keep unnecessary siblings until its next write.
 */
import { hash } from "node:crypto";
import { compareClocks, type VectorClock } from "./vector-clock.ts";
import { BoundedMap } from "../../../core/bounded-map.ts";

/** The single name that represents the whole cluster in vector clocks. */
export const OWN_NAME = "concord";

export interface ReceivedVersion {
  readonly mark: string;
  readonly clock: VectorClock;
  /** Written by Concord with a clock that only holds its timestamp, so it needs no record. */
  readonly isImplied?: boolean;
}

/** The marks of the replaced versions; undefined if the version is already known or obsolete. */
export type Replaced = ReadonlySet<string> | undefined;

/** About 20 MB. */
const RECEIVED_KEYS_MAX = 50_000;

const NONE: readonly ReceivedVersion[] = [];

export class ReceivedVersions {
  readonly #keys = new BoundedMap<string, readonly ReceivedVersion[]>(RECEIVED_KEYS_MAX);
  readonly #onChange: (key: string, versions: readonly ReceivedVersion[]) => void;

  /** `onChange` is called for each key whose versions change. */
  constructor(
    before: Iterable<readonly [string, readonly ReceivedVersion[]]>,
    onChange: (key: string, versions: readonly ReceivedVersion[]) => void,
  ) {
    for (const [key, versions] of before) this.#keep(key, versions);
    this.#onChange = onChange;
  }

  get size(): number {
    return this.#keys.size;
  }

  /** Empty for a key that only Concord has written. */
  of(key: string): readonly ReceivedVersion[] {
    return this.#keys.get(key) ?? NONE;
  }

  all(): IterableIterator<readonly [string, readonly ReceivedVersion[]]> {
    return this.#keys.entries();
  }

  /** Returns what a version would replace, without recording it. */
  replacedBy(key: string, { clock }: ReceivedVersion): Replaced {
    const replaced = new Set<string>();
    for (const known of this.of(key)) {
      const order = compareClocks(known.clock, clock);
      if (order === "same" || order === "after") return undefined;
      if (order === "before") replaced.add(known.mark);
    }
    return replaced;
  }

  /** Records a version, and returns what it replaces. */
  record(key: string, version: ReceivedVersion): Replaced {
    const replaced = this.replacedBy(key, version);
    if (replaced === undefined) return undefined;
    const versions = this.of(key);
    const remaining = [...versions.filter(({ clock }) => compareClocks(clock, version.clock) === "concurrent"), version];
    const isWorthKeeping = remaining.some(({ isImplied }) => isImplied !== true);
    if (versions.length > 0 || isWorthKeeping) this.#change(key, isWorthKeeping ? remaining : []);
    return replaced;
  }

  /** Removes a version that could not be stored, so that it counts as new if it arrives again. */
  forget(key: string, { clock }: ReceivedVersion): void {
    const remaining = this.of(key).filter((known) => compareClocks(known.clock, clock) !== "same");
    if (remaining.length < this.of(key).length) this.#change(key, remaining);
  }

  #change(key: string, versions: readonly ReceivedVersion[]): void {
    if (versions.length > 0) this.#keep(key, versions);
    else this.#keys.delete(key);
    this.#onChange(key, versions);
  }

  /** Evicts the least recently changed key when full. */
  #keep(key: string, versions: readonly ReceivedVersion[]): void {
    this.#keys.renew(key, versions);
  }
}

/** Builds the record of a version. `text` is the value as external stores see it; empty for a deletion. */
export function receivedVersionOf(text: string, clock: VectorClock, writtenNs: bigint): ReceivedVersion {
  const isImplied = text !== "" && clock.size === 1 && clock.get(OWN_NAME) === writtenNs;
  return { mark: markOf(text), clock, ...(isImplied && { isImplied }) };
}

/** A short hash that identifies a value. `text` is the value as external stores see it. */
export function markOf(text: string): string {
  return hash("sha256", text, "base64url").slice(0, 16);
}
