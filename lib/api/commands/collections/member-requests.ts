/**
 * The commands behind /v1/collections: a page of members, and a change of some. Like any command they run where the key is stored, so only
 * the page travels. Redis's own commands cannot serve here: they address a list by index, and keep cursors on one node.
 *
 * Only nodes send them. The argument after the key and the reply are JSON.
 */
import { createHash } from "node:crypto";
import { groupsOf } from "../../../core/collections/groups/group.ts";
import { END, idOf, idPrefixOf } from "../../../core/collections/ids.ts";
import { BINARY_MARK, bytesOfText, memberOfJson, textOfBytes, valueJson } from "../../../core/collections/member-json.ts";
import { sortKey, type Held, type Span } from "../../../core/collections/source.ts";
import { decodeFields, formatStreamId, HEAD_NAME } from "../../../core/collections/stream-records.ts";
import { idOfRecord, Stream } from "../../../core/collections/stream.ts";
import { sourceIn } from "../../../core/collections/view.ts";
import { GROUP_MARK } from "../../../core/data/reserved-keys.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Collection, CollectionMember, CollectionType, MemberChange } from "../../../core/interface/collections.ts";
import { jsonDepthMax, validateJson } from "../../../core/json/json.ts";
import { cardinalityOf } from "../binary/hyperloglogs.ts";
import { ONE_KEY, type Command, type CommandContext } from "../command.ts";
import { parseGlob, type Glob } from "../glob.ts";
import { CommandError } from "../reply.ts";
import { runAtomically } from "../transactions/atomic.ts";
import { keyOf, wrongTypeText, type KeyType } from "../values.ts";
import { bytesOfMember } from "./bounded.ts";
import { Progress } from "./groups/progress.ts";
import { readCollection, writeMembers } from "./command-kinds.ts";
import { STREAM_COMMANDS } from "./streams.ts";

/** Each type uses some of the fields. Bytes are text as in lib/core/collections/member-json.ts. */
export interface MemberFields {
  readonly name?: string | undefined;
  readonly id?: string | undefined;
  readonly value?: string | undefined;
  readonly score?: number | "inf" | "-inf" | undefined;
  readonly fields?: readonly string[] | undefined;
  /** In seconds. */
  readonly expiresIn?: number | undefined;
  /** Only in a change: the field whose deadline this one gets. */
  readonly expiresWith?: string | undefined;
  /** How the value, or a set's element, is written as JSON. Without it, it is bytes, as from a Redis client. */
  readonly format?: "string" | "json" | undefined;
  readonly etag?: string | undefined;
}

export interface PageRequest {
  readonly limit: number;
  readonly reverse: boolean;
  readonly match: string | undefined;
  /** The `next` of an earlier page. */
  readonly after: string | undefined;
  readonly details: boolean;
  /** Only the member with this name, or the list element with this id. */
  readonly member?: string | undefined;
}

interface Members {
  readonly count: number;
  readonly members: readonly MemberFields[];
  /** How many members a search has compared with its pattern. */
  readonly examined?: number | undefined;
  /** The type, a space, and the sort key of the last member that was examined. */
  readonly next?: string;
}

export interface MemberPage extends Members {
  readonly type: KeyType;
  readonly tag: string;
  readonly token: string;
  readonly siblings: number;
  readonly contested?: readonly string[] | undefined;
  readonly expiresInMs: number | undefined;
  readonly cardinality?: number | undefined;
  readonly groups?: readonly object[] | undefined;
}

export interface ChangeRequest {
  readonly type: CollectionType;
  readonly set: readonly MemberFields[];
  readonly remove: readonly string[];
  readonly end?: "left" | "right";
  /** The ETags that members must have. One without an ETag must be missing. */
  readonly expect?: readonly { readonly member: string; readonly etag?: string | undefined }[] | undefined;
}

export interface ChangeResult {
  readonly count: number;
  readonly added: number;
  readonly removed: number;
  /** Of a stream's new records. */
  readonly ids?: readonly string[];
}

/** A page ends once it has examined this much, even if nothing matched, because the node serves nobody else meanwhile. */
const EXAMINED_MAX = 2_000;
const PAGE_BYTES_MAX = 1024 * 1024;

/** Replies with a MemberPage, or null for a missing key. */
export const READ_MEMBERS = jsonCommand("READMEMBERS", "read", "Returns a page of members", readPage);

export const CHANGE_MEMBERS = jsonCommand("CHANGEMEMBERS", "change", "Removes and sets members", change);

/** An error's first word is its code, which would otherwise be lost between nodes. */
function jsonCommand<Request>(
  name: string,
  effect: Command["effect"],
  about: string,
  answer: (store: CommandContext, key: Buffer, request: Request) => string | Promise<string>,
): Command {
  const run: Command["run"] = async (store, [key, request]) => {
    try {
      return await answer(store, key!, JSON.parse(String(request)) as Request);
    } catch (error) {
      throw error instanceof ConcordError && error.code !== "elsewhere" ? new CommandError(`${error.code} ${error.message}`) : error;
    }
  };
  return { name, usage: "key request", count: [2, 2], effect, keys: ONE_KEY, about, run };
}

function readPage({ values, nowMs }: CommandContext, arg: Buffer, request: PageRequest): string {
  const key = keyOf(arg);
  const value = values.kv.get(key);
  if (value === undefined) return "null";
  const collection = values.collectionIn(key, value);
  const { tag, token, siblings, expiresInMs } = value;
  const members = collection === undefined ? { count: 0, members: [] } : membersOf(collection, request, nowMs());
  const details =
    request.details && (collection === undefined ? { cardinality: cardinalityOf(value.value) } : { groups: groupsIn(collection) });
  return JSON.stringify({
    type: values.typeOf(key, value),
    tag,
    token,
    siblings,
    contested: value.contested?.names,
    expiresInMs,
    ...members,
    ...details,
  } satisfies MemberPage);
}

function groupsIn(collection: Collection): object[] | undefined {
  if (collection.type !== "stream") return undefined;
  const progress = new Progress(new Stream(collection));
  const groups = groupsOf(collection).map((group) => ({
    name: group.state.group,
    consumers: group.consumerCount,
    pending: group.pendingCount(),
    lastDeliveredId: formatStreamId(group.state.position),
    lag: progress.lagOf(group.state),
  }));
  return groups.sort((a, b) => (a.name < b.name ? -1 : 1));
}

function membersOf(collection: Collection, request: PageRequest, nowMs: number): Members {
  const { type } = collection;
  const glob = request.match === undefined ? undefined : parseGlob(request.match);
  const span = spanOf(type, request, glob);
  const count = countOf(collection);
  const members: MemberFields[] = [];
  let examined = 0;
  let bytes = 0;
  let last = "";
  for (const member of sourceIn(collection).walk(span)) {
    if (members.length >= request.limit || examined >= EXAMINED_MAX || bytes >= PAGE_BYTES_MAX)
      return { count, members, examined: glob && examined, next: `${type} ${last}` };
    const fields = fieldsOf(type, member, nowMs);
    if (glob?.matches(fields.name ?? fields.value ?? fields.id!) !== false)
      members.push(request.details && type !== "stream" ? { ...fields, format: formatOf(member), etag: etagOf(type, member) } : fields);
    examined++;
    bytes += bytesOfMember(member);
    last = sortKey(span.by, member);
  }
  return { count, members, examined: glob && examined };
}

function formatOf({ json }: CollectionMember): MemberFields["format"] {
  return json === undefined ? undefined : json.startsWith('"') ? "string" : "json";
}

/** A hash of the content, because the members of a whole value share their dots. The count of dots reveals a hidden concurrent value. */
function etagOf(type: CollectionType, member: Held): string {
  const content = `${member.origin?.dots.length ?? 1} ${member.expiresAtMs} ${valueJson(type, member)}`;
  return createHash("sha256").update(content).digest().toString("base64url", 0, 8);
}

function spanOf(type: CollectionType, { after, reverse, member }: PageRequest, glob: Glob | undefined): Span {
  if (member !== undefined) {
    if (type === "stream") throw new ConcordError("invalid", "a stream's record is found with match, and not with member");
    const id = idOf(type, bytesOfText(member));
    return { by: "name", from: id, to: `${id}\0`, reverse };
  }
  const all: Span = { ...rangeOf(type, glob), reverse };
  if (after === undefined) return all;
  if (!after.startsWith(`${type} `)) throw new ConcordError("invalid", "the key's type has changed since the last page; start again");
  const last = after.slice(type.length + 1);
  return reverse ? { ...all, to: last } : { ...all, from: `${last}\0` };
}

/** A search among names skips those that do not start like the pattern. */
function rangeOf(type: CollectionType, glob: Glob | undefined): Omit<Span, "reverse"> {
  if (type === "stream") return { by: "name", from: `${HEAD_NAME}\0`, to: GROUP_MARK };
  if (type === "list" || glob === undefined) return { by: type === "zset" ? "score" : "name", from: "", to: END };
  // A binary name is matched in its base64 form.
  const from = glob.prefix.startsWith(BINARY_MARK[0]!) ? "" : idPrefixOf(Buffer.from(glob.prefix));
  return { by: "name", from, to: from + END };
}

/** A stream's head and groups are no records. */
function countOf(collection: Collection): number {
  return collection.type === "stream" ? new Stream(collection).length : collection.count;
}

function fieldsOf(type: CollectionType, member: CollectionMember, nowMs: number): MemberFields {
  const { name, value, score, expiresAtMs } = member;
  switch (type) {
    case "hash": {
      const expiresIn = expiresAtMs === 0 ? undefined : Math.max(1, expiresAtMs - nowMs) / 1000;
      return { name: textOfBytes(name), value: textOfBytes(value), expiresIn };
    }
    case "set":
      return { name: textOfBytes(name) };
    case "zset":
      return { name: textOfBytes(name), score: Number.isFinite(score) ? score : score > 0 ? "inf" : "-inf" };
    case "list":
      return { id: textOfBytes(name), value: textOfBytes(value) };
    case "stream":
      return { id: formatStreamId(idOfRecord(member)), fields: decodeFields(value).map(textOfBytes) };
  }
}

async function change(store: CommandContext, key: Buffer, request: ChangeRequest): Promise<string> {
  const body = async (draft: CommandContext): Promise<string> => {
    const current = draft.values.get(key);
    const type = current && draft.values.typeOf(keyOf(key), current);
    if (type !== undefined && type !== request.type) throw new CommandError(`wrong-type ${wrongTypeText(type, request.type)}`);
    return JSON.stringify(await (request.type === "stream" ? changeRecords : changeMembers)(draft, key, request));
  };
  return (await runAtomically(store, body, [key])) as string;
}

async function changeMembers(draft: CommandContext, key: Buffer, request: ChangeRequest): Promise<ChangeResult> {
  const { type, expect = [] } = request;
  const value = draft.values.get(key);
  const held = value && draft.values.collectionIn(keyOf(key), value);
  const find = (name: string): Held | undefined => held && sourceIn(held).get(idOf(type, bytesOfText(name)));
  for (const { member, etag } of expect) {
    const found = find(member);
    if ((found && etagOf(type, found)) !== etag)
      throw new ConcordError("condition-failed", `the member ${JSON.stringify(member)} has changed since it was read`);
  }
  const ttlOf = ({ name, expiresIn, expiresWith }: MemberFields): number | "keep" | undefined => {
    if (expiresWith === undefined) return expiresIn && expiresIn * 1000;
    if (expiresWith === name && !request.remove.includes(name)) return "keep";
    const expiresAtMs = find(expiresWith)?.expiresAtMs ?? 0;
    return expiresAtMs === 0 ? undefined : Math.max(1, expiresAtMs - draft.nowMs());
  };
  const removals = request.remove.map((name): MemberChange => ({ kind: "remove", name: bytesOfText(name) }));
  const additions = request.set.map((member) => additionOf(member, request, ttlOf(member)));
  const { count, outcomes } = await writeMembers(draft, type, key, [...removals, ...additions]);
  const existed = outcomes.map(({ before }) => before !== undefined);
  // Writing to the position of a popped element would bring it back.
  const gone = request.set.find(({ id }, at) => id !== undefined && !existed[removals.length + at]);
  if (gone !== undefined) throw new ConcordError("condition-failed", `the list no longer has the element with the id ${gone.id}`);
  const removed = existed.slice(0, removals.length).filter((was) => was).length;
  return { count, added: existed.slice(removals.length).filter((was) => !was).length, removed };
}

function additionOf(member: MemberFields, { type, end = "right" }: ChangeRequest, ttlMs: number | "keep" | undefined): MemberChange {
  const { name, id, value = "", score = 0, format } = member;
  const json = format && jsonOf(type === "set" ? name! : value, format);
  const place = name ?? id;
  if (place === undefined) return { kind: "push", end, value: bytesOfText(value), json };
  if (type === "set" && json !== undefined) return { kind: "set", name: memberOfJson(type, "", json).name, json };
  const number = typeof score === "number" ? score : Number(score.replace("inf", "Infinity"));
  return { kind: "set", name: bytesOfText(place), value: bytesOfText(value), score: number, json, ttlMs };
}

/** Throws `invalid`. */
function jsonOf(text: string, format: "string" | "json"): string {
  // The collection's own JSON adds one level.
  const checked = validateJson(format === "string" ? JSON.stringify(text) : text, { depthMax: jsonDepthMax - 1 });
  if (!checked.ok) throw new ConcordError("invalid", `the member is not JSON: ${checked.problem}. Put a string in quotes`);
  return checked.text;
}

async function changeRecords(draft: CommandContext, key: Buffer, { set, remove }: ChangeRequest): Promise<ChangeResult> {
  const run = (name: string, args: readonly string[]) =>
    STREAM_COMMANDS.find((command) => command.name === name)!.run(draft, [key, ...args.map(bytesOfText)]);
  const removed = remove.length === 0 ? 0 : ((await run("XDEL", remove)) as number);
  const ids: string[] = [];
  for (const { id = "*", fields = [] } of set) ids.push((await run("XADD", [id, ...fields])) as string);
  return { count: countOf(readCollection(draft, "stream", key)), added: ids.length, removed, ids };
}
