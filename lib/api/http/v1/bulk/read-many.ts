/**
 * POST /v1/read: many keys with one request. It changes nothing, and is a POST because a thousand keys do not fit into a URL.
 *
 * An answer ends after so many bytes, as a page of a listing does, and says which keys are still to be asked for.
 */
import * as v from "valibot";
import { validateJson } from "../../../../core/json/json.ts";
import { json } from "../../exchange/answer.ts";
import { checkKey } from "../../exchange/value.ts";
import { entry, entryText, PAGE_BYTES } from "../list.ts";
import { ApiError, problemOf } from "../../exchange/problem.ts";
import { createOperation, parse, type Operation, type OperationDeps } from "../operation.ts";
import { sibling, siblingsText } from "../read.ts";
import * as schemas from "../schemas.ts";

/** Some ten milliseconds of the node's one thread. */
const KEYS_MAX = 1_000;

/** Of the longest keys, each byte of them escaped. */
const BODY_BYTES_MAX = 8 * 1024 * 1024;

const body = v.strictObject({
  keys: v.pipe(v.array(v.string()), v.minLength(1, "one key or more"), v.maxLength(KEYS_MAX, `${KEYS_MAX} keys at most`)),
  tokens: v.optional(
    v.pipe(
      v.array(v.nullable(schemas.token)),
      v.maxLength(KEYS_MAX, "one for each key"),
      v.description(
        "For each key what the caller has seen of it, or null: the Concord-Token of an earlier answer. The node catches up first, or answers 503.",
      ),
    ),
    [],
  ),
  siblings: v.optional(v.pipe(v.boolean(), v.description("Also all values of the keys that hold several.")), false),
});

const entryRead = v.object({
  ...entry.entries,
  values: v.optional(
    v.pipe(v.array(sibling), v.description("With siblings, when there are several: the one first that is shown otherwise.")),
  ),
});

const answer = v.object({
  entries: v.pipe(v.array(entryRead), v.description("In the order of the keys that were asked for, without those that are not there.")),
  next: v.optional(
    v.pipe(v.number(), v.description("The answer was full: ask again for the keys from this position on. Absent when all were looked up.")),
  ),
});

export function createReadMany({ kv, bodies }: OperationDeps): Operation {
  return createOperation({
    summary: "Reads many keys at once",
    description: `Up to ${KEYS_MAX} keys, each as it is at the same moment on this node. It changes nothing, and a token that may only read is enough.`,
    query: { r: v.optional(schemas.r, "1") },
    headers: {},
    body: { "application/json": body },
    answers: { 200: { description: "What is there.", content: { "application/json": answer } } },
    problems: [400, 413, 503],
    example: `curl localhost:8001/v1/read -d '{"keys":["hello","visits"]}'`,
    async handle({ query, incoming }) {
      const { keys, tokens, siblings } = wantedIn(Buffer.from(await bodies.bytes(incoming, BODY_BYTES_MAX)).toString("utf8"));
      // Nothing comes between the values: all that waits for other nodes is done before the first is read.
      const refreshed = keys.map((key, i) => ({ key, copies: query.r, token: tokens[i] ?? undefined }));
      await Promise.all(
        refreshed.filter(({ copies, token }) => copies > 1 || token !== undefined).map(({ key, ...seen }) => kv.refresh(key, seen)),
      );
      const entries: string[] = [];
      let bytes = 0;
      let at = 0;
      for (; at < keys.length && bytes < PAGE_BYTES; at++) {
        const value = valueAt(at);
        if (value === undefined) continue;
        bytes += value.value.length;
        const text = entryText(keys[at]!, value, true);
        if (!siblings || value.siblings === 1) {
          entries.push(text);
          continue;
        }
        const values = kv.siblings(keys[at]!);
        bytes += values.reduce((sum, each) => sum + each.value.length, 0);
        entries.push(`${text.slice(0, -1)},"values":[${siblingsText(values)}]}`);
      }
      const next = at < keys.length ? `,"next":${at}` : "";
      return json(`{"entries":[${entries.join(",\n")}]${next}}`);

      function valueAt(position: number): ReturnType<typeof kv.get> {
        try {
          return kv.get(keys[position]!);
        } catch (error) {
          const problem = problemOf(error);
          throw problem === undefined
            ? error
            : new ApiError(problem.kind, problem.message, { ...problem.details, field: `keys[${position}]` });
        }
      }
    },
  });
}

/** Throws ApiError. */
function wantedIn(text: string): v.InferOutput<typeof body> {
  const checked = validateJson(text);
  const hint = 'Such as {"keys":["a","b"]}.';
  if (!checked.ok) throw new ApiError("invalid", `the body is not JSON: ${checked.problem}`, { field: "body", hint });
  const wanted = parse(body, JSON.parse(checked.text), (path) => ({
    field: path === "" ? "body" : path.replace(/\.(\d+)/, "[$1]"),
    hint,
  }));
  for (const [i, key] of wanted.keys.entries()) {
    try {
      checkKey(key);
    } catch (error) {
      throw new ApiError("invalid", (error as Error).message, { field: `keys[${i}]` });
    }
  }
  return wanted;
}
