/**
 * Plans the writes that bring a key to the state in an import line. A key that already matches needs none, so repeating an import writes
 * only what has changed.
 *
 * All writes get new dots, so an import restores keys that were deleted by mistake, on all nodes.
 */
import { additionOf } from "../../../../core/collections/changes.ts";
import { membersInJson, textOfBytes } from "../../../../core/collections/member-json.ts";
import type { Condition } from "../../../../core/data/condition.ts";
import { MEMBER_CHANGES_MAX, type CollectionType, type MemberChange } from "../../../../core/interface/collections.ts";
import type { KvOperation, KvValue } from "../../../../core/interface/kv.ts";
import type { KeyReader } from "../../../../core/routing/routed-reads.ts";
import { ConcordError } from "../../../../core/errors.ts";
import { elementsOf, membersOf } from "../../../../core/json/json-parts.ts";
import { canonicalJson, validateJson } from "../../../../core/json/json.ts";
import { addDecimals, decimalOf, isCountable, negative, textOfDecimal, type Decimal } from "../../../../core/policy/decimal.ts";
import { isMerge } from "./export.ts";
import type { WantedKey, WantedValue } from "./import-line.ts";

export interface KeyPlan {
  /** `changed`: the key currently holds something else. */
  readonly found: "new" | "changed" | "equal";
  /** To be applied in order. */
  readonly operations: readonly KvOperation[];
  /** Why the line cannot be applied. */
  readonly refusal?: string;
}

const EQUAL: KeyPlan = { found: "equal", operations: [] };

/** `condition` applies to the first operation. */
export function planKey(kv: KeyReader, { key, values }: WantedKey, condition: Condition | undefined): KeyPlan {
  const current = readCurrent(kv, key);
  if (values[0]!.continues !== undefined) return planContinuation(key, values[0]!, current === "damaged" ? undefined : current);
  if (current === undefined) return { found: "new", operations: operationsFor(key, values, undefined, condition) };
  if (current !== "damaged" && isUpToDate(kv, key, current, values)) return EQUAL;
  return { found: "changed", operations: operationsFor(key, values, current === "damaged" ? undefined : current, condition) };
}

/** A repeated line must not push a list's elements twice, so those that the list already has are skipped. */
function planContinuation(key: string, wanted: WantedValue, current: KvValue | undefined): KeyPlan {
  const type = wanted.collection!;
  const count = current?.collection?.type === type ? current.collection.count : 0;
  const skipped = type === "list" ? count - wanted.continues! : 0;
  if (count === 0 || skipped < 0)
    return {
      found: "changed",
      operations: [],
      refusal: "the key lacks the members of the earlier lines; import it again from its first line",
    };
  const operations = inSlices(additionsIn(type, wanted).slice(skipped), MEMBERS_PER_WRITE).map((changes): KvOperation => ({
    key,
    value: undefined,
    collection: { type, changes },
  }));
  return { found: "changed", operations };
}

/** A damaged key that is waiting for repair may be overwritten. */
function readCurrent(kv: KeyReader, key: string): KvValue | "damaged" | undefined {
  try {
    return kv.get(key);
  } catch (error) {
    if (error instanceof ConcordError && error.code === "damaged") return "damaged";
    throw error;
  }
}

function isUpToDate(kv: KeyReader, key: string, current: KvValue, wanted: readonly WantedValue[]): boolean {
  const values = current.siblings === 1 || isMerge(current.rule) ? [current] : kv.siblings(key);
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

function operationsFor(
  key: string,
  values: readonly WantedValue[],
  current: KvValue | undefined,
  condition: Condition | undefined,
): readonly KvOperation[] {
  const [shown, ...siblings] = values as readonly [WantedValue, ...WantedValue[]];
  const [first = shown, ...others] = siblings;
  const writes = writesOf(key, first, current, condition);
  if (first === shown) return writes;
  // The latest of concurrent values is the visible one, so it is written last.
  return [...writes, ...[...others, shown].map((value) => ({ ...putOf(key, value, undefined), beside: true }))];
}

function writesOf(key: string, wanted: WantedValue, current: KvValue | undefined, condition: Condition | undefined): KvOperation[] {
  if (wanted.collection !== undefined) return replaceCollection(key, wanted.collection, wanted, condition);
  return wanted.merge === "counter" ? setCounter(key, wanted, current, condition) : [putOf(key, wanted, current, condition)];
}

/** Each write takes the node a few tens of milliseconds. */
const MEMBERS_PER_WRITE = 4_096;

function replaceCollection(key: string, type: CollectionType, wanted: WantedValue, condition: Condition | undefined): KvOperation[] {
  // A condition would guard only the first of several writes.
  const size = condition === undefined ? MEMBERS_PER_WRITE : MEMBER_CHANGES_MAX + 1;
  return inSlices(additionsIn(type, wanted), size).map((changes, at) => {
    const collection = { type, changes, replaces: at === 0 };
    return { key, value: undefined, collection, ...(at === 0 && { ttlMs: wanted.ttlMs, condition }) };
  });
}

function additionsIn(type: CollectionType, { value, fieldTtlsMs }: WantedValue): MemberChange[] {
  return membersInJson(type, textOf(value))!.map((member) =>
    additionOf(type, { ...member, expiresAtMs: fieldTtlsMs?.get(textOfBytes(member.name)) ?? 0 }, 0),
  );
}

/** At least one slice, which may be empty. */
function inSlices<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.max(1, Math.ceil(items.length / size)) }, (_, at) => items.slice(at * size, (at + 1) * size));
}

function putOf(key: string, wanted: WantedValue, current: KvValue | undefined, condition?: Condition): KvOperation {
  const { value, contentType, ttlMs, merge } = wanted;
  // Most operations have exactly this shape, which keeps property access fast.
  const put = { key, value, contentType, ttlMs, validated: true, condition };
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

/** The number to increment from. Undefined for a value that is not JSON, and for a key with unmerged siblings. */
function numberIn({ value, contentType, siblings, rule }: KvValue): Decimal | undefined {
  const number = contentType === "" && (siblings === 1 || isMerge(rule)) ? decimalOf(textOf(value)) : undefined;
  return number !== undefined && isCountable(number) ? number : undefined;
}

/** Sets a counter by adding the difference, so that concurrent increments still count. */
function setCounter(key: string, wanted: WantedValue, current: KvValue | undefined, condition: Condition | undefined): KvOperation[] {
  const number = decimalOf(textOf(wanted.value)) as Decimal;
  const before = current === undefined ? undefined : numberIn(current);
  const difference = before === undefined ? number : addDecimals(number, negative(before));
  const increment = { key, value: undefined, increment: textOfDecimal(difference), ttlMs: wanted.ttlMs };
  const isNotNumber = current !== undefined && before === undefined;
  const clearsTtl = current?.expiresInMs !== undefined && wanted.ttlMs === undefined && !isNotNumber;
  const [first, ...others]: KvOperation[] = [
    ...(isNotNumber ? [{ key, value: undefined }] : []),
    increment,
    ...(clearsTtl ? [{ key, value: undefined, touch: true }] : []),
  ];
  return [{ ...first!, condition }, ...others];
}
