/**
 * Hashes and sets that are stored as one JSON value under the merge policy `fields` or `union`. Agreed keys and long keys are stored this way,
 * and old folders hold some. Commands read and change them like any other collection, at a cost that grows with their size.
 */
import { cachedParser } from "../data/parse-cache.ts";
import { canBeWhole, CollectionError, TYPE_NAMES, type Collection, type CollectionType } from "../interface/collections.ts";
import type { KvValue } from "../interface/kv.ts";
import type { PartsPolicy, PolicyName } from "../policy/names.ts";
import { textOf, type Stored } from "../policy/stored.ts";
import type { Step } from "./changes.ts";
import { bytesOfText, membersInJson, textOfBytes } from "./member-json.ts";
import { idOf } from "./ids.ts";
import { ChangedSource, sourceOf, type MemberSource } from "./source.ts";
import { CollectionView } from "./view.ts";
import type { Limit } from "../errors.ts";

const OPEN_OBJECT = 0x7b;
const OPEN_ARRAY = 0x5b;

export type WholeType = "hash" | "set";

/**
 * The collection that a key holds; undefined if it holds a string value or nothing. `policy` is the key's configured merge policy. A whole
 * value can be an empty collection.
 */
export function collectionOf(value: KvValue | undefined, policy: PolicyName): Collection | undefined {
  if (value === undefined || value.collection !== undefined) return value?.collection;
  if (wholeTypeOf(value, policy) === undefined) return undefined;
  const whole = parseWhole(value.value);
  const expiries = value.partsExpireAtMs;
  if (expiries === undefined || expiries.size === 0) return new CollectionView(whole);
  const source = new ChangedSource(whole);
  for (const [name, expiresAtMs] of expiries) {
    const member = source.get(idOf("hash", bytesOfText(name)));
    if (member !== undefined) source.set(member.id, member, { ...member, expiresAtMs });
  }
  return new CollectionView(source);
}

/** Like `collectionOf`, without parsing anything. */
export function collectionTypeOf(value: KvValue, policy: PolicyName): CollectionType | undefined {
  return value.collection?.type ?? wholeTypeOf(value, policy);
}

export function wholeTypeOf(
  { contentType, value, rule }: Stored & { readonly rule: PolicyName },
  policy: PolicyName,
): WholeType | undefined {
  if (contentType !== "") return undefined;
  const decided = rule === "latest" ? policy : rule;
  if (decided === "fields") return value[0] === OPEN_OBJECT ? "hash" : undefined;
  return decided === "union" && value[0] === OPEN_ARRAY ? "set" : undefined;
}

/** The policy that can merge this JSON object or array by its parts. */
export function policyOfShape({ contentType, value }: Stored): PartsPolicy | undefined {
  if (contentType !== "") return undefined;
  return value[0] === OPEN_OBJECT ? "fields" : value[0] === OPEN_ARRAY ? "union" : undefined;
}

const parseWhole = cachedParser((value): MemberSource => {
  const type = value[0] === OPEN_OBJECT ? "hash" : "set";
  return sourceOf(type, membersInJson(type, textOf({ value })) ?? []);
});

/** The policy under which a whole value of this type merges. `because` completes the error for a type that has none. */
export function partsPolicyOf(type: CollectionType, because: string, limit: Limit): PartsPolicy {
  if (canBeWhole(type)) return type === "hash" ? "fields" : "union";
  throw new CollectionError("unsupported", `this key cannot hold a ${TYPE_NAMES[type]}: ${because}`, limit);
}

/** The expiry times, by field name, that a whole value must be told after these steps; 0 means never. */
export function changedExpiries(steps: readonly Step[]): Map<string, number> {
  const expiries = new Map<string, number>();
  for (const { before, after } of steps) {
    if (after === undefined) continue;
    const name = textOfBytes(after.name);
    if (after.expiresAtMs !== 0 || (before?.expiresAtMs ?? 0) !== 0 || expiries.has(name)) expiries.set(name, after.expiresAtMs);
  }
  return expiries;
}
