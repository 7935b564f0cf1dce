/**
 * Works out what changes do to a collection, without storing anything. The store, a transaction's draft and whole values all use this, so
 * they agree on every result and every error.
 */
import { ConcordError } from "../errors.ts";
import {
  CollectionError,
  type Collection,
  type CollectionType,
  type CollectionWrite,
  type CollectionMember,
  type MemberChange,
} from "../interface/collections.ts";
import { MEMBER_CHANGES_MAX, WRITES_BYTES_MAX } from "../interface/write-limits.ts";
import { addDecimals, decimalOf, floatIn, isCountable, textOfDecimal, ZERO } from "../policy/decimal.ts";
import { PART_TTL_MS_MAX } from "../policy/parts.ts";
import { collect, type Steps } from "../steps.ts";
import { checkGroupMember, copiedValue, isGroupMember, scoreOf } from "./groups/group-members.ts";
import { idBetween, idOf, isListId, pushedId, wholeListId } from "./ids.ts";
import { bytesOfJson } from "./member-json.ts";
import { ChangedSource, NO_BYTES, type Held, type MemberSource } from "./source.ts";
import { checkStreamMember, createRecordNamer, HEAD_NAME, idInName } from "./stream-records.ts";

/** One change and its effect. Both members are undefined if it found nothing to remove or to expire. */
export interface Step {
  /** A push or an insertion has become a `set` of its position. */
  readonly change: Exclude<MemberChange, { readonly kind: "push" | "insert" }>;
  readonly id: string;
  readonly before: Held | undefined;
  readonly after: Held | undefined;
}

export interface Plan {
  readonly steps: readonly Step[];
  /** The collection after the steps. */
  readonly result: ChangedSource;
}

export interface Moment {
  readonly nowMs: number;
  /** Makes new list positions unique (ids.ts). */
  suffix(): string;
}

const ALLOWED: { readonly [Type in CollectionType]: readonly MemberChange["kind"][] } = {
  hash: ["set", "remove", "increment", "expire"],
  set: ["set", "remove"],
  zset: ["set", "remove", "increment"],
  list: ["set", "remove", "push", "insert"],
  stream: ["set", "remove"],
};

export function wrongType(): CollectionError {
  return new CollectionError("wrong-type", "the key holds a value of another type");
}

/** Throws CollectionError, `invalid` or `too-large`. `source` is not modified. */
export function* planChanges(source: MemberSource, write: Pick<CollectionWrite, "changes" | "replaces">, moment: Moment): Steps<Plan> {
  checkChangeCount(write.changes.length);
  const changes = write.replaces === true && source.type === "list" ? yield* asWholeList(write.changes, 0) : write.changes;
  const result = new ChangedSource(source);
  const steps = yield* collect(changes, (given): Step => {
    if (!ALLOWED[source.type].includes(given.kind)) throw new ConcordError("invalid", `a ${source.type} does not support "${given.kind}"`);
    const change = placed(given, result, moment);
    const id = idOf(source.type, change.name);
    if (source.type === "list" && !isListId(id)) throw new ConcordError("invalid", "the name of a list element must be its position");
    const before = change === given ? result.get(id) : undefined;
    const after = memberAfter(source.type, id, before, change, moment.nowMs);
    result.set(id, before, after);
    return { change, id, before, after };
  });
  return { steps, result };
}

/** Whether the step removes a member that the collection does not show. */
export function removesAbsent({ change, before }: Step): boolean {
  return change.kind === "remove" && before === undefined;
}

export function checkChangeCount(count: number): void {
  if (count <= MEMBER_CHANGES_MAX) return;
  throw new ConcordError("too-large", `one write can change at most ${MEMBER_CHANGES_MAX} members of a collection; split it into several`, {
    limit: "write-size",
  });
}

/**
 * Gives pushes at the right end the ids of a list that is written whole, from `firstIndex` on. Nodes that write the same list then write
 * the same entries. Any other changes are returned as they are.
 */
export function* asWholeList(changes: readonly MemberChange[], firstIndex: number): Steps<readonly MemberChange[]> {
  if (!changes.every(isRightPush)) return changes;
  return yield* collect(changes, ({ value, json }, at): MemberChange => {
    const id = wholeListId(firstIndex + at, json === undefined ? value : bytesOfJson(json));
    return { kind: "set", name: Buffer.from(id, "latin1"), value, json };
  });
}

function isRightPush(change: MemberChange): change is Extract<MemberChange, { readonly kind: "push" }> {
  return change.kind === "push" && change.end === "right";
}

function placed(change: MemberChange, list: MemberSource, moment: Moment): Step["change"] {
  if (change.kind !== "push" && change.kind !== "insert") return change;
  const id =
    change.kind === "push"
      ? pushedId(change.end, list.ends, moment.nowMs, moment.suffix())
      : idBetween(idOf("list", change.left), idOf("list", change.right), moment.suffix());
  return { kind: "set", name: Buffer.from(id, "latin1"), value: change.value, json: change.kind === "push" ? change.json : undefined };
}

function memberAfter(type: CollectionType, id: string, before: Held | undefined, change: Step["change"], nowMs: number): Held | undefined {
  if (change.kind === "remove") return undefined;
  if (change.kind === "expire") return before && { ...before, expiresAtMs: expiryOf(change.ttlMs, nowMs) };
  const name = bufferOf(change.name);
  const keptMs = before?.expiresAtMs ?? 0;
  if (type === "zset") {
    const score = change.kind === "set" ? (change.score ?? 0) : (before?.score ?? 0) + Number(change.by);
    if (Number.isNaN(score)) throw new CollectionError("nan", "the resulting score is not a number");
    return { id, name, value: NO_BYTES, score, expiresAtMs: 0 };
  }
  if (change.kind === "increment") {
    const json = sumOf(before, change.by);
    return { id, name, value: Buffer.from(json), score: 0, expiresAtMs: keptMs, json };
  }
  if (type === "stream") return streamMember(id, name, bufferOf(change.value ?? NO_BYTES));
  const { json, ttlMs } = change;
  const value = type === "set" ? NO_BYTES : json === undefined ? bufferOf(change.value ?? NO_BYTES) : bytesOfJson(json);
  return { id, name, value, score: 0, expiresAtMs: type !== "hash" ? 0 : ttlMs === "keep" ? keptMs : expiryOf(ttlMs, nowMs), json };
}

function streamMember(id: string, name: Buffer, value: Buffer): Held {
  (isGroupMember(id) ? checkGroupMember : checkStreamMember)(id, value);
  return { id, name, value, score: scoreOf(id, value), expiresAtMs: 0 };
}

function sumOf(before: CollectionMember | undefined, by: number | string): string {
  const isWhole = typeof by === "number";
  const number = before === undefined ? ZERO : (isWhole ? decimalOf : floatIn)(before.value.toString("latin1"));
  const field = before === undefined ? "" : `the property ${before.name.toString("utf8")}`;
  if (number === undefined || (isWhole && number.places > 0))
    throw new CollectionError(isWhole ? "not-an-integer" : "not-a-number", `${field} is not a ${isWhole ? "whole number" : "number"}`);
  const added = isWhole && !Number.isSafeInteger(by) ? undefined : decimalOf(String(by));
  const sum = added && addDecimals(number, added);
  if (sum === undefined || !isCountable(number) || !isCountable(sum))
    throw new CollectionError("overflow", "the sum would be over 2^53 - 1", "number-range");
  return textOfDecimal(sum);
}

function expiryOf(ttlMs: number | undefined, nowMs: number): number {
  if (ttlMs === undefined) return 0;
  if (ttlMs > 0 && ttlMs <= PART_TTL_MS_MAX) return Math.ceil(nowMs + ttlMs);
  throw new ConcordError("invalid", "a property's time to live must be over 0 and at most twenty years");
}

export function bytesOfChange(change: MemberChange): number {
  const name = "name" in change ? change.name.length : 0;
  return name + (("json" in change ? change.json?.length : undefined) ?? ("value" in change ? change.value?.length : undefined) ?? 0);
}

export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** The change that adds this member to another collection of its type. */
export function additionOf(type: CollectionType, { name, value, score, json, expiresAtMs }: CollectionMember, nowMs: number): MemberChange {
  if (type === "list") return { kind: "push", end: "right", value, json };
  return { kind: "set", name, value, score, json, ttlMs: expiresAtMs === 0 ? undefined : Math.max(1, expiresAtMs - nowMs) };
}

const PAGED_BY = { hash: "HSCAN", set: "SSCAN", zset: "ZSCAN", list: "LRANGE", stream: "XRANGE" } as const;

/** The write that makes a key a copy of the collection, without the key's TTL. Throws `too-large`. */
export function* copyOf(collection: Collection, nowMs: number): Steps<CollectionWrite> {
  const { type } = collection;
  const refusal = (limit: string): ConcordError => {
    const advice = `read it in pages with ${PAGED_BY[type]}, and write each page to the new key`;
    return new ConcordError("too-large", `a collection of over ${limit} cannot be renamed, moved or copied at once; ${advice}`, {
      limit: "write-size",
    });
  };
  if (collection.count > MEMBER_CHANGES_MAX) throw refusal(`${MEMBER_CHANGES_MAX} members`);
  let bytes = 0;
  const nameOfRecord = createRecordNamer();
  const changes = yield* collect(collection.members(), (member) => {
    bytes += member.value.length + (type === "list" ? 0 : member.name.length);
    if (bytes > WRITES_BYTES_MAX) throw refusal(`${WRITES_BYTES_MAX} bytes`);
    const name = type === "stream" ? member.name.toString("latin1") : HEAD_NAME;
    if (name === HEAD_NAME) return additionOf(type, member, nowMs);
    if (isGroupMember(name)) return additionOf(type, { ...member, value: copiedValue(name, member.value) }, nowMs);
    return additionOf(type, { ...member, name: Buffer.from(nameOfRecord(idInName(name), member.value), "latin1") }, nowMs);
  });
  return { type, replaces: true, changes };
}
