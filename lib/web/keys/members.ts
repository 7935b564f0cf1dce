/** Reads a collection's members in pages, and builds the requests that change one member. */
import { brief } from "../format.ts";
import { jsonOf, withQuery, type ApiClient, type ApiFailure, type ApiRequest } from "../request.ts";
import { deadlineOf, pathOf, secondsUntil, type KeyRef } from "./key-state.ts";
import type { CollectionType } from "./key-types.ts";

const PAGE_MEMBERS = 50;

/** The form shows all of a longer text. */
const CELL_CHARS_MAX = 200;

/** The node puts this before the base64 of bytes that are not UTF-8. */
const BINARY_MARK = /\uFDD0base64:/g;

export function cellText(text: string): string {
  return brief(text.replace(BINARY_MARK, "‹base64› ").replaceAll("\n", "↵"), CELL_CHARS_MAX);
}

/** A member as /v1/collections sends and accepts it. The type of the key decides which fields it has. */
interface WireMember {
  readonly name?: string | undefined;
  readonly value?: string | undefined;
  readonly score?: number | string | undefined;
  readonly id?: string | undefined;
  readonly fields?: readonly string[] | undefined;
  readonly expiresIn?: number | undefined;
}

export interface Member extends Omit<WireMember, "expiresIn"> {
  readonly expiresAtMs?: number | undefined;
}

export interface MemberQuery {
  /** A glob, or "" for all members. */
  readonly match: string;
  readonly reverse: boolean;
  readonly cursor: string | undefined;
}

export interface MemberPage<One = Member> {
  readonly members: readonly One[];
  /** How many members a search has compared with its pattern. */
  readonly examined: number;
  readonly cursor?: string | undefined;
}

export function pageRequestOf(ref: KeyRef, { match, reverse, cursor }: MemberQuery, limit = PAGE_MEMBERS): ApiRequest {
  const query = { limit, match: match || undefined, reverse: reverse || undefined, cursor };
  return { method: "GET", path: withQuery(pathOf(ref, "collections"), query) };
}

/** Yields the page as it grows. A search goes on until the page is full, or until the caller stops it. */
export async function* readPage(client: ApiClient, ref: KeyRef, query: MemberQuery): AsyncGenerator<MemberPage | ApiFailure, void, void> {
  let page: MemberPage = { members: [], examined: 0, cursor: query.cursor };
  do {
    const reply = await client.send(pageRequestOf(ref, { ...query, cursor: page.cursor }, PAGE_MEMBERS - page.members.length));
    if (!reply.ok) return yield reply;
    const { members = [], examined = 0, cursor } = jsonOf(reply) as Partial<MemberPage<WireMember>>;
    const found = members.map(({ expiresIn, ...member }) => ({ ...member, expiresAtMs: deadlineOf(expiresIn) }));
    page = { members: [...page.members, ...found], examined: page.examined + examined, cursor };
    yield page;
  } while (isSearching(page, query));
}

/** A hash's JSON has no place for the TTLs of its fields. Also true if the fields cannot be read. */
export async function mayHaveFieldTtls(client: ApiClient, ref: KeyRef, cursor?: string): Promise<boolean> {
  const reply = await client.send(pageRequestOf(ref, { match: "", reverse: false, cursor }, 1_000));
  if (!reply.ok) return true;
  const page = jsonOf(reply) as MemberPage<WireMember>;
  if (page.members.some(({ expiresIn }) => expiresIn !== undefined)) return true;
  return page.cursor !== undefined && mayHaveFieldTtls(client, ref, page.cursor);
}

export function isSearching({ members, cursor }: MemberPage, { match }: Pick<MemberQuery, "match">): boolean {
  return match !== "" && cursor !== undefined && members.length < PAGE_MEMBERS;
}

/** How a type's members map to the columns of a table, and to the fields of a form. */
export interface MemberShape {
  readonly noun: string;
  readonly labels: readonly string[];
  readonly textsOf: (member: Member) => readonly string[];
  readonly memberOf: (texts: readonly string[]) => Member;
}

export const SHAPES: Readonly<Record<CollectionType, MemberShape>> = {
  hash: {
    noun: "field",
    labels: ["Field", "Value"],
    textsOf: ({ name, value }) => [name!, value!],
    memberOf: ([name, value]) => ({ name, value }),
  },
  set: { noun: "member", labels: ["Member"], textsOf: ({ name }) => [name!], memberOf: ([name]) => ({ name }) },
  zset: {
    noun: "member",
    labels: ["Member", "Score"],
    textsOf: ({ name, score }) => [name!, String(score)],
    memberOf: ([name, score]) => ({ name, score: scoreOf(score!.trim()) }),
  },
  list: { noun: "element", labels: ["Element"], textsOf: ({ value }) => [value!], memberOf: ([value]) => ({ value }) },
  stream: { noun: "record", labels: ["Field", "Value"], textsOf: ({ fields }) => fields!, memberOf: (fields) => ({ fields }) },
};

/** The node accepts "inf" and "-inf", and refuses any other text with the reason. */
function scoreOf(text: string): number | string {
  return text !== "" && Number.isFinite(Number(text)) ? Number(text) : text;
}

/** What identifies a member within its collection. */
export function idOf({ id, name }: Member): string {
  return id ?? name!;
}

export interface MemberChange {
  /** The member that is changed or removed. */
  readonly before?: Member | undefined;
  /** The texts of the new or changed member. */
  readonly texts?: readonly string[];
  /** Where a list gets a new element. */
  readonly end?: "left" | undefined;
}

/** The request names the type, so the node refuses it if the key has another type by now. A changed field keeps its deadline. */
export function changeOf(ref: KeyRef, type: CollectionType, { before, texts, end }: MemberChange): ApiRequest {
  const after: WireMember | undefined = texts && {
    id: before?.id,
    ...SHAPES[type].memberOf(texts),
    expiresIn: secondsUntil(before?.expiresAtMs),
  };
  const isRemoved = before !== undefined && (after === undefined || idOf(after) !== idOf(before));
  const body = { type, set: after && [after], remove: isRemoved ? [idOf(before)] : undefined, end };
  return { method: "POST", path: pathOf(ref, "collections"), body: JSON.stringify(body) };
}

/** Warns if saving would overwrite a value or score that the form did not show: that of another member, or another client's change. */
export async function lossBy(
  client: ApiClient,
  ref: KeyRef,
  type: CollectionType,
  { before, texts = [] }: MemberChange,
): Promise<string | undefined> {
  if (type !== "hash" && type !== "zset") return undefined;
  const { noun, textsOf } = SHAPES[type];
  const [name = ""] = texts;
  // The empty name has no pattern, but it is the first match of "*".
  const match = name.replace(/[*?[\\]/g, "\\$&") || "*";
  for await (const page of readPage(client, ref, { match, reverse: false, cursor: undefined })) {
    if ("ok" in page) return page.code === "missing" ? undefined : `The ${noun} may exist. The check failed: ${page.message}.`;
    const found = page.members.find((member) => member.name === name);
    if (found === undefined) continue;
    const held = textsOf(found)[1]!;
    if (before?.name !== name) return `The ${noun} "${cellText(name)}" already exists, with "${cellText(held)}".`;
    return held === textsOf(before)[1] ? undefined : `Another client has changed this ${noun} to "${cellText(held)}".`;
  }
  return undefined;
}
