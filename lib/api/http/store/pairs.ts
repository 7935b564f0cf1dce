/**
 * Parses the body of POST /store and POST /replicate: one pair, one pair per line, or an array of pairs, as GET /store sends them. All pairs
 * are validated before the first is written.
 *
 * Unknown properties and parameters are accepted, and the response lists them as ignored.
 */
import { inPair, parsePairs, type JsonError, type Pair } from "../../../core/json/json.ts";
import { bytesOver } from "../../../core/json/text.ts";
import { TTL_MAX_MS } from "../../../core/interface/checks.ts";
import type { KeyOperation, Put } from "../../../core/interface/operation.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { base64Bytes, checkKey, contentTypeOf, millisecondsOf } from "../exchange/value.ts";
import { checkJson, valueIn } from "../v1/bulk/import-line.ts";
import { putOf, replaceCollection } from "../v1/bulk/import-plan.ts";

export interface ParsedWrite {
  readonly operations: readonly KeyOperation[];
  /** Whether the response uses the format for several pairs. */
  readonly isList: boolean;
  /** Names of the ignored properties. */
  readonly ignored: ReadonlySet<string>;
}

/** The optional properties of a pair, as JSON text. `expiresIn` is the name of `ttl` in /v1 listings. */
interface PairOptions {
  contentType?: string;
  encoding?: string;
  ttl?: string;
  expiresIn?: string;
  merge?: string;
  collection?: string;
  fieldTtls?: string;
}

/** These give a value its type, as in an export. */
const OF_TYPE = ["merge", "collection", "fieldTtls"] as const;

const KNOWN: ReadonlySet<string> = new Set<keyof PairOptions>(["contentType", "encoding", "ttl", "expiresIn", ...OF_TYPE]);

interface ParseOptions {
  /** The default for pairs without their own TTL. */
  readonly ttlMs?: number | undefined;
  /** Another store may use our names for properties of its own. An invalid one is then ignored, not rejected. */
  readonly isFromPeer?: boolean;
}

/** Limits on the ignored names that a response lists. */
const IGNORED_MAX = 20;
const NAME_CHARS_MAX = 60;

/** Throws HttpError. */
export function operationsIn(text: string, valueBytesMax: number, { ttlMs, isFromPeer = false }: ParseOptions): ParsedWrite {
  const optionsByPair = new Map<number, PairOptions>();
  const ignored = new Set<string>();
  const onMember = (pair: number, name: string, member: string): void => {
    if (!KNOWN.has(name)) return ignore(ignored, name);
    const options = optionsByPair.get(pair) ?? {};
    optionsByPair.set(pair, Object.assign(options, { [name]: member }));
  };
  const parsed = parsePairs(text, { onMember });
  if (!parsed.ok) throw badJson(parsed);
  const isList = parsed.pairs.length !== 1 || text.trimStart().startsWith("[");
  const unlessInvalid = <T>(name: string, read: () => T): T | undefined => (isFromPeer ? orIgnore(ignored, [name], read) : read());
  const read = (pair: Pair, options: PairOptions | undefined): KeyOperation => {
    checkKey(pair.key);
    if (options === undefined) return checkSize(jsonOperation(pair, ttlMs), valueBytesMax);
    const ownTtlMs = unlessInvalid("ttl", () => ttlOf(options, ignored)) ?? ttlMs;
    const put = unlessInvalid("encoding", () => operationOf(pair, options, ownTtlMs, ignored)) ?? jsonOperation(pair, ownTtlMs);
    return typedOperationOf(put, options, valueBytesMax, ignored) ?? checkSize(put, valueBytesMax);
  };
  const operations = parsed.pairs.map((pair, index) => withPosition(isList, pair, index, () => read(pair, optionsByPair.get(index))));
  return { operations, isList, ignored };
}

/** Whether the operation writes neither a collection nor a counter. */
export function isPlain(operation: KeyOperation): operation is Put {
  return operation.kind === "put" && operation.parts === undefined && operation.isCounter !== true;
}

function checkSize(put: Put, bytesMax: number): Put {
  const bytes = bytesOver(put.value, (put.contentType ?? "") === "", bytesMax);
  if (bytes === undefined) return put;
  throw new HttpError(413, `"value" has ${bytes} bytes; the limit is ${bytesMax}`);
}

/** Undefined if the pair names no valid type. Throws HttpError. */
function typedOperationOf(put: Put, options: PairOptions, valueBytesMax: number, ignored: Set<string>): KeyOperation | undefined {
  const names = OF_TYPE.filter((name) => options[name] !== undefined);
  if (names.length === 0) return undefined;
  const value = (put.contentType ?? "") === "" ? Buffer.from(put.value).toString("utf8") : "null";
  const members = new Map([["value", value], ...names.map((name) => [name, options[name]!] as const)]);
  const typed = orIgnore(ignored, names, () => valueIn(members, { valueBytesMax, onIgnored: (name) => ignore(ignored, name) }));
  if (typed?.collection === undefined && typed?.merge === undefined) return undefined;
  const wanted = { ...typed, ttlMs: put.ttlMs };
  if (typed.collection === undefined) return typed.merge === "counter" ? { ...put, isCounter: true } : putOf(put.key, wanted, undefined);
  const [operation, another] = replaceCollection(put.key, typed.collection, wanted, undefined);
  if (another !== undefined) throw new HttpError(413, "the collection has too many members for one write; use concord import");
  return operation;
}

/** Undefined if `read` rejects the properties. */
function orIgnore<T>(ignored: Set<string>, names: readonly string[], read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
    for (const name of names) ignore(ignored, name);
    return undefined;
  }
}

export function badJson({ problem, at }: JsonError): HttpError {
  return new HttpError(400, `the body is not the expected JSON: ${problem} (at character ${at + 1})`);
}

/** Adds the pair's position and key to an error, if there are several pairs. */
function withPosition<T>(isList: boolean, { key }: Pair, index: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!isList || !(error instanceof HttpError)) throw error;
    throw new HttpError(error.status, inPair(error.message, index, key), error.details);
  }
}

export function ignore(ignored: Set<string>, name: string): void {
  if (ignored.size < IGNORED_MAX) ignored.add(name.length <= NAME_CHARS_MAX ? name : `${name.slice(0, NAME_CHARS_MAX)}…`);
}

/** Throws HttpError rather than storing something other than the client meant. */
function operationOf(pair: Pair, options: PairOptions, ttlMs: number | undefined, ignored: Set<string>): Put {
  if (options.contentType === undefined && options.encoding === undefined) return jsonOperation(pair, ttlMs);
  const { key } = pair;
  const value = JSON.parse(pair.valueText) as unknown;
  const type = typeIn(options.contentType);
  const isBase64 = options.encoding === '"base64"' && typeof value === "string";
  if (options.encoding !== undefined && !isBase64) ignore(ignored, "encoding");
  if (isBase64) {
    const bytes = base64Bytes(value);
    if (bytes === undefined) throw new HttpError(400, '"encoding" is base64, and "value" is not: base64 has padding and no spaces');
    if (type === "") checkJson(bytes);
    if (type === undefined && options.contentType !== undefined) ignore(ignored, "contentType");
    return { kind: "put", key, value: bytes, contentType: type ?? contentTypeOf(undefined), ttlMs };
  }
  if (type === "" || options.contentType === undefined) return jsonOperation(pair, ttlMs);
  if (type !== undefined && typeof value === "string")
    return { kind: "put", key, value: Buffer.from(value, "utf8"), contentType: type, ttlMs };
  ignore(ignored, "contentType");
  return jsonOperation(pair, ttlMs);
}

function jsonOperation({ key, valueText }: Pair, ttlMs: number | undefined): Put {
  return { kind: "put", key, value: Buffer.from(valueText, "utf8"), validated: true, ttlMs };
}

/** "" for JSON. Undefined for a missing or invalid media type. */
function typeIn(text: string | undefined): string | undefined {
  const type = text === undefined ? undefined : (JSON.parse(text) as unknown);
  if (typeof type !== "string") return undefined;
  try {
    return contentTypeOf(type);
  } catch {
    return undefined;
  }
}

/** In milliseconds; undefined if the pair has no TTL. Throws HttpError. */
function ttlOf({ ttl = "null", expiresIn = "null" }: PairOptions, ignored: Set<string>): number | undefined {
  const ttlMs = ttl === "null" ? undefined : millisecondsOf(JSON.parse(ttl));
  if (ttlMs !== undefined && ttlMs > TTL_MAX_MS) throw new HttpError(400, "the time to live must be over 0 and at most a hundred years");
  if (ttlMs !== undefined) return ttlMs;
  if (expiresIn === "null") return undefined;
  const seconds = Number(expiresIn);
  if (seconds > 0 && seconds * 1000 <= TTL_MAX_MS) return seconds * 1000;
  ignore(ignored, "expiresIn");
  return undefined;
}
