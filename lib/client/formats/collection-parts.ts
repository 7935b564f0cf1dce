/** Splits a large collection into lines of POST /v1/import, each of which continues the one before. */
import { toImportLine, type ImportRecord } from "./records.ts";
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { parsePair } from "../../core/json/json.ts";

/** A node writes a part in one step, during which it serves nobody else. */
const PART_CHARS = 2 * 1024 * 1024;
const PART_MEMBERS = 10_000;

interface MemberText {
  /** `"name":value` in an object, or an element of an array. */
  readonly text: string;
  /** `"name":seconds` for a field that expires. */
  readonly ttl: string | undefined;
}

interface CollectionText {
  /** Such as `"merge":"union"`. */
  readonly type: string;
  readonly brackets: "{}" | "[]";
  /** Seconds as JSON, or `null`. */
  readonly ttl: string;
  readonly members: readonly MemberText[];
}

export interface Parts {
  readonly lines: readonly string[];
  /** Compares the collection with a line of an export. `first-parts` is what an interrupted import leaves. */
  compare(exported: string): "equal" | "first-parts" | "other";
}

/** Undefined if the record is no collection, or fits into one part. */
export function partsOf(record: ImportRecord): Parts | undefined {
  const mayBeLarge = record.fields.length > 2 * PART_MEMBERS && /"(?:zset|list|stream|fields|union)"/.test(record.fields);
  const collection = mayBeLarge ? collectionIn(toImportLine(record)) : undefined;
  const starts = collection === undefined ? [] : partStarts(collection);
  if (collection === undefined || starts.length < 2) return undefined;
  return {
    lines: starts.map((start, at) => toImportLine({ ...record, fields: partFields(collection, start, starts[at + 1]) })),
    compare(exported) {
      const held = collectionIn(exported);
      if (held === undefined || !startsWith(collection, held)) return "other";
      if (held.members.length === collection.members.length) return "equal";
      return starts.includes(held.members.length) ? "first-parts" : "other";
    },
  };
}

function collectionIn(line: string): CollectionText | undefined {
  const fields = new Map<string, string>();
  const pair = parsePair(line, { onMember: (_, name, json) => fields.set(name, json) });
  const typeField = ["collection", "merge"].find((name) => /^"(zset|list|stream|fields|union)"$/.test(fields.get(name) ?? ""));
  if (!pair.ok || typeField === undefined || fields.has("siblings") || fields.has("continues")) return undefined;
  const about = { type: `"${typeField}":${fields.get(typeField)}`, ttl: fields.get("ttl") ?? fields.get("expiresIn") ?? "null" };
  const elements = elementsOf(pair.valueText);
  if (elements !== undefined) return { ...about, brackets: "[]", members: elements.map((text) => ({ text, ttl: undefined })) };
  const ttls = membersOf(fields.get("fieldTtls") ?? "");
  const members = Array.from(membersOf(pair.valueText) ?? [], ([name, json]) => {
    const quoted = JSON.stringify(name);
    const seconds = ttls?.get(name);
    return { text: `${quoted}:${json}`, ttl: seconds && `${quoted}:${seconds}` };
  });
  return { ...about, brackets: "{}", members };
}

/** The index of each part's first member. */
function partStarts({ type, members }: CollectionText): number[] {
  const starts: number[] = [];
  let chars = Infinity;
  for (const [at, { text, ttl = "" }] of members.entries()) {
    chars += text.length + ttl.length;
    if (chars <= PART_CHARS && at - starts.at(-1)! < PART_MEMBERS) continue;
    // Equal records of a stream are told apart by their order within one line.
    if (type.endsWith('"stream"') && text === members[at - 1]?.text) continue;
    starts.push(at);
    chars = text.length + ttl.length;
  }
  return starts;
}

function partFields({ type, brackets, ttl, members }: CollectionText, start: number, end: number | undefined): string {
  const part = members.slice(start, end);
  const value = `"value":${brackets[0]}${part.map(({ text }) => text).join(",")}${brackets[1]}`;
  const fields = [value, type, start === 0 ? `"ttl":${ttl}` : `"continues":${start}`];
  const ttls = part.flatMap((member) => member.ttl ?? []);
  if (ttls.length > 0) fields.push(`"fieldTtls":{${ttls.join(",")}}`);
  return `${fields.join(",")}}`;
}

/** Whether `held` has exactly the first members of `wanted`. Like a node, it compares whether there is a TTL, but not its length. */
function startsWith(wanted: CollectionText, held: CollectionText): boolean {
  if (held.type !== wanted.type || (held.ttl === "null") !== (wanted.ttl === "null")) return false;
  const isList = wanted.type.endsWith('"list"');
  const identify = ({ text, ttl }: MemberText, at: number): string => `${isList ? at : ttl !== undefined} ${text}`;
  const first = new Set(wanted.members.slice(0, held.members.length).map(identify));
  return held.members.every((member, at) => first.has(identify(member, at)));
}
