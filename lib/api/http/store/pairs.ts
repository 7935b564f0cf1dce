/**
 * What POST /store takes: a pair, a pair a line, or an array of them, each as GET /store gives it, with its media type and what is left of its
 * life. Each is checked before the first is written.
 *
 * The first released version took any other property and parameter and looked at none. So they are still taken; but the answer names what has
 * been ignored, so that nobody goes on believing in it.
 */
import { isUtf8 } from "node:buffer";
import { notUtf8 } from "../../../core/json/text.ts";
import { inPair, parsePairs, validateJson, plainPair, type JsonRefusal, type Pair } from "../../../core/json/json.ts";
import type { KvOperation } from "../../../core/interface/kv.ts";
import { HttpError } from "../exchange/answer.ts";
import { base64Bytes, checkKey, checkValue, contentTypeOf, millisecondsOf, SECONDS_MAX } from "../exchange/value.ts";

export interface Taken {
  readonly operations: readonly KvOperation[];
  /** Whether the answer is that to several pairs. */
  readonly isList: boolean;
  /** Names of properties that have changed nothing. */
  readonly ignored: ReadonlySet<string>;
}

/** What a pair may say beside its key and value, as JSON text. `expiresIn` is what lists under /v1 call it. */
interface About {
  contentType?: string;
  encoding?: string;
  ttl?: string;
  expiresIn?: string;
}

const NOTHING: ReadonlySet<string> = new Set();

const KNOWN: ReadonlySet<string> = new Set(["contentType", "encoding", "ttl", "expiresIn"] satisfies (keyof About)[]);

/** More names tell nobody more. */
const IGNORED_MAX = 20;
const NAME_CHARS_MAX = 60;

/** Throws HttpError. `ttlMs`: of each pair that does not say its own. */
export function operationsIn(text: string, valueBytesMax: number, ttlMs?: number): Taken {
  const plain = plainPair(text);
  if (plain !== undefined) {
    check(plain, valueBytesMax);
    return { operations: [jsonOperation(plain, ttlMs)], isList: false, ignored: NOTHING };
  }
  const told = new Map<number, About>();
  const ignored = new Set<string>();
  const onMember = (pair: number, name: string, member: string): void => {
    if (!KNOWN.has(name)) return ignore(ignored, name);
    const about = told.get(pair) ?? {};
    told.set(pair, Object.assign(about, { [name]: member }));
  };
  const { pairs, isList } = pairsIn(text, valueBytesMax, onMember);
  const operations = pairs.map((pair, index) => {
    const about = told.get(index);
    if (about === undefined) return jsonOperation(pair, ttlMs);
    return named(isList, pair, index, () => operationOf(pair, about, lifeOf(about, ignored) ?? ttlMs, ignored));
  });
  return { operations, isList, ignored };
}

/** Throws HttpError. */
export function pairsIn(
  text: string,
  valueBytesMax: number,
  onMember?: (pair: number, name: string, member: string) => void,
): { readonly pairs: readonly Pair[]; readonly isList: boolean } {
  const plain = plainPair(text);
  const parsed = plain === undefined ? parsePairs(text, { onMember }) : ({ ok: true, pairs: [plain] } as const);
  if (!parsed.ok) throw badJson(parsed);
  const { pairs } = parsed;
  const isList = pairs.length !== 1 || (plain === undefined && text.trimStart().startsWith("["));
  for (const [index, pair] of pairs.entries()) {
    if (!isList) check(pair, valueBytesMax);
    else named(isList, pair, index, () => check(pair, valueBytesMax));
  }
  return { pairs, isList };
}

function check({ key, valueText }: Pair, valueBytesMax: number): void {
  checkKey(key);
  checkValue(valueText, valueBytesMax);
}

export function badJson({ problem, at }: JsonRefusal): HttpError {
  return new HttpError(400, `the body is not the JSON that is expected here: ${problem} (at character ${at + 1})`);
}

/** A refusal of one of several pairs says which it is. */
function named<T>(isList: boolean, { key }: Pair, index: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!isList || !(error instanceof HttpError)) throw error;
    throw new HttpError(error.status, inPair(error.message, index, key), error.headers);
  }
}

export function ignore(ignored: Set<string>, name: string): void {
  if (ignored.size < IGNORED_MAX) ignored.add(name.length <= NAME_CHARS_MAX ? name : `${name.slice(0, NAME_CHARS_MAX)}…`);
}

/** Throws HttpError for what would be stored as something else than was meant, or for longer. */
function operationOf(pair: Pair, about: About, ttlMs: number | undefined, ignored: Set<string>): KvOperation {
  if (about.contentType === undefined && about.encoding === undefined) return jsonOperation(pair, ttlMs);
  const { key } = pair;
  const value = JSON.parse(pair.valueText) as unknown;
  const type = typeIn(about.contentType);
  const isBase64 = about.encoding === '"base64"' && typeof value === "string";
  if (about.encoding !== undefined && !isBase64) ignore(ignored, "encoding");
  if (isBase64) {
    const bytes = base64Bytes(value);
    if (bytes === undefined) throw new HttpError(400, '"encoding" is base64, and "value" is not: base64 has padding and no spaces');
    if (type === "") checkJson(bytes);
    return { key, value: bytes, contentType: type ?? contentTypeOf(undefined), ttlMs };
  }
  if (type === "" || about.contentType === undefined) return jsonOperation(pair, ttlMs);
  if (type !== undefined && typeof value === "string") return { key, value: Buffer.from(value, "utf8"), contentType: type, ttlMs };
  ignore(ignored, "contentType");
  return jsonOperation(pair, ttlMs);
}

/** Throws HttpError. */
function checkJson(bytes: Buffer): void {
  if (!isUtf8(bytes)) throw new HttpError(400, notUtf8('"value" is to be JSON and', bytes));
  const checked = validateJson(bytes.toString("utf8"));
  if (!checked.ok) throw new HttpError(400, `"value" is not the JSON that its "contentType" says: ${checked.problem}`);
}

function jsonOperation({ key, valueText }: Pair, ttlMs: number | undefined): KvOperation {
  return { key, value: Buffer.from(valueText, "utf8"), validated: true, ttlMs };
}

/** "" for JSON; undefined for none, and for what is no media type. */
function typeIn(text: string | undefined): string | undefined {
  const type = text === undefined ? undefined : (JSON.parse(text) as unknown);
  if (typeof type !== "string") return undefined;
  try {
    return contentTypeOf(type);
  } catch {
    return undefined;
  }
}

/** In milliseconds; undefined when the pair does not say. Throws HttpError. */
function lifeOf({ ttl = "null", expiresIn = "null" }: About, ignored: Set<string>): number | undefined {
  if (ttl !== "null") return millisecondsOf(JSON.parse(ttl));
  if (expiresIn === "null") return undefined;
  const seconds = Number(expiresIn);
  if (seconds > 0 && seconds < SECONDS_MAX) return seconds * 1000;
  ignore(ignored, "expiresIn");
  return undefined;
}
