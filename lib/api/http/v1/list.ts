/**
 * GET /v1/kv: keys in the order of their bytes, page by page.
 *
 * A page ends after so many keys or so many bytes, whichever comes first, so that no answer is large whatever the values are. The cursor
 * is opaque and holds what was asked for as well: with another prefix it would silently begin somewhere else.
 */
import { createHash } from "node:crypto";
import * as v from "valibot";
import type { KvRangeOptions, KvValue } from "../../../core/interface/kv.ts";
import { json } from "../exchange/answer.ts";
import { etagOf } from "./conditions.ts";
import { ApiError } from "../exchange/problem.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { expiresIn, valueField } from "../exchange/value.ts";

/** Of keys and values in one page, less its last entry: some ten milliseconds of work, and half a second on a slow line. */
export const PAGE_BYTES = 1024 * 1024;

export const cursor = v.pipe(
  v.string(),
  v.regex(/^[\w-]{1,2048}$/, "a cursor as an earlier page gave it"),
  v.description("The cursor of the page before."),
);

const keyText = (description: string) => v.pipe(v.string(), v.minLength(1, "one character or more"), v.description(description));

const reversed = v.pipe(
  v.picklist(["", "true", "1", "false", "0"], "true or false"),
  v.description("The last key first."),
  v.transform((text) => text === "" || text === "true" || text === "1"),
);

export const entry = v.object({
  key: v.string(),
  bytes: v.pipe(v.number(), v.description("The value's size.")),
  siblings: v.optional(v.pipe(v.number(), v.description("How many values the key holds, when there are several."))),
  expiresIn: v.optional(v.pipe(v.number(), v.description("Seconds until the value is gone."))),
  ...schemas.valueMembers,
  etag: v.optional(v.string()),
  token: v.optional(v.string()),
});

const page = v.object({
  entries: v.array(entry),
  folders: v.optional(
    v.pipe(
      v.array(v.string()),
      v.description("With separator: what keys begin with that have it after the prefix, each once, up to and with it."),
    ),
  ),
  cursor: v.optional(v.pipe(v.string(), v.description("Asks for the next page; absent on the last one."))),
  waiting: v.optional(
    v.pipe(v.array(v.string()), v.description("Keys left out because this node's disk has lost what they held; they are not deleted.")),
  ),
});

export function createList({ kv }: OperationDeps): Operation {
  return createOperation({
    summary: "Lists keys",
    description:
      "In the order of their bytes. A page may have fewer keys than asked for, or none, and still not be the last: follow the cursor. With separator=/ " +
      "keys are shown as files and folders are, one level of them.",
    query: {
      prefix: v.optional(schemas.prefix, ""),
      separator: v.optional(keyText("Keys that have it after the prefix are not listed one by one, but as folders.")),
      separators: v.optional(keyText("The same, with each character of it as a separator: the first in the key ends the folder.")),
      start: v.optional(keyText("Keys from this one on, whether it is there or not.")),
      end: v.optional(keyText("Keys before this one.")),
      reverse: v.optional(reversed, "false"),
      limit: v.optional(schemas.limit, String(schemas.LIMIT_DEFAULT)),
      cursor: v.optional(cursor),
      values: v.optional(schemas.values, "false"),
    },
    headers: {},
    answers: { 200: { description: "A page.", content: { "application/json": page } } },
    problems: [400],
    example: "curl 'localhost:8001/v1/kv?prefix=user/&values=true'",
    handle({ query: { limit, cursor: given, values, separators, separator = charactersOf(separators), ...rest } }) {
      const range = { ...rest, separator };
      const scope = scopeOf(range);
      const after = given === undefined ? {} : { after: decodeCursor(given, scope) };
      const listing = kv.list({ ...range, limit, bytesMax: PAGE_BYTES, ...after });
      const entries = listing.entries.map(({ key, value }) => entryText(key, value, values));
      const next = listing.cursor === undefined ? "" : `,"cursor":"${encodeCursor(listing.cursor, scope)}"`;
      const folders = listing.folders === undefined ? "" : `,"folders":${JSON.stringify(listing.folders)}`;
      const waiting = listing.waiting === undefined ? "" : `,"waiting":${JSON.stringify(listing.waiting)}`;
      return json(`{"entries":[${entries.join(",\n")}]${folders}${next}${waiting}}`);
    },
  });
}

function charactersOf(text: string | undefined): readonly string[] | undefined {
  return text === undefined ? undefined : [...text];
}

/** What a cursor belongs to: the prefix, and the rest where there is some. */
function scopeOf({ prefix = "", separator, start, end, reverse }: Omit<KvRangeOptions, "limit">): string {
  const isPlain = separator === undefined && start === undefined && end === undefined && reverse !== true;
  return isPlain ? prefix : JSON.stringify([prefix, separator ?? null, start ?? null, end ?? null, reverse]);
}

export function entryText(key: string, value: KvValue, withValue: boolean): string {
  const siblings = value.siblings > 1 ? value.siblings : undefined;
  const about = { key, bytes: value.value.length, siblings, expiresIn: expiresIn(value) };
  if (!withValue) return JSON.stringify({ ...about, contentType: value.contentType === "" ? undefined : value.contentType });
  const names = JSON.stringify({ etag: etagOf(value.tag), token: value.token });
  return `${JSON.stringify(about).slice(0, -1)},${valueField(value)},${names.slice(1)}`;
}

/** What tells cursors of different prefixes apart: four bytes, against mistakes and not against anybody. */
function markOf(prefix: string): Buffer {
  return createHash("sha256").update(`cursor ${prefix}`).digest().subarray(0, 4);
}

export function encodeCursor(key: string, prefix: string): string {
  return Buffer.concat([markOf(prefix), Buffer.from(key, "utf8")]).toString("base64url");
}

/** Throws ApiError. */
export function decodeCursor(text: string, prefix: string): string {
  const bytes = Buffer.from(text, "base64url");
  const key = bytes.toString("utf8", 4);
  if (key !== "" && encodeCursor(key, prefix) === text) return key;
  throw new ApiError("invalid", "the cursor is not one of a page of this list", {
    field: "cursor",
    hint: "Send the cursor of the page before, and the same prefix and range; without a cursor the list begins anew.",
  });
}
