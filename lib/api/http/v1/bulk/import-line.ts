/**
 * Parses one line of POST /v1/import, in the format of export.ts. A pair for POST /store is also a valid line.
 *
 * An invalid line is rejected rather than guessed at, so that one bad line in a million is found.
 */
import { isUtf8 } from "node:buffer";
import { membersInJson } from "../../../../core/collections/member-json.ts";
import type { CollectionType } from "../../../../core/interface/collections.ts";
import { elementsOf, membersOf } from "../../../../core/json/json-parts.ts";
import { parsePair, validateJson } from "../../../../core/json/json.ts";
import { bytesOver, notUtf8 } from "../../../../core/json/text.ts";
import { decimalOf } from "../../../../core/policy/decimal.ts";
import { PART_TTL_MS_MAX } from "../../../../core/policy/parts.ts";
import { policyError } from "../../../../core/policy/policy.ts";
import { HttpError } from "../../../../net/http/errors.ts";
import { unknownName } from "../../io/unused.ts";
import { base64Bytes, checkKey, contentTypeOf, millisecondsOf } from "../../io/value.ts";
import { isMerge, type Merge } from "./export.ts";

export interface WantedValue {
  /** "" for JSON, which has been validated. */
  readonly contentType: string;
  readonly value: Uint8Array;
  readonly ttlMs?: number | undefined;
  readonly merge?: Merge | undefined;
  /** Set if the value must be written member by member. */
  readonly collection?: CollectionType | undefined;
  /** The members are added to the collection, of which earlier lines have written this many. */
  readonly continues?: number | undefined;
  /** The time to live of each expiring property, keyed by its name. */
  readonly fieldTtlsMs?: ReadonlyMap<string, number> | undefined;
}

export interface WantedKey {
  readonly key: string;
  /** The visible value comes first. */
  readonly values: readonly WantedValue[];
}

/** The members of an object as JSON text, by name. */
type Members = ReadonlyMap<string, string>;

const KNOWN = [
  "hidden",
  "changed",
  "key",
  "value",
  "contentType",
  "encoding",
  "ttl",
  "expiresIn",
  "merge",
  "collection",
  "continues",
  "fieldTtls",
  "siblings",
];

/** Throws HttpError. */
export function readLine(line: string, valueBytesMax: number): WantedKey {
  const members = new Map<string, string>();
  const parsed = parsePair(line, { onMember: (_, name, text) => members.set(name, text) });
  if (!parsed.ok) throw new HttpError(400, `${parsed.problem} (at character ${parsed.at + 1})`);
  checkKey(parsed.key);
  members.set("value", parsed.valueText);
  const siblings = members.get("siblings");
  const others = siblings === undefined ? [] : elementsOf(siblings);
  if (others === undefined) throw new HttpError(400, '"siblings" must be an array of values');
  const all = [members, ...others.map(siblingIn)];
  return { key: parsed.key, values: all.map((each) => valueIn(each, valueBytesMax)) };
}

function siblingIn(text: string): Members {
  const members = membersOf(text);
  if (members?.has("value") !== true) throw new HttpError(400, 'each of "siblings" must be an object with a value');
  return members;
}

export function valueIn(members: Members, valueBytesMax: number): WantedValue {
  for (const name of members.keys()) if (!KNOWN.includes(name)) throw unknownName("field", name, KNOWN);
  const { contentType, value } = bytesIn(members);
  const bytes = bytesOver(value, contentType === "", valueBytesMax);
  const continues = members.has("continues") ? Number(members.get("continues")) : undefined;
  const collection = collectionIn(members, { contentType, value }, bytes !== undefined || continues !== undefined);
  if (continues !== undefined && (collection === undefined || !Number.isSafeInteger(continues) || continues < 1 || members.has("siblings")))
    throw new HttpError(400, '"continues" must be the number of members in the earlier lines of a collection');
  if (bytes !== undefined && collection === undefined)
    throw new HttpError(413, `the value has ${bytes} bytes; the limit is ${valueBytesMax}`);
  const seconds = members.get("ttl") ?? members.get("expiresIn") ?? "null";
  const ttlMs = seconds === "null" ? undefined : millisecondsOf(JSON.parse(seconds));
  const merge = mergeIn(members, { contentType, value });
  if (merge !== "fields" && members.has("fieldTtls")) throw new HttpError(400, '"fieldTtls" needs "merge":"fields"');
  return { contentType, value, ttlMs, merge, collection, continues, fieldTtlsMs: merge === "fields" ? fieldTtlsIn(members) : undefined };
}

export function bytesIn(members: Members): Pick<WantedValue, "contentType" | "value"> {
  const valueText = members.get("value")!;
  const encoding = members.get("encoding");
  const given = stringIn(members, "contentType");
  const contentType = given === undefined && encoding === undefined ? "" : contentTypeOf(given);
  if (encoding !== undefined) {
    if (encoding !== '"base64"') throw new HttpError(400, `"encoding" is ${encoding.slice(0, 60)}; only "base64" is supported`);
    const value = base64Bytes(JSON.parse(valueText));
    if (value === undefined) throw new HttpError(400, '"encoding" is base64, and "value" is not: base64 has padding and no spaces');
    if (contentType === "") checkJson(value);
    return { contentType, value };
  }
  if (contentType === "") return { contentType, value: Buffer.from(valueText, "utf8") };
  const text: unknown = JSON.parse(valueText);
  if (typeof text !== "string") throw new HttpError(400, `"contentType" is ${contentType}, so "value" must be a string`);
  return { contentType, value: Buffer.from(text, "utf8") };
}

function checkJson(value: Uint8Array): void {
  if (!isUtf8(value)) throw new HttpError(400, notUtf8('"value" must be JSON but', value));
  const checked = validateJson(Buffer.from(value).toString("utf8"));
  if (!checked.ok) throw new HttpError(400, `"value" is not valid JSON, which its "contentType" requires: ${checked.problem}`);
}

function stringIn(members: Members, name: string): string | undefined {
  const value: unknown = JSON.parse(members.get(name) ?? "null");
  if (value === null) return undefined;
  if (typeof value === "string") return value;
  throw new HttpError(400, `"${name}" must be a string`);
}

function mergeIn(members: Members, value: Pick<WantedValue, "contentType" | "value">): Merge | undefined {
  const merge = stringIn(members, "merge");
  if (merge === undefined) return undefined;
  if (!isMerge(merge)) throw new HttpError(400, `"merge" is ${JSON.stringify(merge.slice(0, 60))}; use counter, fields or union`);
  const isNumber = value.contentType === "" && decimalOf(Buffer.from(value.value).toString("utf8")) !== undefined;
  const problem = merge === "counter" && isNumber ? undefined : policyError(merge, value);
  if (problem !== undefined) throw new HttpError(400, problem);
  return merge;
}

/** The size limit applies to each member of a collection, so a hash or a set that is over it is no error. */
function collectionIn(
  members: Members,
  { contentType, value }: Pick<WantedValue, "contentType" | "value">,
  isLarge: boolean,
): CollectionType | undefined {
  const type = stringIn(members, "collection");
  if (type === undefined) return isLarge ? TYPES_BY_MERGE.get(stringIn(members, "merge")) : undefined;
  if (type !== "zset" && type !== "list" && type !== "stream")
    throw new HttpError(400, `"collection" is ${JSON.stringify(type.slice(0, 60))}; use zset, list or stream`);
  if (contentType === "" && membersInJson(type, Buffer.from(value).toString("utf8")) !== undefined) return type;
  throw new HttpError(400, `"collection" is ${type}, so "value" must be ${SHAPES[type]}`);
}

const SHAPES = {
  zset: "an object of numbers",
  list: "an array",
  stream: 'an array of records such as {"id":"1-0","fields":["name","value"]}',
};

export const TYPES_BY_MERGE = new Map<string | undefined, CollectionType>([
  ["fields", "hash"],
  ["union", "set"],
]);

function fieldTtlsIn(members: Members): ReadonlyMap<string, number> | undefined {
  const ttls = members.get("fieldTtls");
  if (ttls === undefined) return undefined;
  const each = membersOf(ttls);
  if (each === undefined) throw new HttpError(400, '"fieldTtls" must be an object of seconds');
  const ttlsMs = new Map([...each].map(([name, seconds]) => [name, millisecondsOf(JSON.parse(seconds))]));
  for (const ms of ttlsMs.values())
    if (ms > PART_TTL_MS_MAX) throw new HttpError(400, "a field's time to live can be at most twenty years");
  return ttlsMs;
}
