/**
 * The handlers of the base protocol: /store, /store/key and /store/hash for clients, and /ping and /replicate for nodes that speak only this
 * protocol. ../routes.ts maps the paths to them.
 *
 * Large arrays are written a thousand pairs at a time, so that other requests can run in between.
 */
import { ConcordError } from "../../../core/errors.ts";
import { inPair, parsePair } from "../../../core/json/json.ts";
import { membersOf } from "../../../core/json/json-parts.ts";
import type { KvWriteOptions } from "../../../core/interface/kv.ts";
import type { KeyOperation, Put } from "../../../core/interface/operation.ts";
import { isInEtcd } from "../../../core/interface/remote.ts";
import { BulkWrite, withStored } from "../../../core/routing/bulk-write.ts";
import { andThen, type Keyspace, type MaybePromise } from "../../../core/routing/keyspace.ts";
import { namedHandlers, type HttpContext } from "../io/context.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { json, JSON_HEADERS } from "../io/response.ts";
import {
  ELEMENT,
  partsOfKey,
  respondWithKey,
  STREAMED_PAGE,
  streamPages,
  valueParts,
  type Page,
  type Part,
  type Store,
} from "../io/parts.ts";
import { submitWrite } from "../io/submit-write.ts";
import type { Bodies } from "../io/body.ts";
import { metadataOf } from "../v1/bulk/export.ts";
import { badJson, isPlain, operationsIn } from "./pairs.ts";
import { readValue, tokenIn, ttlMsIn, writeOptions } from "./parameters.ts";
import { isWrite, unknownName } from "../io/unused.ts";
import { checkKey } from "../io/value.ts";

/** Merges pairs received by POST /replicate. */
export type MergePairs = (pairs: readonly Put[]) => Promise<void>;

/** Pairs per write. One write blocks the thread for about 10 ms. */
const BATCH_PAIRS_MAX = 1_000;

const COUNTS_TWICE = "a copy of a counter or a collection would count twice after the next repair, so nothing was stored; use POST /store";

const NOT_FOUND = { error: "Key not found" };

export function createStoreRoutes(store: Store, hash: () => string | Promise<string>, takePairs: MergePairs, bodies: Bodies) {
  const { keyspace } = store;
  return namedHandlers({
    // GET /ping
    ping: (c) => json(c, { message: "pong" }),

    // POST /store
    async write(c) {
      const options = writeOptions(c);
      const token = tokenIn(c);
      const { operations, isList } = operationsIn(await bodies.text(c), bodies.valueBytesMax, { ttlMs: ttlMsIn(c) });
      if (token !== undefined && (isList || operations[0]!.kind !== "put"))
        throw new HttpError(400, "a token applies to one pair that is no collection; remove it, or use /v1/batch");
      if (isList) {
        const copies = await writePairs(keyspace, operations, options, c);
        return json(c, { stored: operations.length, copies });
      }
      const [operation] = operations as [Put];
      // A property after a spread would give each operation its own hidden class in V8, which costs a twentieth of the request.
      const { copies, tokens } = await submitWrite(keyspace, c.env, [{ token, ...operation }], options);
      return json(c, { key: operation.key, stored: true, copies, token: tokens[0] });
    },

    // GET /store/key
    async readKey(c) {
      const key = await keyIn(c, bodies);
      return andThen(readValue(keyspace, c, key), (found) =>
        respondWithKey(c, store, key, found, (value) =>
          value === undefined ? json(c, NOT_FOUND, 404) : { parts: ["{", ...valueParts(value), "}"] },
        ),
      );
    },

    // DELETE /store/key
    async removeKey(c) {
      const key = await keyIn(c, bodies);
      const operation = { kind: "delete", key, token: tokenIn(c) } as const;
      const { changed, copies, tokens } = await submitWrite(keyspace, c.env, [operation], writeOptions(c));
      if (changed[0] !== true) return json(c, NOT_FOUND, 404);
      return json(c, { key, deleted: true, copies, token: tokens[0] });
    },

    // GET /store
    readAll: (c) => streamPages(c, JSON_HEADERS, pagesOfPairs(store)),

    // GET /store/hash
    hash: async (c) => json(c, { hash: await hash() }),

    // POST /replicate
    async replicate(c) {
      const { operations } = operationsIn(await bodies.text(c), bodies.valueBytesMax, { isFromPeer: true });
      const typed = operations.findIndex((one) => !isPlain(one));
      if (typed >= 0) throw new HttpError(422, inPair(COUNTS_TWICE, typed, operations[typed]!.key));
      // A peer sends its old copies again and again, which would undo agreed writes.
      const taken = operations.filter(isPlain).filter(({ key }) => !isInEtcd(keyspace.sources.of(key)));
      await takePairs(taken);
      return json(c, {
        message: "Key-value pair replicated successfully",
        skipped: taken.length === operations.length ? undefined : operations.length - taken.length,
      });
    },
  });
}

/** Returns how many nodes hold all of them. A list is not atomic, so an error says which pair failed and how many were stored. */
async function writePairs(keyspace: Keyspace, all: readonly KeyOperation[], options: KvWriteOptions, c: HttpContext): Promise<number> {
  const bulk = new BulkWrite();
  for (let from = 0; from < all.length; from += BATCH_PAIRS_MAX) {
    const some = all.slice(from, from + BATCH_PAIRS_MAX);
    const write = (copies: number) =>
      from + some.length === all.length
        ? submitWrite(keyspace, c.env, some, { copies, isLoose: true })
        : keyspace.write(some, { copies, isLoose: true, client: c.env.client });
    await bulk.add(some.length, options.copies, write).catch((error: unknown) => {
      // A ring may store any part of a batch.
      const which = [from, from + some.length].includes(bulk.stored) ? "the first " : "";
      throw withStored(withPosition(error, some, from), bulk.stored, `${which}${bulk.stored} pairs are stored`);
    });
  }
  if (bulk.shortfall === undefined) return bulk.copies;
  throw all.length === 1 ? bulk.shortfall : withStored(bulk.shortfall, all.length, `all ${all.length} pairs are stored`);
}

function withPosition(error: unknown, some: readonly KeyOperation[], before: number): unknown {
  if (!(error instanceof ConcordError) || error.operation === undefined) return error;
  return new ConcordError(error.code, inPair(error.message, before + error.operation, some[error.operation]?.key), { cause: error });
}

/** The key in the query, or else in the body. Clients that have one type for all bodies also send a `value`. */
async function keyIn(c: HttpContext, bodies: Bodies): Promise<string> {
  const inQuery = c.get("query").get("key");
  if (inQuery !== undefined) checkKey(inQuery, 414);
  const text = inQuery === undefined || isWrite(c) ? await bodies.text(c) : "";
  if (text === "" && inQuery !== undefined) return inQuery;
  if (text === "") throw new HttpError(400, '"key" is missing: send {"key":"hello"} as the body, or ?key=hello');
  const parsed = parsePair(text, { valueNeeded: false });
  if (!parsed.ok) throw badJson(parsed);
  checkKey(parsed.key);
  if ((inQuery ?? parsed.key) !== parsed.key) throw new HttpError(400, "the query and the body name different keys; send only one");
  for (const name of membersOf(text)?.keys() ?? [])
    if (isWrite(c) ? name !== "key" && name !== "value" : name === "db") throw unknownName("field", name, ["key"]);
  return parsed.key;
}

/** The whole store as one array. */
function pagesOfPairs(store: Store): () => MaybePromise<Page> {
  const nextPage = store.keyspace.pager({ ...STREAMED_PAGE, atOneRevision: true });
  let opening = "[";
  return () =>
    andThen(nextPage(), ({ entries, cursor }) => {
      const parts: Part[] = [opening];
      opening = "";
      for (const { key, value } of entries)
        parts.push(
          ...partsOfKey(store, key, value, (one) => [ELEMENT, `{"key":${JSON.stringify(key)},`, ...valueParts(one), `${metadataOf(one)}}`]),
        );
      if (cursor === undefined) parts.push("]\n");
      return { parts, isLast: cursor === undefined };
    });
}
