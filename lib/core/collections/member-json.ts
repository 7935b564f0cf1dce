/**
 * A collection as JSON: a hash is an object, a sorted set an object of scores, and a set or a list an array. A stream is an array of
 * its head, if it has one, its records, and the members of its groups (groups/json.ts):
 * `[{"lastId":"7-0","maxDeletedId":"0-0","removed":1},{"id":"7-0","fields":["n",1]}]`.
 *
 * Bytes become a number if they spell a small integer, and a string otherwise. Bytes that are not UTF-8 become a string of BINARY_MARK and
 * their base64, and so does text that starts with the mark. Any other JSON that a client writes is kept as it is.
 */
import type { CollectionType, CollectionMember } from "../interface/collections.ts";
import { canonicalPart, elementsOf, propertiesOf } from "../json/json-parts.ts";
import { groupMemberJson, groupMemberOfJson } from "./groups/json.ts";
import { decodeGroupMember, encodeGroupMember, isGroupMember, nameOf } from "./groups/group-members.ts";
import { idOf } from "./ids.ts";
import { NO_BYTES, type Held } from "./source.ts";
import {
  createRecordNamer,
  decodeFields,
  decodeHead,
  encodeFields,
  encodeHead,
  formatStreamId,
  HEAD_NAME,
  idInName,
  parseStreamId,
  type StreamId,
} from "./stream-records.ts";

/** Starts with a Unicode noncharacter, which ordinary text does not contain. */
export const BINARY_MARK = "\uFDD0base64:";

/** Small enough to increment exactly. */
const SMALL_INTEGER = /^(?:0|-?[1-9]\d{0,14})$/;

export function textOfBytes(bytes: Buffer): string {
  const text = bytes.toString("utf8");
  const isText = !text.startsWith(BINARY_MARK) && (!text.includes("\ufffd") || Buffer.from(text, "utf8").equals(bytes));
  return isText ? text : BINARY_MARK + bytes.toString("base64");
}

export function bytesOfText(text: string): Buffer {
  const bytes = text.startsWith(BINARY_MARK) ? Buffer.from(text.slice(BINARY_MARK.length), "base64") : undefined;
  return bytes !== undefined && textOfBytes(bytes) === text ? bytes : Buffer.from(text, "utf8");
}

export function jsonOfBytes(bytes: Buffer): string {
  const text = textOfBytes(bytes);
  return SMALL_INTEGER.test(text) ? text : JSON.stringify(text);
}

/** The content of a string, or the text of other JSON. */
export function bytesOfJson(json: string): Buffer {
  return json.startsWith('"') ? bytesOfText(JSON.parse(json) as string) : Buffer.from(json, "utf8");
}

/** The name of a set's element. Objects that differ only in the order of their properties are one element. */
function nameOfElement(json: string): Buffer {
  return bytesOfJson(json.startsWith('"') ? json : canonicalPart(json));
}

export function isObjectType(type: CollectionType): boolean {
  return type === "hash" || type === "zset";
}

/** The member's value, score or element. */
export function valueJson(type: CollectionType, { name, value, score, json }: CollectionMember): string {
  if (type === "zset") return Number.isFinite(score) ? String(score) : score > 0 ? '"inf"' : '"-inf"';
  if (type === "stream") return streamMemberJson(name.toString("latin1"), value);
  return json ?? jsonOfBytes(type === "set" ? name : value);
}

/** The text between two commas. */
export function memberJson(type: CollectionType, member: CollectionMember): string {
  return isObjectType(type) ? `${JSON.stringify(textOfBytes(member.name))}:${valueJson(type, member)}` : valueJson(type, member);
}

export function collectionJson(type: CollectionType, members: Iterable<CollectionMember>): string {
  const parts = Array.from(members, (member) => memberJson(type, member)).join(",");
  return isObjectType(type) ? `{${parts}}` : `[${parts}]`;
}

/** The members in valid JSON text; undefined if it has another shape. List elements get no name. */
export function membersInJson(type: CollectionType, json: string): Held[] | undefined {
  if (type === "stream") return streamMembersIn(json);
  if (!isObjectType(type)) return elementsOf(json)?.map((element) => memberOfJson(type, "", element));
  const members = propertiesOf(json)?.map(({ name, value }) => memberOfJson(type, name, value));
  return members?.some(({ score }) => Number.isNaN(score)) === true ? undefined : members;
}

/** `nameJson` counts only for a hash or a sorted set. */
export function memberOfJson(type: CollectionType, nameJson: string, json: string): Held {
  const name = isObjectType(type) ? bytesOfJson(nameJson) : type === "set" ? nameOfElement(json) : NO_BYTES;
  const id = idOf(type, name);
  if (type === "zset") return { id, name, value: NO_BYTES, score: scoreOfJson(json), expiresAtMs: 0 };
  return { id, name, value: type === "set" ? NO_BYTES : bytesOfJson(json), score: 0, expiresAtMs: 0, json };
}

function scoreOfJson(json: string): number {
  if (json === '"inf"' || json === '"-inf"') return json === '"inf"' ? Infinity : -Infinity;
  return /^-?\d/.test(json) ? Number(json) : NaN;
}

function streamMemberJson(name: string, value: Buffer): string {
  if (isGroupMember(name)) return groupMemberJson(decodeGroupMember(name, value));
  if (name !== HEAD_NAME) return `{"id":"${formatStreamId(idInName(name))}","fields":[${decodeFields(value).map(jsonOfBytes).join(",")}]}`;
  const { lastId, maxDeletedId, removed } = decodeHead(value);
  return JSON.stringify({ lastId: formatStreamId(lastId), maxDeletedId: formatStreamId(maxDeletedId), removed });
}

function streamMembersIn(json: string): Held[] | undefined {
  const members: Held[] = [];
  const nameOfRecord = createRecordNamer();
  const elements = elementsOf(json);
  for (const element of elements ?? []) {
    const properties = new Map(propertiesOf(element)?.map(({ name, value }) => [JSON.parse(name) as string, value]));
    const isHead = members.length === 0 && properties.has("lastId");
    const member = isHead ? headIn(properties) : properties.has("group") ? groupMemberIn(element) : recordIn(properties, nameOfRecord);
    if (member === undefined) return undefined;
    members.push({ ...member, name: Buffer.from(member.id, "latin1"), score: 0, expiresAtMs: 0 });
  }
  return elements && members;
}

type Properties = ReadonlyMap<string, string>;

function headIn(properties: Properties): Pick<Held, "id" | "value"> | undefined {
  const lastId = idInJson(properties.get("lastId"));
  const maxDeletedId = idInJson(properties.get("maxDeletedId"));
  const removed = Number(properties.get("removed"));
  if (properties.size !== 3 || lastId === undefined || maxDeletedId === undefined) return undefined;
  return Number.isSafeInteger(removed) && removed >= 0
    ? { id: HEAD_NAME, value: encodeHead({ lastId, maxDeletedId, removed }) }
    : undefined;
}

function groupMemberIn(json: string): Pick<Held, "id" | "value"> | undefined {
  const member = groupMemberOfJson(json, (name) => textOfBytes(bytesOfText(name)));
  return member && { id: nameOf(member), value: encodeGroupMember(member) };
}

function recordIn(properties: Properties, nameOfRecord: ReturnType<typeof createRecordNamer>): Pick<Held, "id" | "value"> | undefined {
  const id = idInJson(properties.get("id"));
  const words = elementsOf(properties.get("fields") ?? "") ?? [];
  if (properties.size !== 2 || id === undefined || id === 0n || words.length === 0 || words.length % 2 !== 0) return undefined;
  const value = encodeFields(words.map(bytesOfJson));
  return { id: nameOfRecord(id, value), value };
}

function idInJson(json = ""): StreamId | undefined {
  return json.startsWith('"') ? parseStreamId(json.slice(1, -1)) : undefined;
}
