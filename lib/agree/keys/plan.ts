/** Decides what a write to agreed keys changes, given what the keys hold. Pure. */
import { isMetBy, unmetText } from "../../core/data/condition.ts";
import type { Sibling } from "../../core/data/entry.ts";
import { checkNotReserved } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import { checkIncrement, checkKey, checkTtl, checkValue } from "../../core/interface/checks.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import { increment, incrementError, incrementFields, incrementFieldsError, policyError, show } from "../../core/policy/policy.ts";
import { revisionOfTag, tagOf, tagOfToken, type Content, type StoredRecord } from "./record.ts";

/** etcd accepts 128 operations and 1.5 MiB in a transaction. The rest of the bytes is for keys and metadata. */
export const LIMITS = { keys: 128, bytes: 1024 * 1024 } as const;

/** A key's state during a write. */
export interface Draft extends Content {
  /** A new TTL, or the record whose lease is kept. */
  readonly expiry: number | StoredRecord | undefined;
  readonly writtenMs?: number | undefined;
}

export interface Plan {
  /** The final state of each changed key; undefined deletes it. */
  readonly changes: ReadonlyMap<string, Draft | undefined>;
  /** For each operation. */
  readonly changed: readonly boolean[];
  /** For each operation that changes its key: the state after it. */
  readonly steps?: readonly (Draft | undefined)[] | undefined;
}

export interface Committed extends Omit<Plan, "changes"> {
  /** The keys after the write. It lacks keys that were neither read nor written. */
  readonly held: ReadonlyMap<string, StoredRecord | undefined>;
}

/** Throws `invalid` or `too-large`. */
export function checkOperations(operations: readonly KvOperation[], valueBytesMax: number): void {
  for (const [at, operation] of operations.entries()) {
    const { key, value, contentType = "", parts } = operation;
    const invalid = (message: string): ConcordError => new ConcordError("invalid", message, { operation: at });
    checkNotReserved(checkKey(key));
    checkTtl(operation.ttlMs);
    if (operation.token !== undefined) tagOfToken(key, operation.token);
    if (operation.increment !== undefined) checkIncrement(operation.increment);
    for (const by of operation.increments?.values() ?? []) checkIncrement(by);
    if ([...(operation.partTtlsMs?.values() ?? [])].some((ms) => ms !== undefined))
      throw invalid("the fields of an agreed key cannot expire separately; set a TTL on the key");
    if (operation.collection !== undefined) throw invalid("an agreed key is written as one value");
    if (value === undefined) continue;
    checkValue({ ...operation, kind: "put", value }, Math.min(valueBytesMax, LIMITS.bytes), at);
    const problem = policyError(parts ?? "latest", { contentType, value });
    if (problem !== undefined) throw invalid(problem);
  }
  checkKeyCount(new Set(operations.map(({ key }) => key)).size);
}

export function checkKeyCount(count: number): void {
  if (count > LIMITS.keys) throw new ConcordError("too-large", `the request has ${count} agreed keys; the limit is ${LIMITS.keys}`);
}

/**
 * For a write that need not read first: its plan, and the revisions that its conditions require. A delete is then reported as a change,
 * which the caller corrects from etcd's answer.
 */
export function planWithoutReading(
  operations: readonly KvOperation[],
  clusterId: string,
): (Plan & { readonly revisions: ReadonlyMap<string, number> }) | undefined {
  if (new Set(operations.map(({ key }) => key)).size < operations.length) return undefined;
  const [changes, revisions] = [new Map<string, Draft | undefined>(), new Map<string, number>()];
  for (const operation of operations) {
    const { key, value, condition, ttlMs, keptExpiryMs = 0 } = operation;
    if (isRelative(operation) || operation.token !== undefined || keptExpiryMs !== 0) return undefined;
    if (condition !== undefined) {
      const isOneTag = condition.kind === "matching" && condition.tags.length === 1;
      const revision = condition.kind === "absent" ? 0 : isOneTag ? revisionOfTag(clusterId, condition.tags[0]!) : undefined;
      // Clients poll a held lock. Without a read, each attempt would grant and revoke a lease.
      if (revision === undefined || (revision === 0 && ttlMs !== undefined)) return undefined;
      revisions.set(key, revision);
    }
    if (!isOnlyCondition(operation)) changes.set(key, value && putOf(operation, value, undefined));
  }
  return { changes: checkSize(changes), revisions, changed: operations.map(({ key }) => changes.has(key)) };
}

/** As in the local store, conditions apply to the state before the write. Throws `condition-failed`, `invalid` or `too-large`. */
export function planWrite(
  operations: readonly KvOperation[],
  held: ReadonlyMap<string, StoredRecord | undefined>,
  clusterId: string,
): Plan {
  const changes = new Map<string, Draft | undefined>();
  const steps: (Draft | undefined)[] = [];
  const changed = operations.map((operation, at) => {
    const { key, value, condition, token, ttlMs } = operation;
    const record = held.get(key);
    const tag = record && tagOf(clusterId, record.revision);
    if (condition !== undefined && !isMetBy(condition, record && (() => tag!)))
      throw new ConcordError("condition-failed", unmetText(condition), { operation: at });
    if (isOnlyCondition(operation)) return false;
    // A token replaces only what its holder has seen. Other keys keep both values then, but an agreed key has room for one.
    if (token !== undefined && tag !== undefined && tagOfToken(key, token) !== tag && !isRelative(operation))
      throw new ConcordError("condition-failed", "the agreed key has changed since the token was issued; read it again", { operation: at });
    const before = changes.has(key) ? changes.get(key) : record && draftOf(record);
    let after: Draft | undefined;
    if (operation.touch === true) after = before && { ...before, expiry: ttlMs };
    else if (isRelative(operation)) after = { ...incremented(operation, before, at), expiry: ttlMs ?? before?.expiry };
    else after = value && putOf(operation, value, record);
    if (before === undefined && after === undefined) return false;
    changes.set(key, (steps[at] = after));
    return true;
  });
  return { changes: checkSize(changes), changed, steps };
}

function isRelative({ touch, increment: by, increments }: KvOperation): boolean {
  return touch === true || by !== undefined || increments !== undefined;
}

function isOnlyCondition(operation: KvOperation): boolean {
  return operation.value === undefined && operation.beside === true && !isRelative(operation);
}

function draftOf(record: StoredRecord): Draft {
  const { contentType, value, rule, expiry } = record;
  return { contentType, value, rule, expiry: expiry && record };
}

function putOf({ contentType = "", parts, ttlMs, keptExpiryMs, writtenMs }: KvOperation, value: Uint8Array, held?: StoredRecord): Draft {
  const keeps = held?.expiry !== undefined && held.expiry.atMs === keptExpiryMs;
  return { contentType, value, rule: parts, expiry: keeps ? held : ttlMs, writtenMs };
}

const SIBLING = { dot: { incarnation: "\0".repeat(8), counter: 1 }, stamp: { ms: 1, tick: 0 }, expiresAtMs: 0, writer: "", digest: "" };
const NEXT = { dot: { ...SIBLING.dot, counter: 2 }, stamp: { ms: 2, tick: 0 } };

/** Runs the local store's arithmetic, so that both kinds of key accept the same increments, and keeps only the visible result. */
function incremented({ increment: by, increments: given }: KvOperation, before: Content | undefined, at: number): Content {
  const held: Sibling[] = before === undefined ? [] : [{ ...SIBLING, contentType: before.contentType, value: before.value }];
  const increments = new Map([...(given ?? [])].map(([name, amount]) => [name, String(amount)]));
  const problem = by === undefined ? incrementFieldsError(held, increments, 0) : incrementError(held, by);
  if (problem !== undefined) throw new ConcordError("invalid", problem, { operation: at });
  const stored = by === undefined ? incrementFields({ held, ...NEXT }, increments) : increment(held, NEXT.dot, by);
  const { contentType, value } = show("latest", [{ ...SIBLING, ...NEXT, ...stored }], 0)!;
  return { contentType, value, rule: by === undefined ? "fields" : "counter" };
}

function checkSize(changes: Plan["changes"]): Plan["changes"] {
  let bytes = 0;
  for (const draft of changes.values()) bytes += draft?.value.length ?? 0;
  if (bytes <= LIMITS.bytes) return changes;
  throw new ConcordError("too-large", `the write has ${bytes} bytes of agreed values; the limit is ${LIMITS.bytes}`);
}
