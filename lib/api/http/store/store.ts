/**
 * The handlers of the base protocol: /store, /store/key and /store/hash for clients, and /ping and /replicate for nodes that speak only this
 * protocol. ../routes.ts maps the paths to them.
 *
 * Large arrays are written a thousand pairs at a time, so that other requests can run in between.
 */
import type { IncomingMessage } from "node:http";
import { ConcordError } from "../../../core/errors.ts";
import { inPair, parsePair, type Pair } from "../../../core/json/json.ts";
import type { KvReceipt, KvValue, KvWriteOptions } from "../../../core/interface/kv.ts";
import type { Put } from "../../../core/interface/operation.ts";
import { isLinearizable } from "../../../core/interface/remote.ts";
import { andThen, type Keyspace, type MaybePromise } from "../../../core/routing/keyspace.ts";
import { json, errorResponse, HttpError, type HttpResponse } from "../exchange/http-response.ts";
import type { Bodies } from "../exchange/body.ts";
import type { Handler } from "../exchange/call.ts";
import { badJson, ignore, operationsIn, pairsIn } from "./pairs.ts";
import { streamPages, submitWrite, type Chunk } from "../exchange/keys.ts";
import type { Pipelined } from "../../../net/listener/pipelining.ts";
import { checkKey, millisecondsOf, valueField } from "../exchange/value.ts";

/** Merges pairs received by POST /replicate. */
export type MergePairs = (pairs: readonly Pair[]) => Promise<void>;

export interface StoreRoutes {
  readonly readKey: Handler;
  readonly write: Handler;
  readonly removeKey: Handler;
  readonly readAll: Handler;
  readonly hash: Handler;
  readonly replicate: Handler;
  readonly ping: Handler;
}

/** Pairs per write. One write blocks the thread for about 10 ms. */
const BATCH_PAIRS_MAX = 1_000;

/** Rows per read from the store. They fit in memory even with values of the maximum size. */
const PAGE_ROWS = 100;

/** The query parameters that each request uses. */
const PAIR_QUERY: ReadonlySet<string> = new Set(["w", "ttl", "token"]);
const LIST_QUERY: ReadonlySet<string> = new Set(["w", "ttl"]);
const DELETE_QUERY: ReadonlySet<string> = new Set(["key", "w", "token"]);

const NOTHING: ReadonlySet<string> = new Set();

const NOT_FOUND = errorResponse(404, "Key not found");

/** Values of at least this size go into the response as bytes, without conversion to a string. */
const TEXT_MAX = 16 * 1024;

const VALUE_BEGIN = Buffer.from('{"value":');
const VALUE_END = Buffer.from("}");

export function createStoreRoutes(
  keyspace: Keyspace,
  hash: () => string | Promise<string>,
  takePairs: MergePairs,
  bodies: Bodies,
): StoreRoutes {
  const respondWithKey = (key: string): MaybePromise<HttpResponse> => andThen(keyspace.get(key), valueResponse);

  const remove = async (key: string, query: ReadonlyMap<string, string>, outgoing: Pipelined): Promise<HttpResponse> => {
    const operation = { kind: "delete", key, token: query.get("token") } as const;
    const { changed, copies, tokens } = await submitWrite(keyspace, outgoing, [operation], writeOptions(query));
    if (changed[0] !== true) return NOT_FOUND;
    const more = ignoredField(NOTHING, query, DELETE_QUERY);
    return json(`{"key":${JSON.stringify(key)},"deleted":true,"copies":${copies},"token":"${tokens[0]}"${more}}`);
  };

  return {
    // GET /ping
    ping: () => json('{"message":"pong"}'),

    // POST /store
    async write({ incoming, outgoing, query }) {
      const options = writeOptions(query);
      const ttl = query.get("ttl");
      const ttlMs = ttl === undefined ? undefined : millisecondsOf(ttl);
      const { operations, isList, ignored } = operationsIn(await bodies.text(incoming), bodies.valueBytesMax, ttlMs);
      if (isList) {
        const copies = await writePairs(keyspace, operations, options, outgoing);
        return json(`{"stored":${operations.length},"copies":${copies}${ignoredField(ignored, query, LIST_QUERY)}}`);
      }
      const [operation] = operations as [Put];
      const { copies, tokens } = await submitWrite(keyspace, outgoing, [withToken(operation, query.get("token"))], options);
      const more = ignoredField(ignored, query, PAIR_QUERY);
      return json(`{"key":${JSON.stringify(operation.key)},"stored":true,"copies":${copies},"token":"${tokens[0]}"${more}}`);
    },

    // GET /store/key
    readKey({ incoming, query }) {
      const inQuery = query.get("key");
      if (inQuery === undefined) return keyInBody(bodies, incoming).then(respondWithKey);
      checkKey(inQuery, 414);
      return respondWithKey(inQuery);
    },

    // DELETE /store/key
    async removeKey({ incoming, outgoing, query }) {
      const inQuery = query.get("key");
      if (inQuery !== undefined) checkKey(inQuery, 414);
      return remove(inQuery ?? (await keyInBody(bodies, incoming)), query, outgoing);
    },

    // GET /store
    readAll: () => streamPages("application/json", pagesOfPairs(keyspace)),

    // GET /store/hash
    hash: async () => json(`{"hash":"${await hash()}"}`),

    // POST /replicate
    async replicate({ incoming }) {
      const { pairs } = pairsIn(await bodies.text(incoming), bodies.valueBytesMax);
      // A peer sends its old copies again and again, which would undo agreed writes.
      const ignored = new Set<string>();
      const isTaken = ({ key }: Pair): boolean => !isLinearizable(keyspace.sources.of(key));
      for (const pair of pairs) if (!isTaken(pair)) ignore(ignored, pair.key);
      await takePairs(pairs.filter(isTaken));
      const more = ignored.size === 0 ? "" : `,"ignored":${JSON.stringify([...ignored])}`;
      return json(`{"message":"Key-value pair replicated successfully"${more}}`);
    },
  };
}

/** `{"value":…}`. */
function valueResponse(value: KvValue | undefined): HttpResponse {
  if (value === undefined) return NOT_FOUND;
  if (value.contentType === "" && value.value.length >= TEXT_MAX) return json(Buffer.concat([VALUE_BEGIN, value.value, VALUE_END]));
  return json(`{${valueField(value)}}`);
}

/** Lists each property, because objects built with a spread are slower to read and this runs for every write. */
function withToken({ key, value, contentType = "", validated = false, ttlMs }: Put, token: string | undefined): Put {
  return { kind: "put", key, value, contentType, validated, ttlMs, token };
}

/** Returns how many nodes hold all of them. */
async function writePairs(keyspace: Keyspace, all: readonly Put[], options: KvWriteOptions, outgoing: Pipelined): Promise<number> {
  let copies = Infinity;
  for (let from = 0; from < all.length; from += BATCH_PAIRS_MAX) {
    const some = all.slice(from, from + BATCH_PAIRS_MAX);
    const isLast = from + BATCH_PAIRS_MAX >= all.length;
    const receipt = await withPosition(submitWrite(keyspace, isLast ? outgoing : {}, some, { ...options, isLoose: true }), some, from);
    copies = Math.min(copies, receipt.copies);
  }
  return copies === Infinity ? 1 : copies;
}

/** A list is not atomic, so an error must tell the client which pair failed and how many were stored. */
async function withPosition(written: Promise<KvReceipt>, some: readonly Put[], before: number): Promise<KvReceipt> {
  try {
    return await written;
  } catch (error) {
    if (!(error instanceof ConcordError) || (before === 0 && error.operation === undefined)) throw error;
    const { code, message, operation: at } = error;
    const detail = at === undefined ? message : inPair(message, before + at, some[at]?.key);
    throw new ConcordError(code, before === 0 ? detail : `${detail} (the first ${before} pairs are stored)`, { cause: error });
  }
}

/** `,"ignored":[…]` with the ignored properties and parameters, or "". */
function ignoredField(properties: ReadonlySet<string>, query: ReadonlyMap<string, string>, known: ReadonlySet<string>): string {
  if (properties.size === 0 && query.size === 0) return "";
  const ignored = new Set(properties);
  for (const name of query.keys()) if (!known.has(name)) ignore(ignored, name);
  return ignored.size === 0 ? "" : `,"ignored":${JSON.stringify([...ignored])}`;
}

async function keyInBody(bodies: Bodies, incoming: IncomingMessage): Promise<string> {
  const text = await bodies.text(incoming);
  if (text === "") throw new HttpError(400, '"key" is missing: send {"key":"hello"} as the body, or ?key=hello');
  const parsed = parsePair(text, { valueNeeded: false });
  if (!parsed.ok) throw badJson(parsed);
  checkKey(parsed.key);
  return parsed.key;
}

function writeOptions(query: ReadonlyMap<string, string>): KvWriteOptions {
  const w = query.get("w");
  if (w === undefined) return {};
  if (!/^[1-9][0-9]{0,3}$/.test(w))
    throw new HttpError(400, `"w" is ${JSON.stringify(w)}; it must be the number of nodes that have to store the write: 1 or more`);
  return { copies: Number(w) };
}

/** The whole store as one array. */
function pagesOfPairs(keyspace: Keyspace): () => MaybePromise<Chunk> {
  const nextPage = keyspace.pager({ limit: PAGE_ROWS });
  let separator = "[";
  return () =>
    andThen(nextPage(), ({ entries, cursor }) => {
      let text = "";
      for (const { key, value } of entries) {
        text += `${separator}{"key":${JSON.stringify(key)},${valueField(value)}${ttlField(value)}}`;
        separator = ",\n";
      }
      if (cursor === undefined) text += separator === "[" ? "[]\n" : "]\n";
      return { text, isLast: cursor === undefined };
    });
}

/** The remaining TTL, in the format that POST /store accepts. */
function ttlField({ expiresInMs }: KvValue): string {
  return expiresInMs === undefined ? "" : `,"ttl":${Math.max(1, expiresInMs) / 1000}`;
}
