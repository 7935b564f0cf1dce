/** A collection in a transaction's draft: the stored members with the transaction's changes on top, and the one operation that commits them. */
import { checkChangeCount, copyOf, planChanges, wrongType, type Plan } from "../collections/changes.ts";
import { suffixOf } from "../collections/ids.ts";
import { collectionJson, textOfBytes } from "../collections/member-json.ts";
import { ChangedSource, emptySource } from "../collections/source.ts";
import { CollectionView, sourceIn } from "../collections/view.ts";
import { changedExpiries, collectionOf, partsPolicyOf } from "../collections/whole.ts";
import type { Collection, CollectionType, MemberChange } from "../interface/collections.ts";
import type { KvValue } from "../interface/kv.ts";
import { keepTtl, type Delete, type Members, type Put } from "../interface/operation.ts";
import type { PolicyName } from "../policy/names.ts";
import { atOnce, type Steps } from "../steps.ts";
import { expiryAfter, NEVER, UNSTORED, type DraftedKey, type DraftOptions, type Expiry } from "./drafted-key.ts";

const RULES: Record<CollectionType, PolicyName> = { hash: "fields", set: "union", zset: "latest", list: "latest", stream: "latest" };

export interface MembersPlan extends Plan {
  /** The collection that is changed; undefined if the operation starts a new one. */
  readonly held: Collection | undefined;
}

/** Throws if the operation is rejected. */
export function* planMembers(current: KvValue | undefined, { key, collection }: Members, options: DraftOptions): Steps<MembersPlan> {
  const held = collection.replaces === true ? undefined : collectionToChange(current, collection.type, options.policyOf(key));
  const source = held === undefined ? emptySource(collection.type) : sourceIn(held);
  const suffix = (): string => suffixOf(Math.floor(options.random() * 2 ** 32));
  return { ...(yield* planChanges(source, collection, { nowMs: options.nowMs(), suffix })), held };
}

/** An empty collection counts as absent, whatever its type. */
function collectionToChange(current: KvValue | undefined, type: CollectionType, policy: PolicyName): Collection | undefined {
  const found = collectionOf(current, policy);
  if (current === undefined || found?.count === 0) return undefined;
  if (found?.type !== type) throw wrongType();
  return found;
}

/** Whether the operation changes neither a member nor the TTL of an existing collection. */
export function isIdle({ steps, held }: MembersPlan, operation: Members): boolean {
  if (operation.collection.replaces === true || (held !== undefined && setsTtl(operation))) return false;
  return steps.every(({ before, after }) => before === undefined && after === undefined);
}

function setsTtl({ ttlMs, removesTtl }: Members): boolean {
  return ttlMs !== undefined || removesTtl === true;
}

/** The same effect, for a store without member entries. */
export function asWholeValue(plan: MembersPlan, operation: Members, current: KvValue | undefined, nowMs: number): Put | Delete {
  const { steps, result, held } = plan;
  const { key } = operation;
  const parts = partsPolicyOf(result.type, "it is under an agreed prefix");
  if (result.count === 0) return { kind: "delete", key };
  const value = jsonOf(new CollectionView(result));
  const ttlUntil = (atMs: number): number | undefined => (atMs === 0 ? undefined : Math.max(1, atMs - nowMs));
  const partTtlsMs = new Map([...changedExpiries(steps)].map(([name, atMs]) => [name, ttlUntil(atMs)]));
  const ttl = held === undefined || setsTtl(operation) ? { ttlMs: operation.ttlMs } : keepTtl(current);
  return { kind: "put", key, value, validated: true, parts, partTtlsMs, ...ttl };
}

export class DraftedCollection {
  readonly #source: ChangedSource;
  readonly #changes: MemberChange[] = [];
  readonly #replaces: boolean;
  #expiry = NEVER;
  #isTtlChanged = false;

  /** Takes over from what the transaction has done to the key so far. */
  constructor({ held, result }: MembersPlan, { current, operation: earlier }: DraftedKey, nowMs: number) {
    if (held === undefined) {
      this.#source = new ChangedSource(emptySource(result.type));
      this.#replaces = current !== undefined || earlier !== undefined;
      return;
    }
    this.#source = new ChangedSource(sourceIn(held));
    this.#expiry = current!;
    this.#isTtlChanged = earlier !== undefined;
    // Members that came from an earlier put are not in the store yet.
    this.#replaces = earlier !== undefined && earlier.kind !== "touch";
    if (this.#replaces) this.#changes = [...atOnce(copyOf(held, nowMs)).changes];
  }

  /** The steps stay what they are, so an increment still adds up with those of other nodes. */
  add({ steps }: Plan, operation: Members, nowMs: number): void {
    checkChangeCount(this.#changes.length + steps.length);
    for (const { change, id, before, after } of steps) {
      this.#source.set(id, before, after);
      this.#changes.push(change);
    }
    if (setsTtl(operation)) this.setTtl(operation.ttlMs, nowMs);
  }

  setTtl(ttlMs: number | undefined, nowMs: number): void {
    this.#expiry = expiryAfter(ttlMs, nowMs);
    this.#isTtlChanged = true;
  }

  operation(key: string): Members {
    const collection = { type: this.#source.type, changes: this.#changes, replaces: this.#replaces };
    if (!this.#isTtlChanged) return { kind: "members", key, collection };
    const ttlMs = this.#expiry.expiresInMs;
    return { kind: "members", key, collection, ttlMs, removesTtl: ttlMs === undefined };
  }

  value(tag: string): KvValue {
    return new DraftedCollectionValue(new CollectionView(this.#source), this.#expiry, tag);
  }
}

/** A value whose JSON is built only when it is read. A class, because an object literal with getters is slow to create. */
export class DraftedCollectionValue implements KvValue {
  readonly token = UNSTORED.token;
  readonly dot = UNSTORED.dot;
  readonly siblings = UNSTORED.siblings;
  readonly writer = UNSTORED.writer;
  readonly writtenMs = UNSTORED.writtenMs;
  readonly contentType = "";
  readonly collection: Collection;
  readonly rule: PolicyName;
  readonly expiresAtMs: number;
  readonly expiresInMs: number | undefined;
  readonly tag: string;

  constructor(collection: Collection, expiry: Expiry, tag: string) {
    this.collection = collection;
    this.rule = RULES[collection.type];
    this.expiresAtMs = expiry.expiresAtMs;
    this.expiresInMs = expiry.expiresInMs;
    this.tag = tag;
  }

  get value(): Uint8Array {
    return jsonOf(this.collection);
  }

  get partsExpireAtMs(): ReadonlyMap<string, number> {
    const expiring = [...this.collection.members()].filter((member) => member.expiresAtMs !== 0);
    return new Map(expiring.map((member) => [textOfBytes(member.name), member.expiresAtMs]));
  }
}

function jsonOf(collection: Collection): Buffer {
  return Buffer.from(collectionJson(collection.type, collection.members()), "utf8");
}
