/** Schemas that several routes share, for queries, headers, bodies and responses. */
import * as v from "valibot";
import { parseGlob, type Glob } from "../../commands/glob.ts";
import { CommandError } from "../../commands/reply.ts";
import { KEY_TYPES } from "../../commands/values.ts";
import { HttpError } from "../../../net/http/errors.ts";

const SECONDS = /^\d{1,10}(?:\.\d{1,9})?$/;
const COUNT = /^[1-9]\d{0,3}$/;

const millisecondsOf = (seconds: string): number => Number(seconds) * 1000;

/** A star, or a list of entity tags, in which elements may be empty (RFC 9110, 5.6.1). */
const TAGS = /^(?:\s*\*\s*|[\s,]*(?:W\/)?"[\x21\x23-\x7e\x80-\xff]*"(?:\s*,[\s,]*(?:W\/)?"[\x21\x23-\x7e\x80-\xff]*")*[\s,]*)$/;

export const ttl = v.pipe(
  v.string(),
  v.regex(SECONDS, "a number of seconds for at most a hundred years, such as 30 or 0.5"),
  v.check((text) => Number(text) > 0, "more than 0 seconds"),
  v.description("Seconds until the value expires, in cluster time. Fractions are allowed."),
  v.transform(millisecondsOf),
);

const ttlOr = <const Word extends string>(word: Word, description: string) =>
  v.pipe(
    v.string(),
    v.regex(
      new RegExp(`^(?:${word}|${SECONDS.source.slice(1, -1)})$`),
      `a number of seconds for at most a hundred years, such as 30 or 0.5, or "${word}"`,
    ),
    v.check((text) => text === word || Number(text) > 0, "more than 0 seconds"),
    v.description(description),
    v.transform((text) => (text === word ? word : millisecondsOf(text))),
  );

export const putTtl = ttlOr("keep", "Seconds until the value expires, or keep for the deadline that the key has.");
export const touchTtl = ttlOr("none", "Seconds from now until the value expires, or none for no expiry.");

const count = (description: string) =>
  v.pipe(v.string(), v.regex(COUNT, "a number of nodes: 1 or more"), v.description(description), v.transform(Number));

export const w = count("How many nodes must store the write before the response is sent.");
export const r = count("How many nodes are read, including this one. Their values are merged, and stale copies are repaired.");

export const flag = (description: string) =>
  v.pipe(
    v.picklist(["", "true", "1", "false", "0"], "true or false"),
    v.description(description),
    v.transform((text) => text === "" || text === "true" || text === "1"),
  );

export const siblings = flag("Responds with 300 and all values if the key holds several.");
export const values = flag("Whether values are listed too.");

export const prefix = v.pipe(v.string(), v.description("Only keys with this prefix. Default: all keys."));

export const partial = flag("While etcd has no majority, leaves the agreed keys out instead of responding with 503.");
export const unavailable = v.optional(v.pipe(v.string(), v.description("With partial: why the agreed keys are left out.")));

export const typeOption = (description: string) =>
  v.pipe(v.picklist(KEY_TYPES, `one of ${KEY_TYPES.join(", ")}`), v.description(description));

export const keyType = typeOption("The type. A string is any single value: JSON, text or bytes.");

/** Off by default, because a released request keeps its response. */
export const types = v.optional(flag("Adds the field type to each key or value."), "false");
export const requestedType = v.optional(typeOption("With types: the type. A string is any single value: JSON, text or bytes."));

export const pattern = (description: string) =>
  v.pipe(
    v.string(),
    v.description(`${description} A Redis pattern: * is any text, ? one character, [a-c] one of these, and \\ escapes.`),
    v.transform((text): Glob & { readonly pattern: string } => {
      const glob = blamingPattern(() => parseGlob(text));
      return { pattern: text, prefix: glob.prefix, matches: (key) => blamingPattern(() => glob.matches(key)) };
    }),
  );

function blamingPattern<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw error instanceof CommandError ? new HttpError(400, error.message.replace(/^ERR /, ""), { field: "match" }) : error;
  }
}

export const lastEventId = v.optional(v.pipe(v.string(), v.description("The id of the last event that the client has read.")));

const LIMIT_MAX = 1_000;
/** About a screenful. Programs that want more can pass a limit. */
export const LIMIT_DEFAULT = 100;
export const limit = v.pipe(
  v.string(),
  v.regex(/^[1-9]\d{0,4}$/, `a number from 1 to ${LIMIT_MAX}`),
  v.check((text) => Number(text) <= LIMIT_MAX, `${LIMIT_MAX} at most`),
  v.description(`How many entries a page has at most: 1 to ${LIMIT_MAX}. It may have fewer.`),
  v.transform(Number),
);

export const token = v.pipe(
  v.string(),
  v.regex(/^[\w.-]{1,4096}$/, "a token issued by a node"),
  v.description("The Concord-Token of an earlier response for the same key. It records which values the client has seen."),
);

export const by = v.pipe(v.number(), v.safeInteger("a whole number"), v.description("How much is added; may be negative."));

const tags = (description: string) =>
  v.pipe(
    v.string(),
    v.regex(TAGS, 'entity tags in double quotes with commas between them, or *: such as "jF8d2LxXoqE"'),
    v.description(description),
  );

export const ifMatch = tags("412 unless the key's ETag is one of these. With *: 412 unless the key exists.");
export const ifNoneMatch = tags("412 if the key's ETag is one of these. With *: 412 if the key exists.");
export const ifMatchRead = tags("412 unless the key's ETag is one of these.");
export const ifNoneMatchRead = tags("304 if the key's ETag is one of these.");

export const responseHeaders = {
  etag: v.pipe(v.string(), v.description("Identifies the key's state and changes with each write. Equal on all nodes that are in sync.")),
  token: v.pipe(v.string(), v.description("Names the values that the response shows. Send it with a write that replaces them.")),
  siblings: v.pipe(
    v.string(),
    v.description("How many different values the key holds, when there are several; its merge policy decides what is shown."),
  ),
  expiresIn: v.pipe(v.string(), v.description("Seconds until the value expires; absent if it has no TTL.")),
} as const;

export const receipt = v.object({
  key: v.string(),
  copies: v.pipe(v.number(), v.description("Nodes that are known to have stored the write.")),
  token: v.pipe(v.string(), v.description("Covers this write.")),
  etag: v.optional(v.pipe(v.string(), v.description("The key's ETag until the next write; absent for a deletion."))),
});

/** A value inside a JSON response. */
export const valueMembers = {
  value: v.optional(v.pipe(v.unknown(), v.description("JSON as it was stored, text as a string, anything else as base64."))),
  contentType: v.optional(v.pipe(v.string(), v.description("The media type; absent for JSON."))),
  encoding: v.optional(v.pipe(v.literal("base64"), v.description("Absent for JSON and for text."))),
} as const;

/** What the responding node knows about a peer that is up. */
export const peerFacts = {
  cause: v.optional(v.pipe(v.string(), v.description("A code for why it is down, such as connection-refused or unreachable."))),
  clockMs: v.optional(v.pipe(v.number(), v.description("What its clock showed when it refused a certificate for its dates."))),
  isFull: v.optional(v.pipe(v.literal(true), v.description("Its disk has no room for new values."))),
  clockAheadMs: v.optional(
    v.pipe(v.number(), v.description("How far its machine's clock is ahead of the cluster time, if it is over 30 s off.")),
  ),
  timeAheadMs: v.optional(v.pipe(v.number(), v.description("How far its cluster time is ahead of the responding node's, if they differ."))),
  refusedBytes: v.optional(v.pipe(v.number(), v.description("A proxy has refused its request of this size to the responding node."))),
};
