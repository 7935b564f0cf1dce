/** What `concord put`, `get`, `del` and `ls` do with types, and with the members of collections. */
import type { Client } from "../../../lib/client/sdk/client.ts";
import type { KeyType, Member, MemberChanges, MembersOptions } from "../../../lib/client/sdk/connect.ts";
import { membersInJson, textOfBytes } from "../../../lib/core/collections/member-json.ts";
import { validateJson } from "../../../lib/core/json/json.ts";
import { usageFailure } from "../../cli/exit.ts";
import { printable } from "../../cli/terminal.ts";

export const KEY_TYPES: readonly string[] = ["string", "counter", "hash", "list", "set", "zset", "stream"] satisfies KeyType[];

export function isKeyType(text: string | undefined): text is KeyType {
  return text !== undefined && KEY_TYPES.includes(text);
}

export interface MemberFlags {
  readonly type: string | undefined;
  readonly member: string | undefined;
}

const MEMBER_USAGE = "--member needs --type=hash, zset or list, and --add needs --type=set, list or stream";

/** The change for `put --member`, or without a member for `put --add`. Throws Failure. */
export function changeOf(value: string, { type, member }: MemberFlags): MemberChanges {
  if (type === "list") return { type, set: [{ id: member, value }] };
  if (member === undefined && type === "set") return { type, set: [{ name: value }] };
  if (member === undefined && type === "stream") return { type, set: [{ fields: fieldsIn(value) }] };
  if (member !== undefined && type === "hash") return { type, set: [{ name: member, value }] };
  if (member !== undefined && type === "zset") return { type, set: [{ name: member, score: scoreIn(value) }] };
  throw usageFailure(MEMBER_USAGE);
}

function scoreIn(text: string): number {
  const score = text.trim() === "" ? NaN : Number(text.replace(/^([+-]?)inf$/, "$1Infinity"));
  if (Number.isNaN(score)) throw usageFailure(`the VALUE of a sorted set's member is its score, such as 1.5, not ${JSON.stringify(text)}`);
  return score;
}

function fieldsIn(text: string): string[] {
  const checked = validateJson(text);
  const fields = checked.ok ? membersInJson("hash", checked.text) : undefined;
  if (fields === undefined) throw usageFailure(`the VALUE of a stream's record is a JSON object of its fields, such as {"user":"ada"}`);
  return fields.flatMap(({ name, value }) => [textOfBytes(name), textOfBytes(value)]);
}

/** Resolves with false if there is no such key or member. Throws Failure for a key without members. */
export async function removeMember({ store }: Client, key: string, member: string): Promise<boolean> {
  const { type } = (await store.memberPage(key, { limit: 1 })) ?? {};
  if (type === undefined) return false;
  if (type === "string" || type === "counter") throw usageFailure(`${printable(key)} holds a ${type}, which has no members`);
  return (await store.changeMembers(key, { type, remove: [member] })).removed > 0;
}

export async function* memberLines(
  { store }: Client,
  key: string,
  { limit = Infinity, json, ...options }: MembersOptions & { readonly limit: number | undefined; readonly json: boolean },
): AsyncGenerator<string> {
  let count = 0;
  for await (const member of store.members(key, options)) {
    yield json ? JSON.stringify({ ...member, score: scoreOf(member) }) : textLine(member);
    if (++count >= limit) return;
  }
}

function textLine(member: Member): string {
  const { name, id, value, fields } = member;
  const columns = [name, id, value, scoreOf(member), fields && JSON.stringify(fields)];
  return columns.flatMap((column) => (column === undefined ? [] : printable(String(column)))).join("\t");
}

/** As Redis and the API spell an infinite score. */
function scoreOf({ score }: Member): number | string | undefined {
  return score === undefined || Number.isFinite(score) ? score : String(score).replace("Infinity", "inf");
}
