/**
 * The /key routes, for programs written for a consensus-based store: POST creates a key that must not exist, GET reads it, DELETE removes
 * it. Errors are `{"message":…}` instead of `{"error":…}`.
 *
 * The node that receives a POST checks that the key is new in the same step that writes it. Two nodes may both accept the same key at once,
 * unless the key is agreed.
 */
import { ConcordError } from "../../../core/errors.ts";
import { andThen } from "../../../core/routing/keyspace.ts";
import { membersOf } from "../../../core/json/json-parts.ts";
import { validateJson } from "../../../core/json/json.ts";
import { keyOf, namedHandlers } from "../io/context.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { json } from "../io/response.ts";
import { respondWithKey, valueParts, type Store } from "../io/parts.ts";
import { submitWrite } from "../io/submit-write.ts";
import type { Bodies } from "../io/body.ts";
import { checkKey } from "../io/value.ts";
import { readValue, tokenIn, ttlMsIn, writeOptions } from "./parameters.ts";

export function createKeyRoutes(store: Store, bodies: Bodies) {
  const { keyspace } = store;
  return namedHandlers({
    async create(c) {
      const pair = pairIn(await bodies.text(c));
      if (pair === undefined) throw new HttpError(400, 'the body must be an object with exactly one key, such as {"key1":"value1"}');
      const [key, valueText] = pair;
      checkKey(key);
      try {
        const operation = {
          kind: "put",
          key,
          value: Buffer.from(valueText, "utf8"),
          ttlMs: ttlMsIn(c),
          condition: { kind: "absent" },
        } as const;
        await submitWrite(keyspace, c.env, [operation], writeOptions(c));
      } catch (error) {
        if (error instanceof ConcordError && error.code === "condition-failed") throw new HttpError(409, `key ${key} already exists`);
        throw error;
      }
      return json(c, `{${JSON.stringify(key)}:${valueText}}`);
    },

    read(c) {
      const key = keyOf(c);
      checkKey(key, 414);
      return andThen(readValue(keyspace, c, key), (found) =>
        respondWithKey(c, store, key, found, (value) => {
          if (value === undefined) throw missing(key);
          return { parts: ["{", ...valueParts(value, key), "}"] };
        }),
      );
    },

    async remove(c) {
      const key = keyOf(c);
      checkKey(key, 414);
      const { changed } = await submitWrite(keyspace, c.env, [{ kind: "delete", key, token: tokenIn(c) }], writeOptions(c));
      if (changed[0] !== true) throw missing(key);
      return json(c, { message: "key deleted successfully" });
    },
  });
}

function missing(key: string): HttpError {
  return new HttpError(404, `key '${key}' not found`);
}

/** Undefined unless the object has exactly one member. Throws `invalid` if the text is not JSON. */
function pairIn(text: string): readonly [key: string, valueText: string] | undefined {
  const checked = validateJson(text);
  if (!checked.ok) throw new ConcordError("invalid", `the body is not JSON: ${checked.problem} (at character ${checked.at + 1})`);
  const pairs = [...(membersOf(checked.text) ?? [])];
  return pairs.length === 1 ? pairs[0] : undefined;
}
