/**
 * Translates the properties that other programs put beside a pair's key and value: those of RIOT and redis-dump, and Cloudflare's bulk
 * format. For example, `{"key":"k","type":"set","ttl":-1,"value":["a"]}` becomes `{"key":"k","value":["a"],"merge":"union"}`.
 *
 * The values stay JSON text, so that their numbers stay exact (pair-json.ts).
 */
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { validateJson } from "../../core/json/json.ts";
import { recordFieldsOf, splitPair, type PairJson } from "./pair-json.ts";
import { FormatError, isRecord, toImportLine, type ImportRecord, type Parsed, type Report } from "./records.ts";
import { bytesOfBase64, recordEndOf, tryParse } from "./values.ts";

/** Most pairs have none of these, and are passed on unparsed. */
const MAY_BE_FOREIGN = /"(?:type|metadata|expiration|expiration_ttl|base64)"\s*:|"ttl"\s*:\s*(?:-|\d{10})/;

/** As a duration this is 31 years, and as a Unix time the year 2001. */
const UNIX_SECONDS_MIN = 1e9;
const UNIX_MS_MIN = 1e11;

const ISO_TIME = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/;

/** Translates the pairs of one file. The result throws FormatError if they come from several Redis databases, whose keys would collide. */
export function createTranslator(report: Report): (parsed: Parsed) => Parsed | undefined {
  let firstDatabase: string | undefined;
  return (parsed) => {
    if (!isRecord(parsed) || !MAY_BE_FOREIGN.test(parsed.fields)) return parsed;
    const pair = splitPair(toImportLine(parsed));
    if (pair === undefined) return parsed;
    const database = redisDatabaseOf(pair);
    firstDatabase ??= database;
    if (database === undefined || database === firstDatabase) return translatePair(parsed, pair, report);
    const advice = `import each on its own, such as with: jq -c 'select(.db == ${database})' FILE | concord import - --database=${database}`;
    throw new FormatError(`line ${parsed.line} is from database ${database}, and earlier ones are from ${firstDatabase}; ${advice}`);
  };
}

/** Only a dump of Redis has a `type`. Elsewhere `db` may mean anything. */
function redisDatabaseOf(pair: PairJson): string | undefined {
  return pair.has("type") && /^\d+$/.test(pair.get("db") ?? "") ? pair.get("db") : undefined;
}

/** Undefined for a key that has expired. A property that cannot be translated stays, and the node refuses the pair. */
function translatePair(record: ImportRecord, pair: PairJson, { warn }: Report): Parsed | undefined {
  if (translateBase64(pair) === "invalid")
    return { line: record.line, key: record.key, why: '"base64" is true, and "value" is not base64' };
  if (pair.delete("metadata")) warn("the metadata of keys was not imported", 1, "left out");
  translateType(pair, warn);
  if (translateExpiry(pair, warn) === "live") return { ...record, fields: recordFieldsOf(pair) };
  warn("keys that have already expired were skipped");
  return undefined;
}

/** Cloudflare's `"base64":true`. The decoded bytes decide the new `value`, and whether it needs `contentType` and `encoding`. */
function translateBase64(pair: PairJson): "valid" | "invalid" {
  const flag = pair.get("base64");
  if (flag === "true" || flag === "false") pair.delete("base64");
  if (flag !== "true") return "valid";
  const bytes = bytesOfBase64(tryParse(pair.get("value")));
  if (bytes === undefined) return "invalid";
  for (const [name, json] of membersOf(`{${recordEndOf(bytes)}`)!) pair.set(name, json);
  return "valid";
}

/** Makes `ttl` the seconds that are left. Cloudflare has `expiration_ttl` in seconds, and `expiration` as a Unix time. */
function translateExpiry(pair: PairJson, warn: Report["warn"]): "live" | "expired" {
  const seconds = takeNumber(pair, "expiration_ttl");
  const unixSeconds = takeNumber(pair, "expiration");
  if (seconds === undefined) return unixSeconds === undefined ? translateRedisTtl(pair, warn) : expireAt(pair, unixSeconds * 1000);
  pair.set("ttl", String(seconds));
  return "live";
}

/** A dump's `ttl` may be seconds, a Unix time in seconds or in milliseconds, an ISO time, or one of Redis's two negative codes. */
function translateRedisTtl(pair: PairJson, warn: Report["warn"]): "live" | "expired" {
  const ttl = tryParse(pair.get("ttl"));
  // Redis reports -1 for a key without a TTL, and -2 for one that is gone.
  if (ttl === -1) pair.delete("ttl");
  if (ttl === -2) return "expired";
  if (typeof ttl === "string" && ISO_TIME.test(ttl) && Date.parse(ttl) > 0) return expireAt(pair, Date.parse(ttl));
  if (typeof ttl !== "number" || ttl < UNIX_SECONDS_MIN) return "live";
  const unixMs = ttl >= UNIX_MS_MIN ? ttl : ttl * 1000;
  // Some programs write "never" as 50 years, or 1576800000. As a Unix time that is in 2019, and the key would be dropped.
  const isDuration = ttl < UNIX_MS_MIN && unixMs <= Date.now();
  if (isDuration) warn("a ttl that may be a past Unix time was read as seconds: over 30 years", 1, "left out");
  else warn("a ttl was read as a Unix time");
  return isDuration ? "live" : expireAt(pair, unixMs);
}

function expireAt(pair: PairJson, unixMs: number): "live" | "expired" {
  const leftMs = Math.round(unixMs - Date.now());
  pair.set("ttl", String(leftMs / 1000));
  return leftMs > 0 ? "live" : "expired";
}

/** Removes the property if it is a number or null, and returns the number. */
function takeNumber(pair: PairJson, name: string): number | undefined {
  const value = tryParse(pair.get(name));
  if (typeof value === "number" || value === null) pair.delete(name);
  return typeof value === "number" ? value : undefined;
}

/** What a dump says about a key beside its content. */
export const OF_DUMP = ["type", "db", "size", "mem", "memoryUsage", "time", "timestamp", "event", "operation"];

/** Replaces Redis's `type`, unless the pair already says in Concord's terms what it is. */
function translateType(pair: PairJson, warn: Report["warn"]): void {
  const type = tryParse(pair.get("type"));
  if (typeof type !== "string" || ["merge", "collection", "contentType"].some((name) => pair.has(name))) return;
  const typed = typedValueOf(type.toLowerCase(), pair.get("value")!, warn);
  if (typed === undefined) return;
  for (const name of OF_DUMP) pair.delete(name);
  for (const [name, json] of Object.entries(typed)) pair.set(name, json);
}

/** The properties to set, as JSON text; undefined if the type is not one of Redis, or the value has another shape. */
function typedValueOf(type: string, json: string, warn: Report["warn"]): Readonly<Record<string, string>> | undefined {
  const isObject = json.startsWith("{");
  const isArray = json.startsWith("[");
  if (type === "string") return {};
  if (type === "hash" && isObject) return { merge: '"fields"' };
  if (type === "set" && isArray) return { merge: '"union"' };
  if (type === "list" && isArray) return { collection: '"list"' };
  if (type === "zset" && (isObject || isArray)) return { value: scoresOf(json) ?? json, collection: '"zset"' };
  if (type === "stream" && isArray) return { value: `[${elementsOf(json)!.map(streamRecordOf).join(",")}]`, collection: '"stream"' };
  if (type !== "rejson-rl" && type !== "json") return undefined;
  warn("RedisJSON documents became plain JSON values");
  // A dump may hold the document as a string of JSON.
  const inner = json.startsWith('"') ? validateJson(JSON.parse(json) as string) : undefined;
  return inner?.ok === true ? { value: inner.text } : {};
}

/** From `[{"value":"a","score":1}]` or `[["a",1]]` to `{"a":1}`. Undefined if the JSON has another shape. */
function scoresOf(json: string): string | undefined {
  const scored = elementsOf(json)?.map(scoredMemberOf);
  return scored === undefined || scored.includes(undefined) ? undefined : `{${scored.join(",")}}`;
}

/** From `{"value":"a","score":1}` or `["a",1]` to `"a":1`. */
function scoredMemberOf(json: string): string | undefined {
  const tuple = elementsOf(json);
  const properties = tuple?.length === 2 ? new Map(Object.entries({ value: tuple[0]!, score: tuple[1]! })) : membersOf(json);
  if (properties === undefined || [...properties.keys()].some((name) => name !== "value" && name !== "score")) return undefined;
  // RIOT omits an empty string, and a score of 0.
  const nameJson = properties.get("value") ?? '""';
  const scoreJson = properties.get("score") ?? "0";
  // `"1.5"` becomes `1.5`, and `"-Infinity"` becomes `"-inf"`.
  const score = scoreJson.replace(/^"(-?\d+(?:\.\d+)?(?:e[+-]?\d+)?)"$/, "$1").replace("Infinity", "inf");
  return nameJson.startsWith('"') ? `${nameJson}:${score}` : undefined;
}

/** From `{"id":"1-0","body":{"a":"b"}}` to `{"id":"1-0","fields":["a","b"]}`. JSON of another shape stays as it is. */
function streamRecordOf(json: string): string {
  const record = membersOf(json);
  const id = record?.get("id");
  const body = membersOf(record?.get("body") ?? "");
  if (id === undefined || body === undefined) return json;
  const fields = [...body].flatMap(([name, value]) => [JSON.stringify(name), value]);
  return `{"id":${id},"fields":[${fields.join(",")}]}`;
}
