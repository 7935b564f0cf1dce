/**
 * POST /v1/read: reads many keys in one request. It is a POST because a thousand keys do not fit into a URL.
 *
 * A response has a size limit, like a page of a listing, and then gives the position from which to continue.
 */
import * as v from "valibot";
import type { KvValue } from "../../../../core/interface/kv.ts";
import { validateJson } from "../../../../core/json/json.ts";
import { HttpError, httpErrorOf } from "../../../../net/http/errors.ts";
import { ELEMENT, jsonOfParts, partsOfKey, type Part } from "../../io/parts.ts";
import { checkKey } from "../../io/value.ts";
import { entry, entryParts, entryText, PAGE_BYTES } from "../list.ts";
import { createOperation, parse, type Operation, type OperationDeps } from "../operation.ts";
import { aboutConflict, contestedMembers, sibling, siblingsText } from "../read.ts";
import * as schemas from "../schemas.ts";
import { db, storedKey } from "../types/databases.ts";

/** A full request blocks the thread for about 10 ms. */
const KEYS_MAX = 1_000;

/** Fits the longest keys with every byte escaped. */
const BODY_BYTES_MAX = 8 * 1024 * 1024;

const body = v.strictObject({
  keys: v.pipe(v.array(v.string()), v.minLength(1, "one key or more"), v.maxLength(KEYS_MAX, `${KEYS_MAX} keys at most`)),
  tokens: v.optional(
    v.pipe(
      v.array(v.nullable(schemas.token)),
      v.maxLength(KEYS_MAX, "one for each key"),
      v.description(
        "For each key, the Concord-Token of an earlier response, or null. The node catches up with the tokens first, or responds with 503.",
      ),
    ),
    [],
  ),
  siblings: v.optional(v.pipe(v.boolean(), v.description("Also returns all siblings of each key.")), false),
});

const entryRead = v.object({
  ...entry.entries,
  ...contestedMembers,
  values: v.optional(
    v.pipe(v.array(sibling), v.description("With siblings: all values, if there are several. The first is the visible one.")),
  ),
});

const responseSchema = v.object({
  entries: v.pipe(v.array(entryRead), v.description("In the order of the requested keys. Missing keys are left out.")),
  next: v.optional(
    v.pipe(v.number(), v.description("The response is full: request the keys from this position on again. Absent when all were read.")),
  ),
});

export function createReadMany({ keyspace, commands, bodies }: OperationDeps): Operation {
  return createOperation({
    summary: "Reads many keys at once",
    description: `Reads up to ${KEYS_MAX} keys at one moment on each node that stores them. A read-only token is enough.`,
    query: { db, r: v.optional(schemas.r, "1"), types: schemas.types },
    headers: {},
    body: { "application/json": body },
    responses: { 200: { description: "The keys that exist.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 413, 503],
    example: `curl localhost:8001/v1/read -d '{"keys":["hello","visits"]}'`,
    async handle(c, { query }) {
      const { keys, tokens, siblings } = parseRequest(Buffer.from(await bodies.bytes(c, BODY_BYTES_MAX)).toString("utf8"));
      // Wait for other nodes first, so that all values are read at the same moment.
      const options = { copies: query.r, tokens: tokens.map((token) => token ?? undefined), withSiblings: siblings, bytesMax: PAGE_BYTES };
      const stored = keys.map((key) => storedKey(query.db, key));
      const kv = await keyspace.reader(stored, options);
      const parts: Part[] = [];
      let bytes = 0;
      let at = 0;
      for (; at < keys.length && bytes < PAGE_BYTES && kv.isLeftOut?.(stored[at]!) !== true; at++) {
        const value = valueAt(at);
        if (value === undefined) continue;
        bytes += value.approximateBytes ?? value.value.length;
        const [key, name] = [keys[at]!, stored[at]!];
        const typeOf = query.types ? (one: KvValue) => commands.values.typeOf(name, one) : undefined;
        const listed = (one: KvValue) => ({ key, type: typeOf?.(one), value: one });
        if (!siblings || value.siblings === 1) {
          parts.push(...partsOfKey(commands, name, value, (one) => [ELEMENT, ...entryParts(listed(one), true)]));
          continue;
        }
        const values = kv.siblings(name);
        bytes += values.reduce((sum, each) => sum + each.value.length, 0);
        parts.push(
          ELEMENT,
          `${entryText(listed(value), true, aboutConflict(value)).slice(0, -1)},"values":[${siblingsText(values, typeOf)}]}`,
        );
      }
      const next = at < keys.length ? `,"next":${at}` : "";
      return jsonOfParts(c, ['{"entries":[', ...parts, `]${next}}`]);

      function valueAt(position: number): ReturnType<typeof kv.get> {
        try {
          return kv.get(stored[position]!);
        } catch (error) {
          throw httpErrorOf(error, { field: `keys[${position}]` }) ?? error;
        }
      }
    },
  });
}

/** Throws HttpError. */
function parseRequest(text: string): v.InferOutput<typeof body> {
  const checked = validateJson(text);
  const hint = 'Such as {"keys":["a","b"]}.';
  if (!checked.ok) throw new HttpError(400, `the body is not JSON: ${checked.problem}`, { field: "body", hint });
  const request = parse(body, JSON.parse(checked.text), (path) => ({
    field: path === "" ? "body" : path.replace(/\.(\d+)/, "[$1]"),
    hint,
  }));
  for (const [i, key] of request.keys.entries()) {
    try {
      checkKey(key);
    } catch (error) {
      throw new HttpError(400, (error as Error).message, { field: `keys[${i}]` });
    }
  }
  return request;
}
