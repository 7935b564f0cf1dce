/**
 * GET /v1/kv: lists keys in byte order, page by page.
 *
 * A page is limited in keys and in bytes, so no response is large. The cursor is opaque and tied to its query, because with another prefix
 * it would silently start in the wrong place.
 */
import { createHash } from "node:crypto";
import * as v from "valibot";
import { databasePrefix } from "../../../core/data/reserved-keys.ts";
import type { KvRangeOptions, KvValue } from "../../../core/interface/kv.ts";
import { andThen } from "../../../core/routing/keyspace.ts";
import type { KeyType } from "../../commands/values.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { ELEMENT, isLargeCollection, jsonOfParts, partsOfKey, type Part } from "../io/parts.ts";
import { etagOf } from "./conditions.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";
import { expiresIn, valueField } from "../io/value.ts";

/** Keys and values per page, not counting the last entry: about 10 ms of work, and half a second on a slow link. */
export const PAGE_BYTES = 1024 * 1024;

/** With a filter, a page examines this many keys to find its entries. */
const EXAMINED_KEYS = 1_000;

export const cursor = v.pipe(
  v.string(),
  v.regex(/^[\w-]{1,2048}$/, "a cursor from an earlier page"),
  v.description("The cursor of the previous page."),
);

const keyText = (description: string) => v.pipe(v.string(), v.minLength(1, "one character or more"), v.description(description));

export const entry = v.object({
  key: v.string(),
  type: schemas.requestedType,
  bytes: v.pipe(v.number(), v.description("The value's size; an estimate for a collection of over 256 KiB.")),
  siblings: v.optional(v.pipe(v.number(), v.description("How many values the key holds, when there are several."))),
  expiresIn: v.optional(v.pipe(v.number(), v.description("Seconds until the value expires."))),
  ...schemas.valueMembers,
  etag: v.optional(v.string()),
  token: v.optional(v.string()),
});

const page = v.object({
  entries: v.array(entry),
  folders: v.optional(
    v.pipe(
      v.array(v.string()),
      v.description("With separator: the distinct key prefixes up to and including the first separator after the requested prefix."),
    ),
  ),
  cursor: v.optional(v.pipe(v.string(), v.description("Requests the next page; absent on the last one."))),
  waiting: v.optional(
    v.pipe(v.array(v.string()), v.description("Keys left out because this node's disk has lost their values. They are not deleted.")),
  ),
  unavailable: schemas.unavailable,
});

export function createList({ keyspace, commands }: OperationDeps): Operation {
  return createOperation({
    summary: "Lists keys",
    description:
      "Keys are in byte order. A short or empty page is not necessarily the last: follow the cursor. With separator=/ " +
      "the keys are listed like one level of files and folders.",
    query: {
      db,
      prefix: v.optional(schemas.prefix, ""),
      match: v.optional(schemas.pattern("Only keys that match. Folders are not filtered.")),
      type: v.optional(schemas.typeOption("Only keys of this type.")),
      separator: v.optional(keyText("Keys that contain it after the prefix are grouped into folders.")),
      separators: v.optional(keyText("Like separator, but each character is a separator. The first one in the key ends the folder.")),
      start: v.optional(keyText("The first key of the range, inclusive. It need not exist.")),
      end: v.optional(keyText("The end of the range, exclusive.")),
      reverse: v.optional(schemas.flag("Lists in descending order."), "false"),
      limit: v.optional(schemas.limit, String(schemas.LIMIT_DEFAULT)),
      cursor: v.optional(cursor),
      values: v.optional(schemas.values, "false"),
      types: schemas.types,
      partial: v.optional(schemas.partial, "false"),
    },
    headers: {},
    responses: { 200: { description: "A page.", content: { "application/json": page } } },
    errorStatuses: [400, 503],
    example: "curl 'localhost:8001/v1/kv?prefix=user/&values=true'",
    handle(c, { query }) {
      const { match, type, limit, values } = query;
      const range = rangeOf(query);
      const scope = scopeOf(range);
      const after = query.cursor === undefined ? {} : { after: decodeCursor(query.cursor, scope) };
      const isSearch = (match !== undefined || type !== undefined) && range.separator === undefined;
      const size = { limit: isSearch ? EXAMINED_KEYS : limit, bytesMax: PAGE_BYTES, omitsLargeCollections: !values };
      const base = databasePrefix(query.db);
      const shown = (stored: string): string => stored.slice(base.length);
      let unavailable: string | undefined;
      const noteUnavailable = (why: string): void => {
        unavailable = why;
      };
      const onUnavailable = query.partial ? noteUnavailable : undefined;
      return andThen(keyspace.list({ ...range, ...size, ...after }, onUnavailable), (listing) => {
        const found = listing.entries
          .map(({ key, value }): Listed => ({ key: shown(key), type: commands.values.typeOf(key, value), value }))
          .filter((one) => (type === undefined || one.type === type) && match?.matches(one.key) !== false);
        const entries = found.slice(0, limit).flatMap(({ key, value: listed }) => {
          const partsOf = (value: KvValue): Part[] => [
            ELEMENT,
            ...entryParts({ key, type: query.types ? commands.values.typeOf(base + key, value) : undefined, value }, values),
          ];
          return values ? partsOfKey(commands, base + key, listed, partsOf) : partsOf(listed);
        });
        const next = found.length > limit ? base + found[limit - 1]!.key : listing.cursor;
        const folders = listing.folders?.map(shown);
        const waiting = listing.waiting?.map(shown);
        const rest = JSON.stringify({ folders, cursor: next && encodeCursor(next, scope), waiting, unavailable });
        return jsonOfParts(c, ['{"entries":[', ...entries, rest === "{}" ? "]}" : `],${rest.slice(1)}`]);
      });
    },
  });
}

interface RangeQuery extends Pick<KvRangeOptions, "start" | "end" | "reverse"> {
  readonly db: number;
  readonly prefix: string;
  readonly match: { readonly prefix: string } | undefined;
  readonly separator: string | undefined;
  readonly separators: string | undefined;
}

/** In stored keys. The literal start of a pattern narrows the range, unless the prefix also says where folders begin. */
function rangeOf({ db: database, prefix, match, separators, start, end, reverse, ...query }: RangeQuery): Omit<KvRangeOptions, "limit"> {
  const separator = query.separator ?? charactersOf(separators);
  const narrowed = separator === undefined && match?.prefix.startsWith(prefix) === true ? match.prefix : prefix;
  const bounds = { start: start && storedKey(database, start), end: end && storedKey(database, end) };
  return { prefix: databasePrefix(database) + narrowed, separator, ...bounds, reverse };
}

function charactersOf(text: string | undefined): readonly string[] | undefined {
  return text === undefined ? undefined : [...text];
}

/** The query that a cursor is tied to: the prefix, and any other range options. */
function scopeOf({ prefix = "", separator, start, end, reverse }: Omit<KvRangeOptions, "limit">): string {
  const isPrefixOnly = separator === undefined && start === undefined && end === undefined && reverse !== true;
  return isPrefixOnly ? prefix : JSON.stringify([prefix, separator ?? null, start ?? null, end ?? null, reverse]);
}

export interface Listed {
  /** As the client spells it. */
  readonly key: string;
  readonly type: KeyType | undefined;
  readonly value: KvValue;
}

export function entryParts(listed: Listed, withValue: boolean): Part[] {
  const { key, type, value } = listed;
  if (!isLargeCollection(value)) return [entryText(listed, withValue)];
  const siblings = value.siblings > 1 ? value.siblings : undefined;
  const about = JSON.stringify({ key, type, bytes: value.approximateBytes, siblings, expiresIn: expiresIn(value) });
  const names = JSON.stringify({ etag: etagOf(value.tag), token: value.token });
  return withValue ? [`${about.slice(0, -1)},"value":`, value.collection!, `,${names.slice(1)}`] : [about];
}

export function entryText({ key, type, value }: Listed, withValue: boolean, more?: object): string {
  const siblings = value.siblings > 1 ? value.siblings : undefined;
  const about = { key, type, bytes: value.value.length, siblings, expiresIn: expiresIn(value) };
  if (!withValue) return JSON.stringify({ ...about, contentType: value.contentType === "" ? undefined : value.contentType });
  const names = JSON.stringify({ etag: etagOf(value.tag), token: value.token, ...more });
  return `${JSON.stringify(about).slice(0, -1)},${valueField(value)},${names.slice(1)}`;
}

/** A four-byte checksum of the query. It catches mistakes, and is not a security measure. */
function checksumOf(prefix: string): Buffer {
  return createHash("sha256").update(`cursor ${prefix}`).digest().subarray(0, 4);
}

export function encodeCursor(key: string, prefix: string): string {
  return Buffer.concat([checksumOf(prefix), Buffer.from(key, "utf8")]).toString("base64url");
}

/** Throws HttpError. */
export function decodeCursor(text: string, prefix: string): string {
  const bytes = Buffer.from(text, "base64url");
  const key = bytes.toString("utf8", 4);
  if (key !== "" && encodeCursor(key, prefix) === text) return key;
  throw new HttpError(400, "the cursor does not belong to this listing", {
    field: "cursor",
    hint: "Send the cursor of the previous page with the same prefix and range, or omit it to start again.",
  });
}
