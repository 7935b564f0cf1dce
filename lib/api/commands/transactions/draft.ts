/**
 * The private workspace of a transaction: a Kv that buffers writes and records reads. Commands see the node's durable state plus their own changes.
 * Each key is read from the node once, so reads are repeatable.
 */
import { bytesOfChange } from "../../../core/collections/changes.ts";
import type { CollectionResult, CollectionWrite } from "../../../core/interface/collections.ts";
import type { Condition } from "../../../core/data/condition.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Kv, KvOperation, KvReceipt, KvValue } from "../../../core/interface/kv.ts";
import { membersOf } from "../../../core/json/json-parts.ts";
import { addDecimals, decimalOf, isCountable, textOfDecimal, ZERO, type Decimal } from "../../../core/policy/decimal.ts";
import type { PolicyName } from "../../../core/policy/names.ts";
import { NOT_AN_OBJECT, notANumber } from "../../../core/policy/stored.ts";
import { asWholeWrite, collectionValue, DraftedCollection, planOn } from "./draft-collection.ts";
import { unquoteJson, textOf } from "../values.ts";

type Increments = NonNullable<KvOperation["increments"]>;

interface Drafted {
  /** What the node held when the key was first read. */
  readonly base: KvValue | undefined;
  current: KvValue | undefined;
  /** One operation that turns `base` into `current`; undefined if nothing has changed. */
  operation: KvOperation | undefined;
  /** Set while `operation` changes members. */
  members?: DraftedCollection | undefined;
}

export interface DraftOptions {
  /** The configured merge policy of a key, which decides whether a JSON value is a hash or a set. */
  readonly policyOf?: (key: string) => PolicyName;
  /** The store has no member entries: hashes and sets are written whole, and other collections are refused. */
  readonly wholeValues?: boolean | undefined;
}

export interface Draft {
  readonly kv: Kv;
  /** The stored value of each key that was read or written. */
  reads(): Map<string, KvValue | undefined>;
  /** One operation for each key that was changed. */
  writes(): KvOperation[];
}

/** Bounds on the memory that one transaction can hold. */
const KEYS_MAX = 100_000;
const BYTES_MAX = 128 * 1024 * 1024;

/** `nowMs` returns the cluster time. */
export function createDraft(real: Kv, nowMs: () => number, { policyOf = () => "latest", wholeValues = false }: DraftOptions = {}): Draft {
  const keys = new Map<string, Drafted>();
  let changes = 0;
  let bytes = 0;

  const grow = (by: number): void => {
    if (bytes + by > BYTES_MAX) throw new ConcordError("too-large", `a transaction is limited to ${BYTES_MAX} bytes of values`);
    bytes += by;
  };

  const entryFor = (key: string): Drafted => {
    let drafted = keys.get(key);
    if (drafted === undefined) {
      if (keys.size >= KEYS_MAX) throw new ConcordError("too-large", `a transaction is limited to ${KEYS_MAX} keys`);
      const base = real.get(key);
      grow(bytesHeld(base));
      keys.set(key, (drafted = { base, current: base, operation: undefined }));
    }
    return drafted;
  };

  /** Returns false for a delete or touch that had no effect. */
  const apply = (op: KvOperation): boolean => {
    const drafted = entryFor(op.key);
    const { current } = drafted;
    const isChange = op.touch === true || (op.value === undefined && !isIncrement(op));
    // A delete with `beside` has seen no value, and so removes none.
    if (isChange && (current === undefined || op.beside === true)) return false;
    if (op.touch === true && drafted.members !== undefined) return touchMembers(drafted, drafted.members, op);
    const after = valueAfter(current, op, `draft ${++changes}`, nowMs());
    grow(bytesHeld(after) - (current === drafted.base ? 0 : bytesHeld(current)));
    drafted.current = after;
    drafted.members = undefined;
    drafted.operation = combineOperations(drafted, op, nowMs());
    return true;
  };

  const touchMembers = (drafted: Drafted, members: DraftedCollection, { key, touch, ttlMs }: KvOperation): true => {
    if (touch === true || ttlMs !== undefined) members.setTtl(ttlMs, nowMs());
    drafted.current = members.value(`draft ${++changes}`);
    drafted.operation = members.operation(key);
    return true;
  };

  const changeMembers = (op: KvOperation, write: CollectionWrite): CollectionResult => {
    const drafted = entryFor(op.key);
    const plan = planOn(drafted.current, policyOf(op.key), write, nowMs());
    const result = { count: plan.result.count, outcomes: plan.steps };
    const isIdle = write.replaces !== true && plan.steps.every(({ before, after }) => before === undefined && after === undefined);
    if (isIdle && (plan.held === undefined || (op.touch !== true && op.ttlMs === undefined))) return result;
    if (wholeValues) apply(asWholeWrite(op, plan, drafted.current, nowMs()));
    else if (result.count === 0) apply({ key: op.key, value: undefined });
    else {
      grow(write.changes.reduce((sum, change) => sum + bytesOfChange(change), 0));
      const members = (plan.held && drafted.members) ?? new DraftedCollection(plan, drafted.current, drafted.operation, nowMs());
      members.add(plan);
      touchMembers(drafted, (drafted.members = members), op);
    }
    return result;
  };

  const write = async (operations: readonly KvOperation[]): Promise<KvReceipt> => {
    for (const { key, condition } of operations) {
      if (condition !== undefined && !isMet(condition, entryFor(key).current))
        throw new ConcordError("condition-failed", "the key does not meet the condition");
    }
    const collections: (CollectionResult | undefined)[] = operations.map(() => undefined);
    const changed = operations.map((op, at) =>
      op.collection === undefined ? apply(op) : !!(collections[at] = changeMembers(op, op.collection)),
    );
    return { changed, collections, values: operations.map(({ key }) => entryFor(key).current), tokens: [], tags: [], copies: 1 };
  };

  return {
    kv: { ...real, get: (key) => entryFor(key).current, write, list: rejectRangeRead, count: rejectRangeRead },
    reads: () => new Map([...keys].map(([key, { base }]) => [key, base])),
    writes: () => [...keys.values()].flatMap(({ operation }) => operation ?? []),
  };
}

/** A collection's members stay in the store. */
function bytesHeld(value: KvValue | undefined): number {
  return value === undefined || value.collection !== undefined ? 0 : value.value.length;
}

/** The commit validates keys, so it would miss a key that has appeared in a range. */
function rejectRangeRead(): never {
  throw new ConcordError("invalid", "a transaction cannot read a range of keys");
}

function valueAfter(current: KvValue | undefined, op: KvOperation, tag: string, nowMs: number): KvValue | undefined {
  const { value, touch, increments, contentType = "", ttlMs, parts } = op;
  const expiry = { expiresInMs: ttlMs, expiresAtMs: ttlMs === undefined ? 0 : nowMs + ttlMs };
  const rule = increments === undefined ? (parts ?? "latest") : "fields";
  if (touch === true && current!.collection !== undefined) return collectionValue(current!.collection, expiry, tag);
  if (value === undefined && touch !== true && !isIncrement(op)) return undefined;
  if (touch === true) return { ...current!, ...expiry, tag, partsExpireAtMs: new Map(current!.partsExpireAtMs) };
  const partsExpireAtMs = expiriesAfter(current, op, nowMs);
  const fresh = { token: "", tag, dot: "", siblings: 1, writer: "", writtenMs: 0, rule, partsExpireAtMs } as const;
  if (!isIncrement(op)) return { ...fresh, ...expiry, contentType, value: value! };
  const kept =
    ttlMs === undefined && current !== undefined ? { expiresInMs: current.expiresInMs, expiresAtMs: current.expiresAtMs } : expiry;
  const text = increments === undefined ? incremented(current, op.increment!) : fieldsAfter(current, increments);
  return { ...fresh, ...kept, contentType: "", value: Buffer.from(text) };
}

/** A field keeps its expiry if its value is unchanged or only incremented. */
function expiriesAfter(current: KvValue | undefined, op: KvOperation, nowMs: number): Map<string, number> {
  const { value, contentType = "", partTtlsMs, increments } = op;
  const expiries = new Map(current?.partsExpireAtMs);
  if (expiries.size > 0 && increments === undefined) {
    const before = membersOf(textOf(current!.value));
    // Only JSON has fields. Other text may merely look like an object.
    const after = value === undefined || contentType !== "" ? undefined : membersOf(textOf(value));
    for (const name of expiries.keys()) if (before?.get(name) !== after?.get(name)) expiries.delete(name);
  }
  for (const [name, ms] of partTtlsMs ?? []) {
    if (ms === undefined) expiries.delete(name);
    else expiries.set(name, nowMs + ms);
  }
  return expiries;
}

function isIncrement({ increment, increments }: KvOperation): boolean {
  return increment !== undefined || increments !== undefined;
}

/** Applies an increment to the current value. Throws `invalid`. */
function incremented(current: KvValue | undefined, by: number | string): string {
  const number = current === undefined ? ZERO : decimalOf(textOf(current.value));
  if (number === undefined || (typeof by === "number" && number.places > 0)) throw new ConcordError("invalid", notANumber(by));
  return sumOf(number, by);
}

function fieldsAfter(current: KvValue | undefined, increments: Increments): string {
  const fields =
    current === undefined ? new Map<string, string>() : current.contentType === "" ? membersOf(textOf(current.value)) : undefined;
  if (fields === undefined) throw new ConcordError("invalid", NOT_AN_OBJECT);
  for (const [name, by] of increments) {
    const number = decimalOf(unquoteJson(fields.get(name) ?? "0"));
    if (number === undefined) throw new ConcordError("invalid", `the property ${name} is not a number`);
    fields.set(name, sumOf(number, by));
  }
  return `{${[...fields].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

function sumOf(number: Decimal, by: number | string): string {
  const sum = addDecimals(number, decimalOf(String(by))!);
  if (!isCountable(number) || !isCountable(sum)) throw new ConcordError("invalid", "the sum would be over 2^53 - 1");
  return textOfDecimal(sum);
}

/** Combines the key's previous operation with `op`. `current` is the value after `op`. */
function combineOperations({ base, current, operation: before }: Drafted, op: KvOperation, nowMs: number): KvOperation | undefined {
  const { key, touch, ttlMs } = op;
  if (current === undefined) return base === undefined ? undefined : { key, value: undefined };
  const isTouch = touch === true;
  if (current.collection !== undefined) return { ...op, condition: undefined };
  const partTtlsMs = ttlsAfter(base, before, op, current, nowMs);
  if (before === undefined || (!isTouch && !isIncrement(op)) || (isTouch && before.touch === true))
    return { ...op, partTtlsMs, condition: undefined };
  // Increments stay increments, so that they add up with those of other nodes.
  const both = isIncrement(op) ? combineIncrements(before, op) : ttlMs === undefined || !isIncrement(before) ? undefined : before;
  if (both !== undefined) return { ...both, ttlMs: ttlMs ?? before.ttlMs };
  if (before.touch === true && isIncrement(op) && current.expiresInMs !== undefined) return { ...op, ttlMs: current.expiresInMs };
  const parts = op.increments === undefined ? before.parts : "fields";
  const keptExpiryMs = isTouch || ttlMs !== undefined ? undefined : before.keptExpiryMs;
  return { key, value: current.value, contentType: current.contentType, ttlMs: current.expiresInMs, keptExpiryMs, parts, partTtlsMs };
}

/** A field that was overwritten during the transaction loses its expiry, even if it ends up with its original value. */
function ttlsAfter(
  base: KvValue | undefined,
  before: KvOperation | undefined,
  op: KvOperation,
  current: KvValue,
  nowMs: number,
): KvOperation["partTtlsMs"] {
  const ttls = new Map<string, number | undefined>();
  const hasExpiry = (name: string): boolean => current.partsExpireAtMs?.has(name) === true;
  for (const name of base?.partsExpireAtMs?.keys() ?? []) if (!hasExpiry(name)) ttls.set(name, undefined);
  for (const [name, ms] of before?.partTtlsMs ?? []) ttls.set(name, hasExpiry(name) ? ms : undefined);
  for (const [name, ms] of op.partTtlsMs ?? []) ttls.set(name, ms);
  // The combined operation may rewrite an incremented field, so its TTL is stated again.
  for (const name of op.increments?.keys() ?? []) if (hasExpiry(name)) ttls.set(name, current.partsExpireAtMs!.get(name)! - nowMs);
  return ttls.size === 0 ? undefined : ttls;
}

/** Returns undefined unless both operations are increments of the same kind. */
function combineIncrements(before: KvOperation, op: KvOperation): KvOperation | undefined {
  if (before.increment !== undefined && op.increment !== undefined)
    return { ...before, increment: sumOfBoth(before.increment, op.increment) };
  if (before.increments === undefined || op.increments === undefined) return undefined;
  const increments = new Map(before.increments);
  for (const [name, by] of op.increments) increments.set(name, sumOfBoth(increments.get(name) ?? 0, by));
  return { ...before, increments };
}

function sumOfBoth(a: number | string, b: number | string): number | string {
  if (typeof a === "number" && typeof b === "number" && Number.isSafeInteger(a + b)) return a + b;
  return textOfDecimal(addDecimals(decimalOf(String(a))!, decimalOf(String(b))!));
}

function isMet(condition: Condition, current: KvValue | undefined): boolean {
  if (condition.kind === "all") return condition.conditions.every((one) => isMet(one, current));
  if (condition.kind === "absent") return current === undefined;
  if (condition.kind === "present") return current !== undefined;
  const isNamed = current !== undefined && condition.tags.includes(current.tag);
  return condition.kind === "matching" ? isNamed : !isNamed;
}
