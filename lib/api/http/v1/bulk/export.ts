/**
 * GET /v1/export: keys with all that they hold, a line of JSON for each, in the order of their bytes. POST /v1/import takes the lines back (import-line.ts).
 *
 * A line gives the bytes as they were written. JSON stands in it as it is, unless it has white space between its parts: that would not outlive the way through
 * a reader of JSON, and so it is base64. The answer is a stream of pages, so that it takes the same memory however much there is.
 */
import * as v from "valibot";
import type { Kv, KvValue } from "../../../../core/interface/kv.ts";
import { validateJson } from "../../../../core/json/json.ts";
import { textOfType } from "../../../../core/json/text.ts";
import { answer } from "../../exchange/answer.ts";
import { exactField, expiresIn } from "../../exchange/value.ts";
import { createOperation, type Operation, type OperationDeps } from "../operation.ts";
import * as schemas from "../schemas.ts";

/** Of one look at the store: a few milliseconds of this thread. */
const PAGE_KEYS = 500;
const PAGE_BYTES = 256 * 1024;

export const LINES_TYPE = "application/x-ndjson";

/** Values of these are made of several writes, and are merged again with what others write. */
const MERGES = ["counter", "fields", "union"] as const;

export type Merge = (typeof MERGES)[number];

export function isMerge(name: unknown): name is Merge {
  return MERGES.includes(name as Merge);
}

const members = {
  value: v.optional(v.pipe(v.unknown(), v.description("JSON as it was stored, text as text; anything else as base64."))),
  contentType: v.optional(v.pipe(v.string(), v.description("The media type; absent for JSON."))),
  encoding: v.optional(v.pipe(v.literal("base64"), v.description("Absent for JSON and for text."))),
  ttl: v.optional(v.pipe(v.number(), v.description("Seconds until the value is gone."))),
  merge: v.optional(v.pipe(v.picklist(MERGES), v.description("The value merges by itself, as under this policy."))),
  fieldTtls: v.optional(
    v.pipe(v.record(v.string(), v.number()), v.description("With merge fields: seconds until properties are gone, by their names.")),
  ),
};

export const exportedLine = v.pipe(
  v.object({
    key: v.string(),
    ...members,
    siblings: v.optional(v.pipe(v.array(v.object(members)), v.description("The other values of a key that holds several."))),
    waiting: v.optional(
      v.pipe(v.literal(true), v.description("In place of a value: this node's disk has lost it, and waits for a peer to send it.")),
    ),
  }),
  v.description("A line for each key."),
);

const after = v.pipe(
  v.string(),
  v.regex(/^[\w-]{1,1368}$/, "the bytes of a key in base64url"),
  v.description("The last key that came before the answer broke off, its bytes in base64url: the lines behind it."),
  v.transform((text) => Buffer.from(text, "base64url").toString("utf8")),
);

export function createExport({ kv }: OperationDeps): Operation {
  return createOperation({
    summary: "All that keys hold",
    description:
      "A line of JSON for each key, in the order of their bytes: exact bytes, media type, what is left of the expiry, all siblings, and which values merge by themselves. POST /v1/import " +
      "takes the lines back. What is written meanwhile may be in it or not.",
    query: {
      prefix: v.optional(schemas.prefix, ""),
      after: v.optional(after),
    },
    headers: {},
    answers: { 200: { description: "The lines, as they are read.", content: { [LINES_TYPE]: exportedLine } } },
    problems: [400],
    example: "curl 'localhost:8001/v1/export?prefix=user/'",
    handle: ({ query }) => answer(streamLines(kv, query.prefix, query.after), { "content-type": LINES_TYPE }),
  });
}

function streamLines(kv: Kv, prefix: string, from: string | undefined): ReadableStream<Uint8Array> {
  let cursor = from;
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    let text = "";
    do {
      const behind = cursor === undefined ? {} : { after: cursor };
      const page = kv.list({ prefix, ...behind, limit: PAGE_KEYS, bytesMax: PAGE_BYTES });
      const lines = page.entries.map(({ key, value }) => ({ key, line: lineOf(kv, key, value) }));
      for (const key of page.waiting ?? []) lines.push({ key, line: `{"key":${JSON.stringify(key)},"waiting":true}\n` });
      // A client resumes after the last key that it received, so lost keys must be in order too.
      if (page.waiting !== undefined) lines.sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)));
      text = lines.map(({ line }) => line).join("");
      cursor = page.cursor;
    } while (cursor !== undefined && text === "");
    if (text !== "") controller.enqueue(Buffer.from(text, "utf8"));
    if (cursor === undefined) controller.close();
  };
  return new ReadableStream<Uint8Array>({ pull }, { highWaterMark: 1 });
}

function lineOf(kv: Kv, key: string, value: KvValue): string {
  const name = `{"key":${JSON.stringify(key)},`;
  if (value.siblings === 1 || isMerge(value.rule)) return `${name}${membersOf(value)}}\n`;
  const values = kv.siblings(key);
  // Under some policies another one than the latest is shown.
  const shown = values.find((one) => one.contentType === value.contentType && Buffer.compare(one.value, value.value) === 0) ?? value;
  const others = values.filter((one) => one !== shown).map((one) => `{${membersOf(one, SIBLING_DEPTH_MAX)}}`);
  return `${name}${membersOf(shown)},"siblings":[${others.join(",")}]}\n`;
}

/** A value may have 64 levels, and the list around it has two of those that a reader takes. */
const SIBLING_DEPTH_MAX = 62;

function membersOf(value: KvValue, depthMax?: number): string {
  const { rule } = value;
  const ttl = expiresIn(value);
  const fields = rule === "fields" ? value.partsExpireInMs : undefined;
  if (ttl === undefined && !isMerge(rule)) return valueMember(value, depthMax);
  const fieldTtls =
    fields === undefined || fields.size === 0 ? undefined : Object.fromEntries([...fields].map(([name, ms]) => [name, secondsOf(ms)]));
  const about = JSON.stringify({
    ttl: ttl === undefined ? undefined : secondsOf(ttl * 1_000),
    merge: isMerge(rule) ? rule : undefined,
    fieldTtls,
  });
  return about === "{}" ? valueMember(value, depthMax) : `${valueMember(value, depthMax)},${about.slice(1, -1)}`;
}

/** Never nothing: what ends in this moment is not to stay for good. */
function secondsOf(ms: number): number {
  return Math.max(1, Math.ceil(ms)) / 1_000;
}

/** What escapes make longer than base64 would be is base64. */
const ESCAPED_SHARE_MAX = 4 / 3;

function valueMember(value: Pick<KvValue, "contentType" | "value">, depthMax: number | undefined): string {
  const { contentType, value: bytes } = value;
  if (contentType === "") {
    const json = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8");
    if (depthMax === undefined ? isWithoutSpace(json) : isWhole(json, depthMax)) return `"value":${json}`;
    return `"value":"${Buffer.from(bytes).toString("base64")}","contentType":"application/json","encoding":"base64"`;
  }
  const text = textOfType(contentType, bytes);
  const quoted = text === undefined ? undefined : JSON.stringify(text);
  if (quoted === undefined || quoted.length > bytes.length * ESCAPED_SHARE_MAX + 16) return exactField(value);
  return `"value":${quoted},"contentType":${JSON.stringify(contentType)}`;
}

/** Between its parts: that in strings belongs to them. */
function isWithoutSpace(json: string): boolean {
  if (!/\s/.test(json) || (json.startsWith('"') && json.endsWith('"'))) return true;
  return isWhole(json);
}

/** It comes out of a reader as it went in. */
function isWhole(json: string, depthMax?: number): boolean {
  const checked = validateJson(json, depthMax === undefined ? {} : { depthMax });
  return checked.ok && checked.text === json;
}
