/** A value in a transaction's draft: what each operation makes of it, and the one operation that commits them all. */
import type { Sibling } from "../data/entry.ts";
import { ConcordError } from "../errors.ts";
import type { KvValue } from "../interface/kv.ts";
import type { Amount, Delete, Increment, KeyOperation, Put, Touch } from "../interface/operation.ts";
import { membersOf } from "../json/json-parts.ts";
import { addDecimals, decimalOf, textOfDecimal } from "../policy/decimal.ts";
import { increment, incrementError, incrementFields, incrementFieldsError, show } from "../policy/policy.ts";
import { textOf } from "../policy/stored.ts";
import { DraftedCollectionValue } from "./drafted-collection-value.ts";
import { expiryAfter, UNSTORED, type DraftedKey, type Expiry } from "./drafted-key.ts";

export type ValueOperation = Put | Delete | Touch | Increment;

interface Step {
  /** The operation's position in its write. */
  readonly at: number;
  readonly nowMs: number;
  /** The tag of the new value. */
  readonly tag: string;
}

/** Throws `invalid`. A touch needs a value. */
export function valueAfter(current: KvValue | undefined, operation: ValueOperation, { at, nowMs, tag }: Step): KvValue | undefined {
  if (operation.kind === "delete") return undefined;
  const expiry = expiryAfter(operation.ttlMs, nowMs);
  switch (operation.kind) {
    case "put": {
      const { value, contentType = "", parts = "latest", isCounter } = operation;
      const rule = isCounter === true ? "counter" : parts;
      return unstored({ contentType, value, rule }, expiry, tag, fieldExpiriesAfter(current, operation, nowMs));
    }
    case "touch":
      if (current!.collection !== undefined) return new DraftedCollectionValue(current!.collection, expiry, tag);
      return { ...current!, ...expiry, tag, partsExpireAtMs: new Map(current!.partsExpireAtMs) };
    case "increment": {
      const kept = operation.ttlMs === undefined ? (current ?? expiry) : expiry;
      return unstored(sumAfter(current, operation.by, at), kept, tag, new Map(current?.partsExpireAtMs));
    }
  }
}

type Content = Pick<KvValue, "contentType" | "value" | "rule">;

/** Field by field, because several object spreads in one literal are slow. */
function unstored({ contentType, value, rule }: Content, expiry: Expiry, tag: string, partsExpireAtMs: Map<string, number>): KvValue {
  const { token, dot, siblings, writer, writtenMs } = UNSTORED;
  const { expiresAtMs, expiresInMs } = expiry;
  return { token, dot, siblings, writer, writtenMs, contentType, value, rule, expiresAtMs, expiresInMs, tag, partsExpireAtMs };
}

/** A field keeps its expiry while its value is unchanged. */
function fieldExpiriesAfter(current: KvValue | undefined, put: Put, nowMs: number): Map<string, number> {
  const expiries = new Map(current?.partsExpireAtMs);
  if (expiries.size > 0) {
    const before = membersOf(textOf(current!));
    // Only JSON has fields. Other text may merely look like an object.
    const after = (put.contentType ?? "") === "" ? membersOf(textOf(put)) : undefined;
    for (const name of expiries.keys()) if (before?.get(name) !== after?.get(name)) expiries.delete(name);
  }
  for (const [name, ttlMs] of put.partTtlsMs ?? []) {
    if (ttlMs === undefined) expiries.delete(name);
    else expiries.set(name, nowMs + ttlMs);
  }
  return expiries;
}

const SIBLING = { dot: { incarnation: "\0".repeat(8), counter: 1 }, stamp: { ms: 1, tick: 0 }, expiresAtMs: 0, writer: "", digest: "" };
const NEXT = { dot: { ...SIBLING.dot, counter: 2 }, stamp: { ms: 2, tick: 0 } };

/** Runs the replica's arithmetic, so that both accept the same increments, and keeps only the visible result. Integers skip it. */
function sumAfter(current: KvValue | undefined, by: Increment["by"], at: number): Content {
  const sum = typeof by === "number" ? smallIntegerIn(current) + by : NaN;
  if (Number.isSafeInteger(sum) && Number.isSafeInteger(by)) return { contentType: "", value: Buffer.from(String(sum)), rule: "counter" };
  const held: Sibling[] = current === undefined ? [] : [{ ...SIBLING, contentType: current.contentType, value: current.value }];
  const amount = typeof by === "object" ? new Map([...by].map(([name, one]) => [name, String(one)])) : by;
  const problem = typeof amount === "object" ? incrementFieldsError(held, amount, 0) : incrementError(held, amount);
  if (problem !== undefined) throw new ConcordError("invalid", problem.message, { operation: at, cause: problem });
  const stored = typeof amount === "object" ? incrementFields({ held, ...NEXT }, amount) : increment(held, NEXT.dot, amount);
  const { contentType, value } = show("latest", [{ ...SIBLING, ...NEXT, ...stored }], 0)!;
  return { contentType, value, rule: typeof by === "object" ? "fields" : "counter" };
}

/** NaN for any other value. */
function smallIntegerIn(value: KvValue | undefined): number {
  if (value === undefined) return 0;
  const text = value.collection === undefined && value.contentType === "" && value.value.length <= 15 ? textOf(value) : "";
  return /^-?(?:0|[1-9]\d*)$/.test(text) ? Number(text) : NaN;
}

/** The operation that has the effect of the key's earlier one followed by `next`. `current` is already the value after `next`. */
export function combine(drafted: DraftedKey, next: ValueOperation, nowMs: number, storesWholeValues: boolean): KeyOperation | undefined {
  const { base, current, operation: earlier } = drafted;
  if (next.kind === "delete") return base && { kind: "delete", key: next.key };
  if (next.kind === "put") return { ...next, partTtlsMs: fieldTtlsAfter(drafted, next, nowMs) };
  if (current!.collection !== undefined) return next;
  return (storesWholeValues ? undefined : combineRelative(earlier, next)) ?? asPut(drafted, next, nowMs, storesWholeValues);
}

/** Increments stay increments if they can, so that they add up with those of other nodes. Touches likewise keep concurrent values. */
function combineRelative(earlier: KeyOperation | undefined, next: Touch | Increment): Touch | Increment | undefined {
  if (earlier === undefined) return next;
  if (earlier.kind !== "touch" && earlier.kind !== "increment") return undefined;
  // An increment can set a TTL, but cannot remove one.
  if (next.kind === "touch") {
    if (earlier.kind === "touch") return next;
    return next.ttlMs === undefined ? undefined : { ...earlier, ttlMs: next.ttlMs };
  }
  const ttlMs = next.ttlMs ?? earlier.ttlMs;
  if (earlier.kind === "touch") return ttlMs === undefined ? undefined : { ...next, ttlMs };
  const by = addIncrements(earlier.by, next.by);
  return by === undefined ? undefined : { ...next, by, ttlMs };
}

/** Undefined if one adds to a number and the other to properties. */
function addIncrements(first: Increment["by"], second: Increment["by"]): Increment["by"] | undefined {
  if (typeof first !== "object") return typeof second === "object" ? undefined : addAmounts(first, second);
  if (typeof second !== "object") return undefined;
  const sums = new Map(first);
  for (const [name, by] of second) sums.set(name, addAmounts(sums.get(name) ?? 0, by));
  return sums;
}

function addAmounts(first: Amount, second: Amount): Amount {
  if (typeof first === "number" && typeof second === "number" && Number.isSafeInteger(first + second)) return first + second;
  return textOfDecimal(addDecimals(decimalOf(String(first))!, decimalOf(String(second))!));
}

/** Writes the value that `next` has left. */
function asPut(drafted: DraftedKey, next: Touch | Increment, nowMs: number, storesWholeValues: boolean): Put {
  const { value, contentType, rule, expiresInMs } = drafted.current!;
  return {
    kind: "put",
    key: next.key,
    value,
    contentType,
    ttlMs: expiresInMs,
    keptExpiryMs: next.kind === "increment" && next.ttlMs === undefined ? keptExpiryOf(drafted) : undefined,
    parts: rule === "fields" || rule === "union" ? rule : undefined,
    isCounter: storesWholeValues && rule === "counter",
    added: storesWholeValues ? undefined : addedAfter(drafted.operation, next),
    partTtlsMs: fieldTtlsAfter(drafted, next, nowMs),
  };
}

/** See `Put`. A blind SET and the increments behind it stay one SET: two nodes that compute the same total must not add up. */
function addedAfter(earlier: KeyOperation | undefined, next: Touch | Increment): Amount | undefined {
  const added = earlier?.kind === "put" ? earlier.added : earlier?.kind === "increment" ? earlier.by : 0;
  const sum = added === undefined || next.kind === "touch" ? added : addIncrements(added, next.by);
  return typeof sum === "object" ? undefined : sum;
}

/** The stored expiry, if the transaction has left it alone so far. */
function keptExpiryOf({ base, operation }: DraftedKey): number | undefined {
  if (operation === undefined) return base?.expiresAtMs;
  return operation.kind === "put" ? operation.keptExpiryMs : undefined;
}

/** A field that was overwritten during the transaction loses its expiry, even if it ends up with its original value. */
function fieldTtlsAfter({ base, current, operation: earlier }: DraftedKey, next: ValueOperation, nowMs: number): Put["partTtlsMs"] {
  const expiries = current!.partsExpireAtMs ?? new Map<string, number>();
  const ttls = new Map<string, number | undefined>();
  for (const name of base?.partsExpireAtMs?.keys() ?? []) if (!expiries.has(name)) ttls.set(name, undefined);
  // The put may rewrite any field that an operation has named, so its TTL is stated again.
  for (const name of [...fieldsNamedBy(earlier), ...fieldsNamedBy(next)]) {
    const atMs = expiries.get(name);
    ttls.set(name, atMs === undefined ? undefined : Math.max(1, atMs - nowMs));
  }
  return ttls.size === 0 ? undefined : ttls;
}

function fieldsNamedBy(operation: KeyOperation | undefined): Iterable<string> {
  if (operation?.kind === "put") return operation.partTtlsMs?.keys() ?? [];
  return operation?.kind === "increment" && typeof operation.by === "object" ? operation.by.keys() : [];
}
