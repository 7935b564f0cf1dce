/** Translates the members that other programs put beside a pair's key and value: those of RIOT and redis-dump, and Cloudflare's bulk format. */
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { parsePair, validateJson } from "../../core/json/json.ts";
import { FormatError, isRecord, toImportLine, type Parsed, type Report } from "./records.ts";
import { bytesOfBase64, recordEndOf, jsonObject, tryParse } from "./values.ts";

/** Most pairs have none of these, and are passed on unparsed. */
const MAY_BE_FOREIGN = /"(?:type|expiration|expiration_ttl|base64)"\s*:|"ttl"\s*:\s*(?:-|\d{10})/;

/** As a duration this is 31 years, and as a Unix time the year 2001. */
const UNIX_SECONDS_MIN = 1e9;
const UNIX_MS_MIN = 1e11;

/** As JSON text, by name. It includes `value`. */
type Members = Map<string, string>;

/** Translates the pairs of one file. The result throws FormatError if they come from several Redis databases, whose keys would collide. */
export function createTranslator(report: Report): (parsed: Parsed) => Parsed | undefined {
  let first: string | undefined;
  return (parsed) =>
    translatePair(parsed, report, (database) => {
      if ((first ??= database) === database) return;
      const advice = `import each on its own, such as with: jq -c 'select(.db == ${database})' FILE | concord import - --database=${database}`;
      throw new FormatError(`line ${parsed.line} is from database ${database}, and earlier ones are from ${first}; ${advice}`);
    });
}

/** Undefined for a key that has expired. A member that cannot be translated stays, and the node reports it. */
function translatePair(parsed: Parsed, { warn }: Report, onDatabase: (database: string) => void): Parsed | undefined {
  if (!isRecord(parsed) || !MAY_BE_FOREIGN.test(parsed.fields)) return parsed;
  const members: Members = new Map([["value", ""]]);
  const pair = parsePair(toImportLine(parsed), { onMember: (_, name, json) => members.set(name, json) });
  if (!pair.ok) return parsed;
  members.set("value", pair.valueText);
  if (members.has("type") && /^\d+$/.test(members.get("db") ?? "")) onDatabase(members.get("db")!);
  if (!translateBase64(members)) return { line: parsed.line, key: parsed.key, why: '"base64" is true, and "value" is not base64' };
  translateType(members, warn);
  if (!translateExpiry(members, warn)) {
    warn("keys that have already expired were skipped");
    return undefined;
  }
  return { ...parsed, fields: jsonObject([...members]).slice(1) };
}

function translateBase64(members: Members): boolean {
  const flag = members.get("base64");
  if (flag === "true" || flag === "false") members.delete("base64");
  if (flag !== "true") return true;
  const bytes = bytesOfBase64(tryParse(members.get("value")));
  for (const [name, json] of (bytes && membersOf(`{${recordEndOf(bytes)}`)) ?? []) members.set(name, json);
  return bytes !== undefined;
}

/** Returns false if the key has expired. */
function translateExpiry(members: Members, warn: Report["warn"]): boolean {
  const take = (name: string): number | undefined => {
    const value = tryParse(members.get(name));
    if (typeof value === "number" || value === null) members.delete(name);
    return typeof value === "number" ? value : undefined;
  };
  const expireAt = (unixMs: number): boolean => {
    const leftMs = Math.round(unixMs - Date.now());
    members.set("ttl", String(leftMs / 1000));
    return leftMs > 0;
  };
  const seconds = take("expiration_ttl");
  const atSeconds = take("expiration");
  const ttl = tryParse(members.get("ttl"));
  if (seconds !== undefined) members.set("ttl", String(seconds));
  else if (atSeconds !== undefined) return expireAt(atSeconds * 1000);
  // Redis reports -1 for a key without a TTL, and -2 for one that is gone.
  else if (ttl === -1) members.delete("ttl");
  else if (ttl === -2) return false;
  else if (typeof ttl === "number" && ttl >= UNIX_SECONDS_MIN) {
    const unixMs = ttl >= UNIX_MS_MIN ? ttl : ttl * 1000;
    // Some programs write "never" as decades, and such a key must not be dropped.
    const isDuration = ttl < UNIX_MS_MIN && unixMs <= Date.now();
    warn(isDuration ? "a ttl that may be a past Unix time was read as seconds: over 30 years" : "a ttl was read as a Unix time");
    return isDuration || expireAt(unixMs);
  }
  return true;
}

function translateType(members: Members, warn: Report["warn"]): void {
  const type = tryParse(members.get("type"));
  if (typeof type !== "string" || ["merge", "collection", "contentType"].some((name) => members.has(name))) return;
  const typed = typedValueOf(type.toLowerCase(), members.get("value")!, warn);
  if (typed === undefined) return;
  members.delete("type");
  for (const [name, json] of Object.entries(typed)) members.set(name, json);
}

/** The members to set; undefined if the type is not one of Redis, or the value has another shape. */
function typedValueOf(type: string, json: string, warn: Report["warn"]): Readonly<Record<string, string>> | undefined {
  const isObject = json.startsWith("{");
  const isArray = json.startsWith("[");
  if (type === "string") return {};
  if (type === "hash" && isObject) return { merge: '"fields"' };
  if (type === "set" && isArray) return { merge: '"union"' };
  if (type === "list" && isArray) return { collection: '"list"' };
  if (type === "zset" && (isObject || isArray)) return { value: scoresOf(json) ?? json, collection: '"zset"' };
  if (type === "stream" && isArray) return { value: `[${elementsOf(json)!.map(recordOf).join(",")}]`, collection: '"stream"' };
  if (type !== "rejson-rl" && type !== "json") return undefined;
  warn("RedisJSON documents became plain JSON values");
  const inner = json.startsWith('"') ? validateJson(JSON.parse(json) as string) : undefined;
  return inner?.ok === true ? { value: inner.text } : {};
}

/** From `[{"value":"a","score":1}]` or `[["a",1]]` to `{"a":1}`. RIOT omits a score of 0, and an empty string. */
function scoresOf(json: string): string | undefined {
  const pairs = elementsOf(json)?.map((element) => {
    const tuple = elementsOf(element);
    const members = tuple?.length === 2 ? new Map(Object.entries({ value: tuple[0]!, score: tuple[1]! })) : membersOf(element);
    if (members === undefined || [...members.keys()].some((name) => name !== "value" && name !== "score")) return undefined;
    const name = members.get("value") ?? '""';
    const score = (members.get("score") ?? "0").replace(/^"(-?\d+(?:\.\d+)?(?:e[+-]?\d+)?)"$/, "$1");
    return name.startsWith('"') ? `${name}:${score.replace("Infinity", "inf")}` : undefined;
  });
  return pairs === undefined || pairs.includes(undefined) ? undefined : `{${pairs.join(",")}}`;
}

/** From `{"id":"1-0","body":{"a":"b"}}` to `{"id":"1-0","fields":["a","b"]}`. */
function recordOf(json: string): string {
  const record = membersOf(json);
  const body = membersOf(record?.get("body") ?? "");
  if (body === undefined || !record!.has("id")) return json;
  return `{"id":${record!.get("id")},"fields":[${[...body].map(([name, value]) => `${JSON.stringify(name)},${value}`).join(",")}]}`;
}
