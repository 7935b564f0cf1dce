/**
 * The private workspace of a transaction. It buffers writes and records reads: a body sees the stored state plus its own changes. Each key
 * is read from the store once, so reads are repeatable.
 */
import { bytesOfChange } from "../collections/changes.ts";
import { isMetBy, unmetText } from "../data/condition.ts";
import { ConcordError } from "../errors.ts";
import { MEMBER_CHANGES_MAX, type CollectionResult } from "../interface/collections.ts";
import type { KvReceipt, KvValue, KvWriteOptions } from "../interface/kv.ts";
import type { KeyOperation, Members, Touch } from "../interface/operation.ts";
import { ElsewhereError } from "../routing/spread.ts";
import { isNewStep, withPauses, type Steps } from "../steps.ts";
import { asWholeValue, DraftedCollection, isIdle, planMembers } from "./draft-collection.ts";
import { combine, valueAfter, type ValueOperation } from "./draft-value.ts";
import type { DraftedKey, DraftOptions } from "./drafted-key.ts";

/** The values of some keys at one instant; undefined for an absent key. */
export type Snapshot = ReadonlyMap<string, KvValue | undefined>;

/** What a command needs from its keys. Both a node and a draft offer it. */
export interface KeyAccess {
  get(key: string): KvValue | undefined;
  write(operations: readonly KeyOperation[], options?: KvWriteOptions): Promise<KvReceipt>;
}

interface Entry extends DraftedKey {
  /** Set while `operation` changes members. */
  members: DraftedCollection | undefined;
}

/** Bounds on the memory that one transaction can hold. */
const KEYS_MAX = 100_000;
const BYTES_MAX = 128 * 1024 * 1024;

export class Draft implements KeyAccess {
  readonly options: DraftOptions;
  readonly #snapshot: Snapshot | undefined;
  readonly #entries = new Map<string, Entry>();
  #changes = 0;
  #memberChanges = 0;
  #bytes = 0;

  constructor(options: DraftOptions, snapshot?: Snapshot) {
    this.options = options;
    this.#snapshot = snapshot;
  }

  get hasWrites(): boolean {
    return [...this.#entries.values()].some(({ operation }) => operation !== undefined);
  }

  hasChanged(key: string): boolean {
    return this.#entries.get(key)?.operation !== undefined;
  }

  /** The keys that the store did not hold when they were first read, and that have a value now. */
  created(): string[] {
    return [...this.#entries].filter(([, { base, current }]) => base === undefined && current !== undefined).map(([key]) => key);
  }

  /** The stored value of each key that was read or written. */
  reads(): Snapshot {
    return new Map([...this.#entries].map(([key, { base }]) => [key, base]));
  }

  /** One operation for each key that was changed. Its condition, if it has one, is already met. */
  writes(): ReadonlyMap<string, KeyOperation> {
    return new Map([...this.#entries].flatMap(([key, { operation }]) => (operation === undefined ? [] : [[key, operation]])));
  }

  get(key: string): KvValue | undefined {
    return this.#entryOf(key).current;
  }

  /** The receipt always has `values`, and never tokens or tags. */
  async write(operations: readonly KeyOperation[]): Promise<KvReceipt> {
    return withPauses(this.#write(operations), () => this.options.pause?.());
  }

  *#write(operations: readonly KeyOperation[]): Steps<KvReceipt> {
    checkConditions(operations, (key) => this.get(key));
    const outcomes: (boolean | CollectionResult)[] = [];
    for (const [at, operation] of operations.entries()) {
      if (isNewStep(at)) yield;
      outcomes.push(operation.kind === "members" ? yield* this.#changeMembers(operation, at) : this.#apply(operation, at));
    }
    return {
      changed: outcomes.map((outcome) => outcome !== false),
      collections: outcomes.map((outcome) => (typeof outcome === "object" ? outcome : undefined)),
      values: operations.map(({ key }) => this.get(key)),
      tokens: [],
      tags: [],
      copies: 1,
    };
  }

  /** Returns false if the operation has no effect. */
  #apply(operation: Exclude<KeyOperation, Members>, at: number): boolean {
    const entry = this.#entryOf(operation.key);
    switch (operation.kind) {
      case "put":
      case "increment":
        return this.#changeValue(entry, operation, at);
      case "delete":
        return entry.current !== undefined && this.#changeValue(entry, operation, at);
      case "touch":
        return entry.current !== undefined && this.#touch(entry, operation, at);
      case "check":
        return false;
    }
  }

  #changeValue(entry: Entry, operation: ValueOperation, at: number): true {
    const nowMs = this.options.nowMs();
    const after = valueAfter(entry.current, operation, { at, nowMs, tag: this.#nextTag() });
    this.#grow(bytesHeld(after) - (entry.current === entry.base ? 0 : bytesHeld(entry.current)));
    entry.current = after;
    entry.members = undefined;
    entry.operation = combine(entry, operation, nowMs, this.options.storesWholeValues === true);
    return true;
  }

  #touch(entry: Entry, touch: Touch, at: number): true {
    if (entry.members === undefined) return this.#changeValue(entry, touch, at);
    entry.members.setTtl(touch.ttlMs, this.options.nowMs());
    this.#showMembers(entry, entry.members, touch.key);
    return true;
  }

  *#changeMembers(operation: Members, at: number): Steps<CollectionResult> {
    const { key, collection } = operation;
    const entry = this.#entryOf(key);
    const nowMs = this.options.nowMs();
    const plan = yield* planMembers(entry.current, operation, this.options);
    const result = { count: plan.result.count, outcomes: plan.steps };
    if (isIdle(plan, operation)) return result;
    if (this.options.storesWholeValues === true) this.#apply(asWholeValue(plan, operation, entry.current, nowMs), at);
    else if (result.count === 0) this.#apply({ kind: "delete", key }, at);
    else {
      this.#countMemberChanges(collection.changes.length);
      this.#grow(collection.changes.reduce((sum, change) => sum + bytesOfChange(change), 0));
      const continued = plan.held === undefined ? undefined : entry.members;
      const members = continued ?? new DraftedCollection(plan, entry, nowMs);
      members.add(plan, operation, nowMs);
      this.#showMembers(entry, members, key);
    }
    return result;
  }

  #showMembers(entry: Entry, members: DraftedCollection, key: string): void {
    entry.members = members;
    entry.current = members.value(this.#nextTag());
    entry.operation = members.operation(key);
  }

  #entryOf(key: string): Entry {
    const known = this.#entries.get(key);
    if (known !== undefined) return known;
    if (this.#entries.size >= KEYS_MAX) throw new ConcordError("too-large", `a transaction is limited to ${KEYS_MAX} keys`);
    const base = this.#readStored(key);
    this.#grow(bytesHeld(base));
    const entry = { base, current: base, operation: undefined, members: undefined };
    this.#entries.set(key, entry);
    return entry;
  }

  #readStored(key: string): KvValue | undefined {
    if (this.#snapshot?.has(key) === true) return this.#snapshot.get(key);
    if (this.options.get === undefined) throw new ElsewhereError(key);
    return this.options.get(key);
  }

  #nextTag(): string {
    return `draft ${++this.#changes}`;
  }

  /** The commit applies the changes of all keys in one step. */
  #countMemberChanges(count: number): void {
    if (this.#memberChanges + count > MEMBER_CHANGES_MAX)
      throw new ConcordError("too-large", `a transaction can change at most ${MEMBER_CHANGES_MAX} members; split it into several`);
    this.#memberChanges += count;
  }

  #grow(bytes: number): void {
    if (this.#bytes + bytes > BYTES_MAX) throw new ConcordError("too-large", `a transaction is limited to ${BYTES_MAX} bytes of values`);
    this.#bytes += bytes;
  }
}

/** Throws `condition-failed`. */
export function checkConditions(operations: readonly KeyOperation[], get: KeyAccess["get"]): void {
  for (const [at, { key, condition }] of operations.entries()) {
    if (condition === undefined) continue;
    const value = get(key);
    if (!isMetBy(condition, value && (() => value.tag)))
      throw new ConcordError("condition-failed", unmetText(condition), { operation: at });
  }
}

/** A collection's members stay in the store. */
function bytesHeld(value: KvValue | undefined): number {
  return value === undefined || value.collection !== undefined ? 0 : value.value.length;
}
