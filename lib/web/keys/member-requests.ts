/** Reads a collection's members in pages, and builds the requests that change one member. */
import { brief, patternOf } from "../format.ts";
import { jsonOf, withQuery, type ApiClient, type ApiFailure, type ApiRequest } from "../request.ts";
import { deadlineOf, pathOf, type KeyRef } from "./key-state.ts";
import type { CollectionType } from "./key-types.ts";
import { fineDurationText } from "../../core/durations.ts";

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
  readonly format?: "string" | "json" | undefined;
  readonly etag?: string | undefined;
}

export interface Member extends Omit<WireMember, "expiresIn"> {
  readonly expiresAtMs?: number | undefined;
}

export interface MemberQuery {
  /** A part of a name or a pattern, or "" for all members. */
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
  const query = { limit, match: patternOf(match), reverse: reverse || undefined, cursor, details: true };
  return { method: "GET", path: withQuery(pathOf(ref, "collections"), query) };
}

/** Yields the page as it grows. A search goes on until the page is full, or until the caller stops it. */
export async function* readPage(client: ApiClient, ref: KeyRef, query: MemberQuery): AsyncGenerator<MemberPage | ApiFailure, void, void> {
  let page: MemberPage = { members: [], examined: 0, cursor: query.cursor };
  do {
    const reply = await client.send(pageRequestOf(ref, { ...query, cursor: page.cursor }, PAGE_MEMBERS - page.members.length));
    if (!reply.ok) return yield reply;
    const { members = [], examined = 0, cursor } = jsonOf(reply) as Partial<MemberPage<WireMember>>;
    page = { members: [...page.members, ...members.map(memberIn)], examined: page.examined + examined, cursor };
    yield page;
  } while (isSearching(page, query));
}

function memberIn({ expiresIn, ...member }: WireMember): Member {
  return { ...member, expiresAtMs: deadlineOf(expiresIn) };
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

/** For each member that a change depends on, by its name or id: what the user has seen of it. Undefined: it is missing. */
type Seen = ReadonlyMap<string, Member | undefined>;

/** The changed member as the table showed it, and no member under a new name. */
function seenBy(type: CollectionType, { before, texts }: MemberChange): Seen {
  const seen = new Map<string, Member | undefined>();
  if (texts !== undefined && (type === "hash" || type === "zset")) seen.set(texts[0]!, undefined);
  if (before !== undefined && type !== "stream") seen.set(idOf(before), before);
  return seen;
}

/** The node refuses the request if the key has another type by now, or if a member is not as `seen`. */
export function changeOf(ref: KeyRef, type: CollectionType, change: MemberChange, seen = seenBy(type, change)): ApiRequest {
  const { texts, end } = change;
  const before = change.before && (type === "stream" ? change.before : seen.get(idOf(change.before)));
  const after = texts && {
    id: before?.id,
    ...SHAPES[type].memberOf(texts),
    format: change.before?.format,
    expiresWith: before?.expiresAtMs === undefined ? undefined : before.name,
  };
  const isRemoved = before !== undefined && (after === undefined || idOf(after) !== idOf(before));
  const expect = seen.size === 0 ? undefined : Array.from(seen, ([member, found]) => ({ member, etag: found?.etag }));
  const body = { type, set: after && [after], remove: isRemoved ? [idOf(before)] : undefined, end, expect };
  return { method: "POST", path: pathOf(ref, "collections"), body: JSON.stringify(body) };
}

/** Reads the members that a change depends on, and asks about each that is not as the user has seen it. */
export async function confirmedChange(
  client: ApiClient,
  ref: KeyRef,
  type: CollectionType,
  change: MemberChange,
): Promise<ApiRequest | ApiFailure | "declined"> {
  const seen = new Map<string, Member | undefined>();
  const questions = new Set<string>();
  for (const [member, shown] of seenBy(type, change)) {
    const reply = await client.send({ method: "GET", path: withQuery(pathOf(ref, "collections"), { member, details: true }) });
    if (!reply.ok && reply.code !== "missing") return reply;
    const page = reply.ok ? (jsonOf(reply) as MemberPage<WireMember> & { readonly type: string }) : undefined;
    // The node explains why it refuses this.
    if (page !== undefined && page.type !== type) return changeOf(ref, type, change);
    const found = page?.members.map(memberIn).find((one) => idOf(one) === member);
    seen.set(member, found);
    if (page === undefined) questions.add("This key has been deleted, or has expired. Create it again?");
    else if (found?.etag !== shown?.etag) questions.add(questionAbout(SHAPES[type], shown, found));
  }
  return questions.size === 0 || confirm([...questions].join("\n")) ? changeOf(ref, type, change, seen) : "declined";
}

function questionAbout({ noun, textsOf }: MemberShape, shown: Member | undefined, found: Member | undefined): string {
  if (found === undefined) return `This ${noun} has been removed. Add it again?`;
  const text = textsOf(found).at(-1)!;
  if (shown === undefined) return `The ${noun} "${cellText(found.name!)}" already exists, with "${cellText(text)}". Overwrite it?`;
  if (text !== textsOf(shown).at(-1)) return `Another client has changed this ${noun} to "${cellText(text)}". Overwrite it?`;
  const expiry = found.expiresAtMs === undefined ? "does not expire" : `expires in ${fineDurationText(found.expiresAtMs - Date.now())}`;
  return `Another client has written this ${noun}, which now ${expiry}. Save anyway?`;
}
