/** A collection in a transaction's draft: the node's members with the transaction's changes on top, and the one write that commits them. */
import { randomInt } from "node:crypto";
import { checkChangeCount, copyOf, planChanges, wrongType, type Plan } from "../../../core/collections/changes.ts";
import { suffixOf } from "../../../core/collections/ids.ts";
import { collectionJson, textOfBytes } from "../../../core/collections/member-json.ts";
import { ChangedSource, emptySource } from "../../../core/collections/source.ts";
import { CollectionView, sourceIn } from "../../../core/collections/view.ts";
import { changedExpiries, collectionOf, partsPolicyOf } from "../../../core/collections/whole.ts";
import type { Collection, CollectionWrite, MemberChange } from "../../../core/interface/collections.ts";
import type { KvOperation, KvValue } from "../../../core/interface/kv.ts";
import type { PolicyName } from "../../../core/policy/names.ts";

type Expiry = Pick<KvValue, "expiresAtMs" | "expiresInMs">;

const NEVER: Expiry = { expiresAtMs: 0, expiresInMs: undefined };

export interface PlannedChanges extends Plan {
  /** The collection that is changed; undefined if the write starts a new one. */
  readonly held: Collection | undefined;
}

/** Throws if the write is rejected. */
export function planOn(current: KvValue | undefined, policy: PolicyName, write: CollectionWrite, nowMs: number): PlannedChanges {
  const found = write.replaces === true ? undefined : collectionOf(current, policy);
  const held = found?.count === 0 ? undefined : found;
  if (write.replaces !== true && current !== undefined && (found === undefined || (held ?? write).type !== write.type)) throw wrongType();
  const moment = { nowMs, suffix: () => suffixOf(randomInt(2 ** 32)) };
  return { ...planChanges(held === undefined ? emptySource(write.type) : sourceIn(held), write, moment), held };
}

/** The write of a whole value that has the effect of the changes. */
export function asWholeWrite(
  op: KvOperation,
  { steps, result, held }: PlannedChanges,
  current: KvValue | undefined,
  nowMs: number,
): KvOperation {
  const { key } = op;
  const parts = partsPolicyOf(result.type, "it is under an agreed prefix");
  if (result.count === 0) return { key, value: undefined };
  const value = Buffer.from(collectionJson(result.type, new CollectionView(result).members()), "utf8");
  const partTtlsMs = new Map([...changedExpiries(steps)].map(([name, atMs]) => [name, atMs === 0 ? undefined : Math.max(1, atMs - nowMs)]));
  const isKept = held !== undefined && op.ttlMs === undefined && op.touch !== true;
  const ttl = isKept
    ? { ttlMs: current!.expiresInMs && Math.max(1, current!.expiresInMs), keptExpiryMs: current!.expiresAtMs }
    : { ttlMs: op.ttlMs };
  return { key, value, contentType: "", validated: true, parts, ...ttl, ...(partTtlsMs.size > 0 && { partTtlsMs }) };
}

export class DraftedCollection {
  readonly #source: ChangedSource;
  readonly #changes: MemberChange[];
  readonly #replaces: boolean;
  #expiry: Expiry;
  #isTtlChanged: boolean;

  /** `earlier`: what the transaction has already done to the key, if that was no change of members. */
  constructor({ held, result }: PlannedChanges, current: KvValue | undefined, earlier: KvOperation | undefined, nowMs: number) {
    const isRewritten = held !== undefined && earlier !== undefined && earlier.touch !== true;
    this.#source = new ChangedSource(held === undefined ? emptySource(result.type) : sourceIn(held));
    this.#changes = isRewritten ? [...copyOf(held, nowMs).changes] : [];
    this.#replaces = isRewritten || (held === undefined && (current !== undefined || earlier !== undefined));
    this.#expiry = held === undefined ? NEVER : current!;
    this.#isTtlChanged = held !== undefined && earlier !== undefined;
  }

  /** The steps stay what they are, so an increment still adds up with those of other nodes. */
  add({ steps }: Plan): void {
    checkChangeCount(this.#changes.length + steps.length);
    for (const { change, id, before, after } of steps) {
      this.#source.set(id, before, after);
      this.#changes.push(change);
    }
  }

  setTtl(ttlMs: number | undefined, nowMs: number): void {
    this.#expiry = ttlMs === undefined ? NEVER : { expiresAtMs: nowMs + ttlMs, expiresInMs: ttlMs };
    this.#isTtlChanged = true;
  }

  operation(key: string): KvOperation {
    const collection = { type: this.#source.type, changes: this.#changes, replaces: this.#replaces };
    return { key, value: undefined, collection, ...(this.#isTtlChanged && { touch: true, ttlMs: this.#expiry.expiresInMs }) };
  }

  value(tag: string): KvValue {
    return collectionValue(new CollectionView(this.#source), this.#expiry, tag);
  }
}

/** A value whose JSON is built only when it is read. */
export function collectionValue(collection: Collection, { expiresAtMs, expiresInMs }: Expiry, tag: string): KvValue {
  const rule = collection.type === "hash" ? "fields" : collection.type === "set" ? "union" : "latest";
  return {
    ...{ collection, expiresAtMs, expiresInMs, tag, contentType: "", token: "", dot: "", siblings: 1, writer: "", writtenMs: 0 },
    rule,
    get value() {
      return Buffer.from(collectionJson(collection.type, collection.members()), "utf8");
    },
    get partsExpireAtMs() {
      const expiring = [...collection.members()].filter((member) => member.expiresAtMs !== 0);
      return new Map(expiring.map((member) => [textOfBytes(member.name), member.expiresAtMs]));
    },
  };
}
