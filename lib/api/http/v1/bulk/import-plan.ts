/**
 * Plans the writes that bring a key to the state in an import line. A key that already matches needs none, so repeating an import writes
 * only what has changed.
 *
 * All writes get new dots, so an import restores keys that were deleted by mistake, on all nodes.
 */
import { additionOf, asWholeList } from "../../../../core/collections/changes.ts";
import { atOnce } from "../../../../core/steps.ts";
import { membersInJson, textOfBytes } from "../../../../core/collections/member-json.ts";
import { collectionOf } from "../../../../core/collections/whole.ts";
import type { Condition } from "../../../../core/data/condition.ts";
import type { Collection, CollectionType, MemberChange } from "../../../../core/interface/collections.ts";
import { MEMBER_CHANGES_MAX } from "../../../../core/interface/write-limits.ts";
import type { KvValue } from "../../../../core/interface/kv.ts";
import type { KeyOperation, Put } from "../../../../core/interface/operation.ts";
import type { Keyspace } from "../../../../core/routing/keyspace.ts";
import type { KeyReader } from "../../../../core/routing/routed-reads.ts";
import { ConcordError } from "../../../../core/errors.ts";
import { elementsOf, membersOf } from "../../../../core/json/json-parts.ts";
import { canonicalJson, validateJson } from "../../../../core/json/json.ts";
import { decimalOf, isCountable, textOfDecimal } from "../../../../core/policy/decimal.ts";
import type { PolicyName } from "../../../../core/policy/names.ts";
import { isMerge } from "./export.ts";
import { TYPES_BY_MERGE, type WantedKey, type WantedValue } from "./import-line.ts";

export interface KeyPlan {
  /** `changed`: the key currently holds something else. */
  readonly found: "new" | "changed" | "equal";
  /** To be applied in order, and only if the first one succeeds. */
  readonly operations: readonly KeyOperation[];
  /** Why the line cannot be applied. */
  readonly refusal?: string;
}

type Reader = Pick<KeyReader, "get" | "siblings">;

interface Target {
  readonly key: string;
  readonly policy: PolicyName;
  readonly current: KvValue | undefined;
  readonly condition: Condition | undefined;
}

export const LACKS_EARLIER_LINES = "the key lacks the members of the earlier lines; import it again from its first line";

const EQUAL: KeyPlan = { found: "equal", operations: [] };

/** `condition` applies to the first operation. */
export function planKey(kv: Reader, { key, values }: WantedKey, policy: PolicyName, condition: Condition | undefined): KeyPlan {
  const read = readCurrent(kv, key);
  const current = read === "damaged" ? undefined : read;
  if (values[0]!.continues !== undefined) return planContinuation(key, values[0]!, collectionOf(current, policy));
  if (current !== undefined && isUpToDate(kv, key, current, values)) return EQUAL;
  return { found: read === undefined ? "new" : "changed", operations: operationsFor({ key, policy, current, condition }, values) };
}

/** Another node refuses a whole read if one of its keys is damaged. The returned reader throws only for that key. */
export async function readKeys(keyspace: Keyspace, keys: readonly string[]): Promise<Reader> {
  try {
    return await keyspace.reader(keys, { withSiblings: true });
  } catch (error) {
    if (!(error instanceof ConcordError) || error.code !== "damaged") throw error;
    const refuse = (): never => {
      throw error;
    };
    if (keys.length <= 1) return { get: refuse, siblings: refuse };
    const readers = new Map<string, Reader>();
    for (const half of [keys.slice(0, keys.length >> 1), keys.slice(keys.length >> 1)]) {
      const reader = await readKeys(keyspace, half);
      for (const key of half) readers.set(key, reader);
    }
    return { get: (key) => readers.get(key)!.get(key), siblings: (key) => readers.get(key)!.siblings(key) };
  }
}

export function isDamaged(kv: Reader, key: string): boolean {
  return readCurrent(kv, key) === "damaged";
}

/** The ways to supply what a damaged key has lost: its whole value, or some members. Each goes on only if its first operation succeeds. */
export function planLost({ key, values }: WantedKey, policy: PolicyName): (readonly KeyOperation[])[] {
  const wanted = values[0]!;
  const condition = { kind: "lost" } as const;
  const type = wanted.collection ?? TYPES_BY_MERGE.get(wanted.merge);
  const whole = wanted.collection === undefined ? [operationsFor({ key, policy, current: undefined, condition }, values)] : [];
  if (type === undefined || membersInJson(type, textOf(wanted.value)) === undefined) return whole;
  const writeOf = (changes: readonly MemberChange[]): KeyOperation[] => [
    { kind: "members", key, collection: { type, changes }, condition },
  ];
  return [...whole, ...inSlices(additionsIn(type, wanted)).map(writeOf)];
}

function planContinuation(key: string, wanted: WantedValue, current: Collection | undefined): KeyPlan {
  const type = wanted.collection!;
  const count = current?.type === type ? current.count : 0;
  const hasEarlierLines = count >= (type === "list" || type === "stream" ? wanted.continues! : 1);
  // The condition keeps a key that has just expired or been deleted from returning with its last members.
  const operations = inSlices(additionsIn(type, wanted)).map((changes): KeyOperation => ({
    kind: "members",
    key,
    collection: { type, changes },
    condition: { kind: "present" },
  }));
  return { found: "changed", operations, ...(!hasEarlierLines && { refusal: LACKS_EARLIER_LINES }) };
}

/** A damaged key that is waiting for repair may be overwritten. */
function readCurrent(kv: Reader, key: string): KvValue | "damaged" | undefined {
  try {
    return kv.get(key);
  } catch (error) {
    if (error instanceof ConcordError && error.code === "damaged") return "damaged";
    throw error;
  }
}

function isUpToDate(kv: Reader, key: string, current: KvValue, wanted: readonly WantedValue[]): boolean {
  const values = current.siblings === 1 || isMerge(current.rule) || current.contested !== undefined ? [current] : kv.siblings(key);
  return values.length === wanted.length && wanted.every((one) => values.some((value) => isSame(value, one)));
}

/** Compares whether the values have a TTL, but not its length. */
function isSame(current: KvValue, wanted: WantedValue): boolean {
  if (current.contentType !== wanted.contentType || (current.expiresInMs === undefined) !== (wanted.ttlMs === undefined)) return false;
  if (wanted.merge !== undefined && wanted.merge !== current.rule) return false;
  const type = isMerge(current.rule) ? undefined : current.collection?.type;
  if (wanted.merge === undefined && wanted.collection !== type) return false;
  if (type === "zset") return canonicalText(current.value) === canonicalText(wanted.value);
  if (!isMerge(current.rule)) return Buffer.compare(current.value, wanted.value) === 0;
  const fields = [...(current.partsExpireInMs?.keys() ?? [])].sort();
  const wantedFields = [...(wanted.fieldTtlsMs?.keys() ?? [])].sort();
  return fields.join("\n") === wantedFields.join("\n") && canonicalText(current.value) === canonicalText(wanted.value);
}

/** A canonical form, because the parts of a merged value may be in any order. */
function canonicalText(value: Uint8Array): string {
  const checked = validateJson(textOf(value));
  if (!checked.ok) return textOf(value);
  const canonical = canonicalJson(checked.text);
  return elementsOf(canonical)?.sort().join(",") ?? canonical;
}

function textOf({ buffer, byteOffset, byteLength }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("utf8");
}

function operationsFor(target: Target, values: readonly WantedValue[]): readonly KeyOperation[] {
  const [shown, ...siblings] = values as readonly [WantedValue, ...WantedValue[]];
  const [first = shown, ...others] = siblings.toReversed();
  const writes = writesOf(target, first);
  if (first === shown) return writes;
  // The latest of concurrent values is the visible one, so it is written last.
  return [...writes, ...[...others, shown].map((value) => ({ ...putOf(target.key, value, undefined), beside: true }))];
}

function writesOf({ key, policy, current, condition }: Target, wanted: WantedValue): KeyOperation[] {
  if (wanted.collection !== undefined) return replaceCollection(key, wanted.collection, wanted, condition);
  return wanted.merge === "counter" ? setCounter(key, wanted, policy, condition) : [putOf(key, wanted, current, condition)];
}

export function replaceCollection(
  key: string,
  type: CollectionType,
  wanted: WantedValue,
  condition: Condition | undefined,
): KeyOperation[] {
  return inSlices(additionsIn(type, wanted)).map((changes, at) => {
    const collection = { type, changes, replaces: at === 0 };
    return { kind: "members", key, collection, ...(at === 0 && { ttlMs: wanted.ttlMs, condition }) };
  });
}

/** A list element's position follows from its index, so a line that is repeated, also on another node, writes the same members. */
function additionsIn(type: CollectionType, { value, fieldTtlsMs, continues = 0 }: WantedValue): readonly MemberChange[] {
  const additions = membersInJson(type, textOf(value))!.map((member) =>
    additionOf(type, { ...member, expiresAtMs: fieldTtlsMs?.get(textOfBytes(member.name)) ?? 0 }, 0),
  );
  return atOnce(asWholeList(additions, continues));
}

/** Each write takes the node a few tens of milliseconds. */
const MEMBERS_PER_SLICE = 4_096;

/** One slice, which may be empty, unless there are too many members for an atomic write. */
function inSlices(items: readonly MemberChange[]): (readonly MemberChange[])[] {
  if (items.length <= MEMBER_CHANGES_MAX) return [items];
  return Array.from({ length: Math.ceil(items.length / MEMBERS_PER_SLICE) }, (_, at) =>
    items.slice(at * MEMBERS_PER_SLICE, (at + 1) * MEMBERS_PER_SLICE),
  );
}

export function putOf(key: string, wanted: WantedValue, current: KvValue | undefined, condition?: Condition): Put {
  const { value, contentType, ttlMs, merge } = wanted;
  // Most operations have exactly this shape, which keeps property access fast.
  const put: Put = { kind: "put", key, value, contentType, ttlMs, validated: true, condition };
  if (merge === undefined || merge === "counter") return put;
  return { ...put, parts: merge, ...(merge === "fields" && { partTtlsMs: fieldTtlsOf(wanted, current) }) };
}

/** An unchanged property would keep its old TTL, so the TTL is set for every property that has one in the store or in the line. */
function fieldTtlsOf({ value, fieldTtlsMs }: WantedValue, current: KvValue | undefined): ReadonlyMap<string, number | undefined> {
  const expiring = new Set([...(current?.partsExpireInMs?.keys() ?? []), ...(fieldTtlsMs?.keys() ?? [])]);
  if (expiring.size === 0) return new Map();
  const names = [...(membersOf(textOf(value))?.keys() ?? [])];
  return new Map(names.filter((name) => expiring.has(name)).map((name) => [name, fieldTtlsMs?.get(name)]));
}

/**
 * A put resets a counter, and equal resets on two nodes count once, whereas two increments would add up. Adding 0 then makes the key a
 * counter.
 */
function setCounter(key: string, wanted: WantedValue, policy: PolicyName, condition: Condition | undefined): KeyOperation[] {
  const number = decimalOf(textOf(wanted.value))!;
  const put = putOf(key, wanted, undefined, condition);
  if (!isCountable(number)) return [put];
  const addZero: KeyOperation = { kind: "increment", key, by: "0" };
  if (policy !== "counter" || number.places === 0) return [put, addZero];
  // Under this policy a put must be a whole number, unless it is written beside the key's values.
  const whole = Buffer.from(String(Math.trunc(Number(textOfDecimal(number)))));
  return [{ ...put, value: whole }, addZero, { ...put, condition: undefined, beside: true }];
}
