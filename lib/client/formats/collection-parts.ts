/**
 * Splits a large collection into lines of POST /v1/import, each of which continues the one before. With two members in a part:
 *
 *   {"key":"k","value":["a","b"],"collection":"list","ttl":60}
 *   {"key":"k","value":["c"],"collection":"list","continues":2}
 *
 * The members stay JSON text, so that their numbers stay exact (pair-json.ts).
 */
import { toImportLine, type ImportRecord } from "./records.ts";
import { elementsOf, membersOf } from "../../core/json/json-parts.ts";
import { recordFieldsOf, splitPair, type PairJson } from "./pair-json.ts";
import { jsonObject } from "./values.ts";

/** A node writes a part in one step, during which it serves nobody else. */
const PART_CHARS = 2 * 1024 * 1024;
const PART_MEMBERS = 10_000;

interface Member {
  /** Undefined for an element of an array. */
  readonly name: string | undefined;
  readonly json: string;
  /** Seconds, for a field of a hash that expires. */
  readonly ttlJson: string | undefined;
}

interface Collection {
  /** A hash or a set has its type in `merge`, and the others in `collection`. */
  readonly typeProperty: string;
  readonly type: string;
  readonly isArray: boolean;
  /** Seconds, or `null`. */
  readonly ttlJson: string;
  readonly members: readonly Member[];
}

export interface Parts {
  readonly lines: readonly string[];
  /** Compares the collection with a line of an export. `first-parts` is what an interrupted import leaves. */
  compare(exported: string): "equal" | "first-parts" | "other";
}

/** Undefined if the record is no collection, or fits into one part. */
export function partsOf(record: ImportRecord): Parts | undefined {
  // Most records are not parsed. A member takes at least two characters, with its comma.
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

/** Undefined if the line is no collection, has siblings, or is a part already. */
function collectionIn(line: string): Collection | undefined {
  const pair = splitPair(line);
  if (pair === undefined || pair.has("siblings") || pair.has("continues")) return undefined;
  const typeProperty = ["collection", "merge"].find((name) => /^"(zset|list|stream|fields|union)"$/.test(pair.get(name) ?? ""));
  if (typeProperty === undefined) return undefined;
  const type = JSON.parse(pair.get(typeProperty)!) as string;
  const ttlJson = pair.get("ttl") ?? pair.get("expiresIn") ?? "null";
  const elements = elementsOf(pair.get("value")!)?.map((json) => ({ name: undefined, json, ttlJson: undefined }));
  return { typeProperty, type, ttlJson, isArray: elements !== undefined, members: elements ?? namedMembersOf(pair) };
}

function namedMembersOf(pair: PairJson): Member[] {
  const ttls = membersOf(pair.get("fieldTtls") ?? "");
  return Array.from(membersOf(pair.get("value")!) ?? [], ([name, json]) => ({ name, json, ttlJson: ttls?.get(name) }));
}

/** The index of each part's first member. */
function partStarts({ type, members }: Collection): number[] {
  const starts: number[] = [];
  let partChars = 0;
  for (const [at, member] of members.entries()) {
    const chars = charsOf(member);
    partChars += chars;
    const fits = at > 0 && partChars <= PART_CHARS && at - starts.at(-1)! < PART_MEMBERS;
    // A node tells equal records of a stream apart by their order within one line. Split over two lines, they would become one.
    if (fits || (type === "stream" && at > 0 && textOf(member) === textOf(members[at - 1]!))) continue;
    starts.push(at);
    partChars = chars;
  }
  return starts;
}

/** The member as it stands in `value`. */
function textOf({ name, json }: Member): string {
  return name === undefined ? json : `${JSON.stringify(name)}:${json}`;
}

/** A field that expires is also listed in `fieldTtls`. */
function charsOf(member: Member): number {
  return textOf(member).length + (member.ttlJson === undefined ? 0 : textOf({ ...member, json: member.ttlJson }).length);
}

function partFields({ typeProperty, type, isArray, ttlJson, members }: Collection, start: number, end: number | undefined): string {
  const part = members.slice(start, end);
  const texts = part.map(textOf).join(",");
  const pair: PairJson = new Map([["value", isArray ? `[${texts}]` : `{${texts}}`]]);
  pair.set(typeProperty, JSON.stringify(type));
  if (start === 0) pair.set("ttl", ttlJson);
  else pair.set("continues", String(start));
  const expiring = part.filter((member) => member.ttlJson !== undefined);
  if (expiring.length > 0) pair.set("fieldTtls", jsonObject(expiring.map((member) => [member.name!, member.ttlJson!])));
  return recordFieldsOf(pair);
}

/** Whether `held` has exactly the first members of `wanted`. Like a node, it compares whether there is a TTL, but not its length. */
function startsWith(wanted: Collection, held: Collection): boolean {
  if (held.typeProperty !== wanted.typeProperty || held.type !== wanted.type) return false;
  if ((held.ttlJson === "null") !== (wanted.ttlJson === "null")) return false;
  // Only a list's order counts. An export may have the members of the other types in another order than the file.
  const identify = (member: Member, at: number): string =>
    wanted.type === "list" ? `${at} ${textOf(member)}` : `${member.ttlJson !== undefined} ${textOf(member)}`;
  const first = new Set(wanted.members.slice(0, held.members.length).map(identify));
  return held.members.every((member, at) => first.has(identify(member, at)));
}
