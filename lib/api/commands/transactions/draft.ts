/**
 * The private workspace of a transaction: a Kv that buffers writes and records reads. Commands see the node's durable state plus their own changes.
 * Each key is read from the node once, so reads are repeatable.
 */
import type { Condition } from "../../../core/data/condition.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Kv, KvOperation, KvReceipt, KvValue } from "../../../core/interface/kv.ts";
import { membersOf } from "../../../core/json/json-parts.ts";
import { addDecimals, decimalOf, isCountable, textOfDecimal, ZERO, type Decimal } from "../../../core/policy/decimal.ts";
import { lettersOf, textOf } from "../values.ts";

type Increments = NonNullable<KvOperation["increments"]>;

interface Drafted {
  /** What the node held when the key was first read. */
  readonly base: KvValue | undefined;
  now: KvValue | undefined;
  /** What makes `now` of `base`, in one operation; undefined when nothing was changed. */
  operation: KvOperation | undefined;
}

export interface Draft {
  readonly kv: Kv;
  /** What the node held of each key that was read or written. */
  reads(): Map<string, KvValue | undefined>;
  /** One operation for each key that was changed. */
  writes(): KvOperation[];
}

/** Bounds on the memory that one transaction can hold. */
const KEYS_MAX = 100_000;
const BYTES_MAX = 128 * 1024 * 1024;

/** `nowMs`: by the time that all nodes share. */
export function createDraft(real: Kv, nowMs: () => number): Draft {
  const keys = new Map<string, Drafted>();
  let changes = 0;
  let bytes = 0;

  const grow = (by: number): void => {
    if (bytes + by > BYTES_MAX) throw new ConcordError("too-large", `a transaction holds ${BYTES_MAX} bytes of values at most`);
    bytes += by;
  };

  const at = (key: string): Drafted => {
    let drafted = keys.get(key);
    if (drafted === undefined) {
      if (keys.size >= KEYS_MAX) throw new ConcordError("too-large", `a transaction uses ${KEYS_MAX} keys at most`);
      const base = real.get(key);
      grow(base?.value.length ?? 0);
      keys.set(key, (drafted = { base, now: base, operation: undefined }));
    }
    return drafted;
  };

  /** Returns whether there was something to delete or to touch. */
  const apply = (given: KvOperation): boolean => {
    const drafted = at(given.key);
    const { now } = drafted;
    const isChange = given.touch === true || (given.value === undefined && !isCount(given));
    // A delete with `beside` has seen no value, and so removes none.
    if (isChange && (now === undefined || given.beside === true)) return false;
    const after = valueAfter(now, given, `draft ${++changes}`, nowMs());
    grow((after?.value.length ?? 0) - (now === drafted.base ? 0 : (now?.value.length ?? 0)));
    drafted.now = after;
    drafted.operation = joined(drafted, given, nowMs());
    return true;
  };

  const write = async (operations: readonly KvOperation[]): Promise<KvReceipt> => {
    for (const { key, condition } of operations) {
      if (condition !== undefined && !isMet(condition, at(key).now))
        throw new ConcordError("condition-failed", "the key is not as demanded");
    }
    return { changed: operations.map(apply), tokens: [], tags: [], copies: 1 };
  };

  return {
    kv: { ...real, get: (key) => at(key).now, write, list: refuseRange, count: refuseRange },
    reads: () => new Map([...keys].map(([key, { base }]) => [key, base])),
    writes: () => [...keys.values()].flatMap(({ operation }) => operation ?? []),
  };
}

/** The commit validates keys, so it would miss a key that has appeared in a range. */
function refuseRange(): never {
  throw new ConcordError("invalid", "a transaction cannot read a range of keys");
}

function valueAfter(now: KvValue | undefined, given: KvOperation, tag: string, nowMs: number): KvValue | undefined {
  const { value, touch, increments, contentType = "", ttlMs, parts } = given;
  const expiry = { expiresInMs: ttlMs, expiresAtMs: ttlMs === undefined ? 0 : nowMs + ttlMs };
  const rule = increments === undefined ? (parts ?? "latest") : "fields";
  if (touch === true) return { ...now!, ...expiry, tag, partsExpireAtMs: new Map(now!.partsExpireAtMs) };
  const partsExpireAtMs = expiriesAfter(now, given, nowMs);
  const fresh = { token: "", tag, dot: "", siblings: 1, writer: "", writtenMs: 0, rule, partsExpireAtMs } as const;
  if (!isCount(given)) return value === undefined ? undefined : { ...fresh, ...expiry, contentType, value };
  const kept = ttlMs === undefined && now !== undefined ? { expiresInMs: now.expiresInMs, expiresAtMs: now.expiresAtMs } : expiry;
  const text = increments === undefined ? countedUp(now, given.increment!) : fieldsAfter(now, increments);
  return { ...fresh, ...kept, contentType: "", value: Buffer.from(text) };
}

/** A field keeps its time while it keeps its value, and when something is added to it. */
function expiriesAfter(now: KvValue | undefined, given: KvOperation, nowMs: number): Map<string, number> {
  const { value, contentType = "", partTtlsMs, increments } = given;
  const expiries = new Map(now?.partsExpireAtMs);
  if (expiries.size > 0 && increments === undefined) {
    const before = membersOf(textOf(now!.value));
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

function isCount({ increment, increments }: KvOperation): boolean {
  return increment !== undefined || increments !== undefined;
}

/** What an increment makes of a number. Throws `invalid`. */
function countedUp(now: KvValue | undefined, by: number | string): string {
  const held = now === undefined ? ZERO : decimalOf(textOf(now.value));
  if (held === undefined || (typeof by === "number" && held.places > 0))
    throw new ConcordError("invalid", `the key holds something else than ${typeof by === "number" ? "a whole number" : "a number"}`);
  return sumOf(held, by);
}

function fieldsAfter(now: KvValue | undefined, increments: Increments): string {
  const fields = now === undefined ? new Map<string, string>() : now.contentType === "" ? membersOf(textOf(now.value)) : undefined;
  if (fields === undefined) throw new ConcordError("invalid", "the key holds something else than an object");
  for (const [name, by] of increments) {
    const held = decimalOf(lettersOf(fields.get(name) ?? "0"));
    if (held === undefined) throw new ConcordError("invalid", `the property ${name} is no number`);
    fields.set(name, sumOf(held, by));
  }
  return `{${[...fields].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

function sumOf(held: Decimal, by: number | string): string {
  const sum = addDecimals(held, decimalOf(String(by))!);
  if (!isCountable(held) || !isCountable(sum)) throw new ConcordError("invalid", "the sum would be over 2^53 - 1");
  return textOfDecimal(sum);
}

/** Both operations in one. `now` is what comes of the second. */
function joined({ base, now, operation: before }: Drafted, given: KvOperation, nowMs: number): KvOperation | undefined {
  const { key, touch, ttlMs } = given;
  if (now === undefined) return base === undefined ? undefined : { key, value: undefined };
  const isTouch = touch === true;
  const partTtlsMs = ttlsAfter(base, before, given, now, nowMs);
  if (before === undefined || (!isTouch && !isCount(given)) || (isTouch && before.touch === true))
    return { ...given, partTtlsMs, condition: undefined };
  // Increments stay increments, so that they add up with those of other nodes.
  const both = isCount(given) ? addedUp(before, given) : ttlMs === undefined || !isCount(before) ? undefined : before;
  if (both !== undefined) return { ...both, ttlMs: ttlMs ?? before.ttlMs };
  if (before.touch === true && isCount(given) && now.expiresInMs !== undefined) return { ...given, ttlMs: now.expiresInMs };
  const parts = given.increments === undefined ? before.parts : "fields";
  const keptExpiryMs = isTouch || ttlMs !== undefined ? undefined : before.keptExpiryMs;
  return { key, value: now.value, contentType: now.contentType, ttlMs: now.expiresInMs, keptExpiryMs, parts, partTtlsMs };
}

/** A field that was written anew on the way has lost its time, also when it holds again what it held. */
function ttlsAfter(
  base: KvValue | undefined,
  before: KvOperation | undefined,
  given: KvOperation,
  now: KvValue,
  nowMs: number,
): KvOperation["partTtlsMs"] {
  const ttls = new Map<string, number | undefined>();
  const isTimed = (name: string): boolean => now.partsExpireAtMs?.has(name) === true;
  for (const name of base?.partsExpireAtMs?.keys() ?? []) if (!isTimed(name)) ttls.set(name, undefined);
  for (const [name, ms] of before?.partTtlsMs ?? []) ttls.set(name, isTimed(name) ? ms : undefined);
  for (const [name, ms] of given.partTtlsMs ?? []) ttls.set(name, ms);
  // Who adds to a field writes it anew here, and leaves it its time.
  for (const name of given.increments?.keys() ?? []) if (isTimed(name)) ttls.set(name, now.partsExpireAtMs!.get(name)! - nowMs);
  return ttls.size === 0 ? undefined : ttls;
}

/** Undefined when they are no increments of the same kind. */
function addedUp(before: KvOperation, given: KvOperation): KvOperation | undefined {
  if (before.increment !== undefined && given.increment !== undefined)
    return { ...before, increment: sumOfBoth(before.increment, given.increment) };
  if (before.increments === undefined || given.increments === undefined) return undefined;
  const increments = new Map(before.increments);
  for (const [name, by] of given.increments) increments.set(name, sumOfBoth(increments.get(name) ?? 0, by));
  return { ...before, increments };
}

function sumOfBoth(a: number | string, b: number | string): number | string {
  if (typeof a === "number" && typeof b === "number" && Number.isSafeInteger(a + b)) return a + b;
  return textOfDecimal(addDecimals(decimalOf(String(a))!, decimalOf(String(b))!));
}

function isMet(condition: Condition, now: KvValue | undefined): boolean {
  if (condition.kind === "all") return condition.conditions.every((one) => isMet(one, now));
  if (condition.kind === "absent") return now === undefined;
  if (condition.kind === "present") return now !== undefined;
  const isNamed = now !== undefined && condition.tags.includes(now.tag);
  return condition.kind === "matching" ? isNamed : !isNamed;
}
