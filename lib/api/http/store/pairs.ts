/**
 * Parses the body of POST /store and POST /replicate: one pair, one pair per line, or an array of pairs, as GET /store sends them. All pairs
 * are validated before the first is written.
 */
import { inPair, parsePairs, type JsonError, type Pair } from "../../../core/json/json.ts";
import { bytesOver } from "../../../core/json/text.ts";
import { TTL_MAX_MS } from "../../../core/interface/checks.ts";
import type { KeyOperation, Put } from "../../../core/interface/operation.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { unknownName } from "../io/unused.ts";
import { checkKey, millisecondsOf } from "../io/value.ts";
import { bytesIn, valueIn } from "../v1/bulk/import-line.ts";
import { putOf, replaceCollection } from "../v1/bulk/import-plan.ts";

export interface ParsedWrite {
  readonly operations: readonly KeyOperation[];
  /** Whether the response uses the format for several pairs. */
  readonly isList: boolean;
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

const KNOWN = ["contentType", "encoding", "ttl", "expiresIn", ...OF_TYPE];

/** An entry of a /v1 listing has these too. It always has `bytes`, which tells it from a pair whose author means a `token` or a `type`. */
const OF_LISTING = ["bytes", "type", "siblings", "etag", "token"];

interface ParseOptions {
  /** The default for pairs without their own TTL. */
  readonly ttlMs?: number | undefined;
  /** Another store may use our names for properties of its own. An unknown or invalid one is then ignored. */
  readonly isFromPeer?: boolean;
}

/** Throws HttpError. */
export function operationsIn(text: string, valueBytesMax: number, { ttlMs, isFromPeer = false }: ParseOptions): ParsedWrite {
  const optionsByPair = new Map<number, PairOptions>();
  const onMember = (pair: number, name: string, member: string): void => {
    const options = optionsByPair.get(pair) ?? (Object.create(null) as PairOptions);
    optionsByPair.set(pair, Object.assign(options, { [name]: member }));
  };
  const parsed = parsePairs(text, { onMember });
  if (!parsed.ok) throw badJson(parsed);
  const isList = parsed.pairs.length !== 1 || text.trimStart().startsWith("[");
  const unlessInvalid = <T>(read: () => T): T | undefined => (isFromPeer ? orIgnore(read) : read());
  const read = (pair: Pair, options: PairOptions | undefined): KeyOperation => {
    checkKey(pair.key);
    if (options === undefined) return checkSize(jsonOperation(pair, ttlMs), valueBytesMax);
    const unknown = Object.keys(options).find((name) => !KNOWN.includes(name) && !("bytes" in options && OF_LISTING.includes(name)));
    if (unknown !== undefined && !isFromPeer) throw unknownName("field", unknown, KNOWN);
    const ownTtlMs = unlessInvalid(() => ttlOf(options)) ?? ttlMs;
    const put = unlessInvalid(() => operationOf(pair, options, ownTtlMs)) ?? jsonOperation(pair, ownTtlMs);
    return unlessInvalid(() => typedOperationOf(put, options, valueBytesMax)) ?? checkSize(put, valueBytesMax);
  };
  const operations = parsed.pairs.map((pair, index) => withPosition(isList, pair, index, () => read(pair, optionsByPair.get(index))));
  return { operations, isList };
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

/** Undefined if the pair names no type. Throws HttpError. */
function typedOperationOf(put: Put, options: PairOptions, valueBytesMax: number): KeyOperation | undefined {
  const names = OF_TYPE.filter((name) => options[name] !== undefined);
  if (names.length === 0) return undefined;
  const value = (put.contentType ?? "") === "" ? Buffer.from(put.value).toString("utf8") : "null";
  const members = new Map([["value", value], ...names.map((name) => [name, options[name]!] as const)]);
  const typed = valueIn(members, valueBytesMax);
  if (typed.collection === undefined && typed.merge === undefined) return undefined;
  const wanted = { ...typed, ttlMs: put.ttlMs };
  if (typed.collection === undefined) return typed.merge === "counter" ? { ...put, isCounter: true } : putOf(put.key, wanted, undefined);
  const [operation, another] = replaceCollection(put.key, typed.collection, wanted, undefined);
  if (another !== undefined) throw new HttpError(413, "the collection has too many members for one write; use concord import");
  return operation;
}

/** Undefined if `read` rejects the properties. */
function orIgnore<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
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

/** Throws HttpError rather than storing something other than the client meant. */
function operationOf(pair: Pair, { contentType, encoding }: PairOptions, ttlMs: number | undefined): Put {
  if (contentType === undefined && encoding === undefined) return jsonOperation(pair, ttlMs);
  const members = Object.entries({ value: pair.valueText, contentType, encoding }).filter(([, text]) => text !== undefined);
  return { kind: "put", key: pair.key, ...bytesIn(new Map(members as [string, string][])), ttlMs };
}

function jsonOperation({ key, valueText }: Pair, ttlMs: number | undefined): Put {
  return { kind: "put", key, value: Buffer.from(valueText, "utf8"), validated: true, ttlMs };
}

/** In milliseconds; undefined if the pair has no TTL. A listing shows 0 for a value in its last millisecond. Throws HttpError. */
function ttlOf({ ttl = "null", expiresIn = "null" }: PairOptions): number | undefined {
  const seconds = ttl !== "null" ? ttl : expiresIn === "0" ? "0.001" : expiresIn;
  const ttlMs = seconds === "null" ? undefined : millisecondsOf(JSON.parse(seconds));
  if (ttlMs !== undefined && ttlMs > TTL_MAX_MS) throw new HttpError(400, "the time to live must be over 0 and at most a hundred years");
  return ttlMs;
}
