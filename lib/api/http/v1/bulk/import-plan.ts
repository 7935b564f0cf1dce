/**
 * What is to be written so that a key holds what a line of an import says (import-line.ts), and nothing when it does already: whoever imports a file once
 * more writes only what has changed since.
 *
 * All writes are new ones, whatever they were where the line comes from. So what was deleted by mistake comes back, on all nodes.
 */
import type { Condition } from "../../../../core/data/condition.ts";
import type { Kv, KvOperation, KvValue } from "../../../../core/interface/kv.ts";
import { ConcordError } from "../../../../core/errors.ts";
import { elementsOf, membersOf } from "../../../../core/json/json-parts.ts";
import { canonicalJson, validateJson } from "../../../../core/json/json.ts";
import { addDecimals, decimalOf, isCountable, negative, textOfDecimal, type Decimal } from "../../../../core/policy/decimal.ts";
import { isMerge } from "./export.ts";
import type { WantedKey, WantedValue } from "./import-line.ts";

export interface KeyPlan {
  /** `changed`: it holds something else now. */
  readonly found: "new" | "changed" | "equal";
  /** To be carried out in this order. */
  readonly operations: readonly KvOperation[];
}

const EQUAL: KeyPlan = { found: "equal", operations: [] };

/** `condition`: of the first operation. */
export function planKey(kv: Kv, { key, values }: WantedKey, condition: Condition | undefined): KeyPlan {
  const held = readHeld(kv, key);
  if (held === undefined) return { found: "new", operations: operationsFor(key, values, undefined, condition) };
  if (held !== "damaged" && isHeld(kv, key, held, values)) return EQUAL;
  return { found: "changed", operations: operationsFor(key, values, held === "damaged" ? undefined : held, condition) };
}

/** A key that waits for a peer, because the disk has lost it, may be written anew. */
function readHeld(kv: Kv, key: string): KvValue | "damaged" | undefined {
  try {
    return kv.get(key);
  } catch (error) {
    if (error instanceof ConcordError && error.code === "damaged") return "damaged";
    throw error;
  }
}

function isHeld(kv: Kv, key: string, held: KvValue, wanted: readonly WantedValue[]): boolean {
  const values = held.siblings === 1 || isMerge(held.rule) ? [held] : kv.siblings(key);
  return values.length === wanted.length && wanted.every((one) => values.some((value) => isSame(value, one)));
}

/** How long it is still to live does not count, but whether it ends does. */
function isSame(held: KvValue, wanted: WantedValue): boolean {
  if (held.contentType !== wanted.contentType || (held.expiresInMs === undefined) !== (wanted.ttlMs === undefined)) return false;
  if (wanted.merge !== undefined && wanted.merge !== held.rule) return false;
  if (!isMerge(held.rule)) return Buffer.compare(held.value, wanted.value) === 0;
  const fields = [...(held.partsExpireInMs?.keys() ?? [])].sort();
  const wantedFields = [...(wanted.fieldTtlsMs?.keys() ?? [])].sort();
  return fields.join("\n") === wantedFields.join("\n") && inNoOrder(held.value) === inNoOrder(wanted.value);
}

/** What merges by its parts has them in any order. */
function inNoOrder(value: Uint8Array): string {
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
  held: KvValue | undefined,
  condition: Condition | undefined,
): readonly KvOperation[] {
  const [shown, ...siblings] = values as readonly [WantedValue, ...WantedValue[]];
  const [first = shown, ...others] = siblings;
  const writes = writesOf(key, first, held, condition);
  if (first === shown) return writes;
  // Of values that do not know of each other the latest is shown.
  return [...writes, ...[...others, shown].map((value) => ({ ...putOf(key, value, undefined), beside: true }))];
}

function writesOf(key: string, wanted: WantedValue, held: KvValue | undefined, condition: Condition | undefined): KvOperation[] {
  return wanted.merge === "counter" ? countingTo(key, wanted, held, condition) : [putOf(key, wanted, held, condition)];
}

function putOf(key: string, wanted: WantedValue, held: KvValue | undefined, condition?: Condition): KvOperation {
  const { value, contentType, ttlMs, merge } = wanted;
  // Most are no more than this, and are read faster when all are made alike.
  const put = { key, value, contentType, ttlMs, validated: true, condition };
  if (merge === undefined || merge === "counter") return put;
  return { ...put, parts: merge, ...(merge === "fields" && { partTtlsMs: fieldTimesOf(wanted, held) }) };
}

/** A property keeps its time while it keeps its value: so each is told that has one, here or in the line. */
function fieldTimesOf({ value, fieldTtlsMs }: WantedValue, held: KvValue | undefined): ReadonlyMap<string, number | undefined> {
  const expiring = new Set([...(held?.partsExpireInMs?.keys() ?? []), ...(fieldTtlsMs?.keys() ?? [])]);
  if (expiring.size === 0) return new Map();
  const names = [...(membersOf(textOf(value))?.keys() ?? [])];
  return new Map(names.filter((name) => expiring.has(name)).map((name) => [name, fieldTtlsMs?.get(name)]));
}

/** What can be added to. A text or a picture is no number, whatever it says, and one of several values is none that all of them show. */
function numberIn({ value, contentType, siblings, rule }: KvValue): Decimal | undefined {
  const number = contentType === "" && (siblings === 1 || isMerge(rule)) ? decimalOf(textOf(value)) : undefined;
  return number !== undefined && isCountable(number) ? number : undefined;
}

/** A counter is brought to its number by what is lacking, so that increments which come meanwhile count as well. */
function countingTo(key: string, wanted: WantedValue, held: KvValue | undefined, condition: Condition | undefined): KvOperation[] {
  const number = decimalOf(textOf(wanted.value)) as Decimal;
  const before = held === undefined ? undefined : numberIn(held);
  const lacking = before === undefined ? number : addDecimals(number, negative(before));
  const increment = { key, value: undefined, increment: textOfDecimal(lacking), ttlMs: wanted.ttlMs };
  const isOther = held !== undefined && before === undefined;
  const staysForGood = held?.expiresInMs !== undefined && wanted.ttlMs === undefined && !isOther;
  const [first, ...others]: KvOperation[] = [
    ...(isOther ? [{ key, value: undefined }] : []),
    increment,
    ...(staysForGood ? [{ key, value: undefined, touch: true }] : []),
  ];
  return [{ ...first!, condition }, ...others];
}
