/**
 * Parses the body of POST /store: one pair, one pair per line, or an array of pairs, each optionally with a media type and a TTL. All pairs
 * are validated before the first is written.
 *
 * Version 0.1.0 accepted and ignored unknown properties and parameters. They are still accepted, but the response lists them as ignored.
 */
import { isUtf8 } from "node:buffer";
import { notUtf8 } from "../../../core/json/text.ts";
import { inPair, parsePairs, validateJson, type JsonError, type Pair } from "../../../core/json/json.ts";
import type { Put } from "../../../core/interface/operation.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { base64Bytes, checkKey, checkValue, contentTypeOf, millisecondsOf, SECONDS_MAX } from "../exchange/value.ts";

export interface ParsedWrite {
  readonly operations: readonly Put[];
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
}

const KNOWN: ReadonlySet<string> = new Set(["contentType", "encoding", "ttl", "expiresIn"] satisfies (keyof PairOptions)[]);

/** Limits on the ignored names that a response lists. */
const IGNORED_MAX = 20;
const NAME_CHARS_MAX = 60;

/** Throws HttpError. `ttlMs` is the default for pairs without their own TTL. */
export function operationsIn(text: string, valueBytesMax: number, ttlMs?: number): ParsedWrite {
  const optionsByPair = new Map<number, PairOptions>();
  const ignored = new Set<string>();
  const onMember = (pair: number, name: string, member: string): void => {
    if (!KNOWN.has(name)) return ignore(ignored, name);
    const options = optionsByPair.get(pair) ?? {};
    optionsByPair.set(pair, Object.assign(options, { [name]: member }));
  };
  const { pairs, isList } = pairsIn(text, valueBytesMax, onMember);
  const operations = pairs.map((pair, index) => {
    const options = optionsByPair.get(index);
    if (options === undefined) return jsonOperation(pair, ttlMs);
    return withPosition(isList, pair, index, () => operationOf(pair, options, ttlOf(options, ignored) ?? ttlMs, ignored));
  });
  return { operations, isList, ignored };
}

/** Throws HttpError. */
export function pairsIn(
  text: string,
  valueBytesMax: number,
  onMember?: (pair: number, name: string, member: string) => void,
): { readonly pairs: readonly Pair[]; readonly isList: boolean } {
  const parsed = parsePairs(text, { onMember });
  if (!parsed.ok) throw badJson(parsed);
  const { pairs } = parsed;
  const isList = pairs.length !== 1 || text.trimStart().startsWith("[");
  for (const [index, pair] of pairs.entries()) withPosition(isList, pair, index, () => check(pair, valueBytesMax));
  return { pairs, isList };
}

function check({ key, valueText }: Pair, valueBytesMax: number): void {
  checkKey(key);
  checkValue(valueText, valueBytesMax);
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
    return { kind: "put", key, value: bytes, contentType: type ?? contentTypeOf(undefined), ttlMs };
  }
  if (type === "" || options.contentType === undefined) return jsonOperation(pair, ttlMs);
  if (type !== undefined && typeof value === "string")
    return { kind: "put", key, value: Buffer.from(value, "utf8"), contentType: type, ttlMs };
  ignore(ignored, "contentType");
  return jsonOperation(pair, ttlMs);
}

/** Throws HttpError. */
function checkJson(bytes: Buffer): void {
  if (!isUtf8(bytes)) throw new HttpError(400, notUtf8('"value" must be JSON but', bytes));
  const checked = validateJson(bytes.toString("utf8"));
  if (!checked.ok) throw new HttpError(400, `"value" is not valid JSON, which its "contentType" requires: ${checked.problem}`);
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
  if (ttl !== "null") return millisecondsOf(JSON.parse(ttl));
  if (expiresIn === "null") return undefined;
  const seconds = Number(expiresIn);
  if (seconds > 0 && seconds < SECONDS_MAX) return seconds * 1000;
  ignore(ignored, "expiresIn");
  return undefined;
}
