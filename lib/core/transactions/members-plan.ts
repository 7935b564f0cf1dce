/** Works out what one operation on members would do to a key of a draft, before the draft changes. */
import { planChanges, wrongType, type Plan } from "../collections/changes.ts";
import { suffixOf } from "../collections/ids.ts";
import { emptySource } from "../collections/source.ts";
import { CollectionView, sourceIn } from "../collections/view.ts";
import { changedExpiries, collectionOf, partsPolicyOf } from "../collections/whole.ts";
import type { Collection, CollectionType } from "../interface/collections.ts";
import type { KvValue } from "../interface/kv.ts";
import { keepTtl, type Delete, type Members, type Put } from "../interface/operation.ts";
import type { PolicyName } from "../policy/names.ts";
import type { Steps } from "../steps.ts";
import { jsonOf } from "./drafted-collection-value.ts";
import type { DraftOptions } from "./drafted-key.ts";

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

export function setsTtl({ ttlMs, removesTtl }: Members): boolean {
  return ttlMs !== undefined || removesTtl === true;
}

/** The same effect, for a store without member entries. */
export function asWholeValue(plan: MembersPlan, operation: Members, current: KvValue | undefined, nowMs: number): Put | Delete {
  const { steps, result, held } = plan;
  const { key } = operation;
  const parts = partsPolicyOf(result.type, "it is under an agreed prefix", "key-policy");
  if (result.count === 0) return { kind: "delete", key };
  const value = jsonOf(new CollectionView(result));
  const ttlUntil = (atMs: number): number | undefined => (atMs === 0 ? undefined : Math.max(1, atMs - nowMs));
  const partTtlsMs = new Map([...changedExpiries(steps)].map(([name, atMs]) => [name, ttlUntil(atMs)]));
  const ttl = held === undefined || setsTtl(operation) ? { ttlMs: operation.ttlMs } : keepTtl(current);
  return { kind: "put", key, value, validated: true, parts, partTtlsMs, ...ttl };
}
