/**
 * GET /v1/export: one line of JSON per key, in byte order. POST /v1/import reads the same format (import-line.ts).
 *
 * A line preserves the exact bytes. JSON is embedded as it is, unless it has whitespace between tokens: a JSON reader would drop that, so
 * it is sent as base64. The response is streamed in pages, so memory use does not depend on the store's size.
 */
import * as v from "valibot";
import { isObjectType, textOfBytes } from "../../../../core/collections/member-json.ts";
import { GROUP_MARK } from "../../../../core/data/reserved-keys.ts";
import type { MemberRange } from "../../../../core/interface/collections.ts";
import type { KvListing, KvValue } from "../../../../core/interface/kv.ts";
import { andThen, type MaybePromise } from "../../../../core/routing/keyspace.ts";
import type { KeyReader } from "../../../../core/routing/routed-reads.ts";
import { validateJson } from "../../../../core/json/json.ts";
import { textOfType } from "../../../../core/json/text.ts";
import {
  fitsReply,
  isLargeCollection,
  isReadInChunks,
  memberLine,
  partsOfKey,
  STREAMED_PAGE,
  streamPages,
  type Page,
  type Part,
  type Store,
} from "../../io/parts.ts";
import { exactField, expiresIn } from "../../io/value.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";

export const LINES_TYPE = "application/x-ndjson";

/** Policies whose values are merged from several writes. */
const MERGES = ["counter", "fields", "union"] as const;

export type Merge = (typeof MERGES)[number];

export function isMerge(name: unknown): name is Merge {
  return MERGES.includes(name as Merge);
}

const members = {
  value: v.optional(v.pipe(v.unknown(), v.description("JSON as it was stored, text as a string, anything else as base64."))),
  contentType: v.optional(v.pipe(v.string(), v.description("The media type; absent for JSON."))),
  encoding: v.optional(v.pipe(v.literal("base64"), v.description("Absent for JSON and for text."))),
  ttl: v.optional(v.pipe(v.number(), v.description("Seconds until the value expires."))),
  merge: v.optional(v.pipe(v.picklist(MERGES), v.description("The merge policy under which the value is merged with other writes."))),
  collection: v.optional(
    v.pipe(v.picklist(["zset", "list", "stream"]), v.description("The value is a sorted set (an object of scores), a list or a stream.")),
  ),
  fieldTtls: v.optional(
    v.pipe(v.record(v.string(), v.number()), v.description("With merge=fields: seconds until each property expires, by name.")),
  ),
};

export const exportedLine = v.pipe(
  v.object({
    key: v.string(),
    ...members,
    siblings: v.optional(v.pipe(v.array(v.object(members)), v.description("The other values of a key that holds several."))),
    continues: v.optional(
      v.pipe(
        v.number(),
        v.description("In an import, or with inParts: adds the members to a collection, of which earlier lines held this many."),
      ),
    ),
    more: v.optional(v.pipe(v.literal(true), v.description("With inParts: the next line continues this collection."))),
    hidden: v.optional(
      v.pipe(
        v.number(),
        v.description("How many of the key's conflicting values are left out: those of fields, members, counters and other types."),
      ),
    ),
    changed: v.optional(
      v.pipe(
        v.literal(true),
        v.description("The collection is too large to read at once, and has changed meanwhile. It may lack members."),
      ),
    ),
    waiting: v.optional(
      v.pipe(v.literal(true), v.description("Replaces the value if this node's disk has lost it and no peer has repaired it yet.")),
    ),
  }),
  v.description("A line for each key."),
);

const after = v.pipe(
  v.string(),
  v.regex(/^[\w-]{1,1368}$/, "the bytes of a key in base64url"),
  v.description("Resumes an interrupted export after this key, given as base64url."),
  v.transform((text) => Buffer.from(text, "base64url").toString("utf8")),
);

export function createExport({ commands }: OperationDeps): Operation {
  return createOperation({
    summary: "Exports keys",
    description:
      "One line of JSON per key, in byte order, with the exact bytes, media type, remaining TTL, siblings and merge policy. POST /v1/import " +
      "reads the same format. Writes during the export may or may not be included; agreed keys are all read at one revision.",
    query: {
      prefix: v.optional(schemas.prefix, ""),
      after: v.optional(after),
      inParts: v.optional(schemas.flag("Splits a large collection into several lines, a stream's consumer groups first."), "false"),
    },
    headers: {},
    responses: { 200: { description: "A stream of lines.", content: { [LINES_TYPE]: exportedLine } } },
    errorStatuses: [400, 503],
    example: "curl 'localhost:8001/v1/export?prefix=user/'",
    handle(c, { query }) {
      c.env.outgoing.mayPause = true;
      return streamPages(c, { "content-type": LINES_TYPE }, pagesOfLines(commands, query.prefix, query.after, query.inParts));
    },
  });
}

function pagesOfLines(store: Store, prefix: string, from: string | undefined, inParts: boolean): () => MaybePromise<Page> {
  const { keyspace } = store;
  const nextPage = keyspace.pager({ prefix, ...(from !== undefined && { after: from }), ...STREAMED_PAGE, atOneRevision: true });
  // Listed values of this node are only valid until the next await.
  return () =>
    andThen(nextPage(), (page) => {
      const conflicting = page.entries.filter(({ value }) => hasSiblingLines(value)).map(({ key }) => key);
      const reading = keyspace.reader(conflicting, { withSiblings: true });
      return andThen(reading, (reader) => ({ parts: linesOf(store, page, reader, inParts), isLast: page.cursor === undefined }));
    });
}

function linesOf(store: Store, page: KvListing, reader: KeyReader, inParts: boolean): Part[] {
  const lines = page.entries.map(({ key, value }) => ({
    key,
    line: partsOfKey(store, key, value, (one) => lineOf(store, one === value ? reader : store.keyspace.kv, key, one, inParts)),
  }));
  for (const key of page.waiting ?? []) lines.push({ key, line: [`{"key":${JSON.stringify(key)},"waiting":true}\n`] });
  // A client resumes after the last key that it received, so lost keys must be in order too.
  if (page.waiting !== undefined) lines.sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)));
  return lines.flatMap(({ line }) => line);
}

function hasSiblingLines({ siblings, rule, collection }: KvValue): boolean {
  return siblings > 1 && collection === undefined && !isMerge(rule);
}

function lineOf(store: Store, reader: Pick<KeyReader, "siblings">, key: string, value: KvValue, inParts: boolean): Part[] {
  const siblings = hasSiblingLines(value) ? reader.siblings(key) : [];
  // A line has no place for a hidden collection, or for other alternatives of a value that merges.
  const values = siblings.filter(({ collection }) => collection === undefined);
  const hidden = hasSiblingLines(value) ? siblings.length - values.length : value.siblings - 1;
  const name = `{"key":${JSON.stringify(key)},${hidden > 0 ? `"hidden":${hidden},` : ""}`;
  if (isLargeCollection(value)) {
    const start = inParts ? [partLinesOf(name, value)] : [`${name}"value":`, value.collection!, metadataOf(value)];
    return [...start, isReadInChunks(store, key, value) && !fitsReply(value) ? checkedEnd(store, key, value.tag) : "}\n"];
  }
  if (!hasSiblingLines(value)) return [`${name}${membersOf(value)}}\n`];
  const [shown = value] = values;
  const others = values.slice(1).map((one) => `{${membersOf(one, SIBLING_DEPTH_MAX)}}`);
  if (others.length === 0) return [`${name}${membersOf(shown)}}\n`];
  return [`${name}${membersOf(shown)},"siblings":[${others.join(",")}]}\n`];
}

/** Runs after the last member was read. Breaking the stream instead would make a large, busy key impossible to export. */
function* checkedEnd({ keyspace }: Store, key: string, tag: string): Generator<string> {
  yield keyspace.kv.get(key)?.tag === tag ? "}\n" : ',"changed":true}\n';
}

/** A line ends with the member that takes it past this size. */
const PART_CHARS = 128 * 1024;

/** `name`: the start of each line. The caller ends the last one. */
function partLinesOf(name: string, value: KvValue): Generator<string> {
  // The members are read later, but the other properties of a listed value are only valid now.
  const { rule, expiresInMs, partsExpireInMs, collection } = value;
  const { type } = collection!;
  const [opening, closing] = isObjectType(type) ? "{}" : "[]";
  let texts: string[] = [];
  let ttls = new Map<string, number>();
  let chars = 0;
  let earlier = 0;
  const line = (): string => {
    const metadata = metadataOf({ rule, collection, partsExpireInMs: ttls, expiresInMs: earlier === 0 ? expiresInMs : undefined });
    return `${name}"value":${opening}${texts.join(",")}${closing}${metadata}${earlier === 0 ? "" : `,"continues":${earlier}`}`;
  };
  return (function* () {
    for (const range of type === "stream" ? GROUPS_FIRST : [{ by: "name" } as const]) {
      for (const member of collection!.members(range)) {
        if (chars >= PART_CHARS) {
          yield `${line()},"more":true}\n`;
          earlier += texts.length;
          texts = [];
          ttls = new Map<string, number>();
          chars = 0;
        }
        texts.push(memberLine(type, member));
        chars += texts.at(-1)!.length;
        const ttlMs = partsExpireInMs?.size ? partsExpireInMs.get(textOfBytes(member.name)) : undefined;
        if (ttlMs !== undefined) ttls.set(textOfBytes(member.name), ttlMs);
      }
    }
    yield line();
  })();
}

/** Redis can only be told of a trimmed pending record while the stream is empty (cmd/commands/files/redis-streams.ts). */
const GROUPS_FIRST: readonly MemberRange[] = [
  { by: "name", min: { at: Buffer.from(GROUP_MARK) } },
  { by: "name", max: { at: Buffer.from(GROUP_MARK), isExclusive: true } },
];

/** Readers accept 64 levels of nesting, and the sibling list uses two of them. */
const SIBLING_DEPTH_MAX = 62;

function membersOf(value: KvValue, depthMax?: number): string {
  return valueMember(value, depthMax) + metadataOf(value);
}

/** Empty, or members that start with a comma. */
export function metadataOf(value: Pick<KvValue, "rule" | "collection" | "expiresInMs" | "partsExpireInMs">): string {
  const { rule } = value;
  const ttl = expiresIn(value);
  const fields = rule === "fields" ? value.partsExpireInMs : undefined;
  const collection = isMerge(rule) ? undefined : value.collection?.type;
  if (ttl === undefined && !isMerge(rule) && collection === undefined) return "";
  const fieldTtls =
    fields === undefined || fields.size === 0 ? undefined : Object.fromEntries([...fields].map(([name, ms]) => [name, secondsOf(ms)]));
  const metadata = JSON.stringify({
    ttl: ttl === undefined ? undefined : secondsOf(ttl * 1_000),
    merge: isMerge(rule) ? rule : undefined,
    collection,
    fieldTtls,
  });
  return metadata === "{}" ? "" : `,${metadata.slice(1, -1)}`;
}

/** At least a millisecond, because a TTL of 0 is not valid in an import. */
function secondsOf(ms: number): number {
  return Math.max(1, Math.ceil(ms)) / 1_000;
}

/** Text is sent as base64 if escaping would make it longer than that. */
const ESCAPED_SHARE_MAX = 4 / 3;

function valueMember(value: Pick<KvValue, "contentType" | "value">, depthMax: number | undefined): string {
  const { contentType, value: bytes } = value;
  if (contentType === "") {
    const json = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8");
    if (depthMax === undefined ? isWithoutSpace(json) : survivesParsing(json, depthMax)) return `"value":${json}`;
    return `"value":"${Buffer.from(bytes).toString("base64")}","contentType":"application/json","encoding":"base64"`;
  }
  const text = textOfType(contentType, bytes);
  const quoted = text === undefined ? undefined : JSON.stringify(text);
  if (quoted === undefined || quoted.length > bytes.length * ESCAPED_SHARE_MAX + 16) return exactField(value);
  return `"value":${quoted},"contentType":${JSON.stringify(contentType)}`;
}

/** Whitespace inside strings does not count. */
function isWithoutSpace(json: string): boolean {
  if (!/\s/.test(json) || (json.startsWith('"') && json.endsWith('"'))) return true;
  return survivesParsing(json);
}

/** Whether the JSON reader returns this text unchanged. */
function survivesParsing(json: string, depthMax?: number): boolean {
  const checked = validateJson(json, depthMax === undefined ? {} : { depthMax });
  return checked.ok && checked.text === json;
}
