/**
 * What was heard of the keys that other stores write too: the clock of each version that is not replaced, and a short hash in place of its value.
 *
 * This is what such a store keeps itself. By it a node tells whether a version is news, which values it replaces, and what its own next write has seen. Keys
 * that only nodes of Concord write need none of this, because their clock follows from the time of the write (speaker.ts). Of one that was deleted there is no
 * such time to be found any more, so it is kept until the next write.
 *
 * The memory is bounded, and lies in a file of the data folder, so that a restart changes nothing. When it is lost, values are kept beside each other that need
 * not be, until the next write.
 */
import { hash } from "node:crypto";
import { compareClocks, type VectorClock } from "./vector-clock.ts";

/** The name under which all nodes of a cluster stand in the clocks: for other stores they are one. */
export const OWN_NAME = "concord";

export interface HeardVersion {
  readonly mark: string;
  readonly clock: VectorClock;
  /** Written by a node of Concord, with a clock that says no more than when: nothing has to be kept of it. */
  readonly isPlain?: boolean;
}

/** Marks of the versions that were replaced; undefined when the version was known, or is older than one that was. */
export type Replaced = ReadonlySet<string> | undefined;

/** Some 20 MB. */
export const HEARD_KEYS_MAX = 50_000;

const NOTHING: readonly HeardVersion[] = [];

export class HeardVersions {
  readonly #keys = new Map<string, readonly HeardVersion[]>();
  readonly #onChange: (key: string, versions: readonly HeardVersion[]) => void;

  /** `onChange` is told of each key whose versions have changed. */
  constructor(
    before: Iterable<readonly [string, readonly HeardVersion[]]>,
    onChange: (key: string, versions: readonly HeardVersion[]) => void,
  ) {
    for (const [key, versions] of before) this.#keep(key, versions);
    this.#onChange = onChange;
  }

  get size(): number {
    return this.#keys.size;
  }

  /** None for a key that only nodes of Concord have written. */
  of(key: string): readonly HeardVersion[] {
    return this.#keys.get(key) ?? NOTHING;
  }

  all(): IterableIterator<readonly [string, readonly HeardVersion[]]> {
    return this.#keys.entries();
  }

  /** What a version would replace. Nothing changes. */
  judge(key: string, { clock }: HeardVersion): Replaced {
    const replaced = new Set<string>();
    for (const heard of this.of(key)) {
      const order = compareClocks(heard.clock, clock);
      if (order === "same" || order === "after") return undefined;
      if (order === "before") replaced.add(heard.mark);
    }
    return replaced;
  }

  /** From now on the version is known. */
  hear(key: string, version: HeardVersion): Replaced {
    const replaced = this.judge(key, version);
    if (replaced === undefined) return undefined;
    const versions = this.of(key);
    const left = [...versions.filter(({ clock }) => compareClocks(clock, version.clock) === "concurrent"), version];
    const isWorthKeeping = left.some(({ isPlain }) => isPlain !== true);
    if (versions.length > 0 || isWorthKeeping) this.#change(key, isWorthKeeping ? left : []);
    return replaced;
  }

  /** The version could not be taken. If it comes again, it is news. */
  forget(key: string, { clock }: HeardVersion): void {
    const left = this.of(key).filter((heard) => compareClocks(heard.clock, clock) !== "same");
    if (left.length < this.of(key).length) this.#change(key, left);
  }

  #change(key: string, versions: readonly HeardVersion[]): void {
    if (versions.length > 0) this.#keep(key, versions);
    else this.#keys.delete(key);
    this.#onChange(key, versions);
  }

  /** The keys heard of last stay. */
  #keep(key: string, versions: readonly HeardVersion[]): void {
    this.#keys.delete(key);
    this.#keys.set(key, versions);
    if (this.#keys.size > HEARD_KEYS_MAX) this.#keys.delete(this.#keys.keys().next().value!);
  }
}

/** What is to be kept of a version. `text`: the value, as other stores see it; empty for a deletion. */
export function heardOf(text: string, clock: VectorClock, writtenNs: bigint): HeardVersion {
  const isPlain = text !== "" && clock.size === 1 && clock.get(OWN_NAME) === writtenNs;
  return { mark: markOf(text), clock, ...(isPlain && { isPlain }) };
}

/** Stands for a value. `text`: as other stores see it. */
export function markOf(text: string): string {
  return hash("sha256", text, "base64url").slice(0, 16);
}
