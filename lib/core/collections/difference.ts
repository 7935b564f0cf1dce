/** Turns a whole JSON value that a client writes into the changes that make a collection equal to it. */
import { ConcordError } from "../errors.ts";
import type { MemberChange } from "../interface/collections.ts";
import type { Expiries } from "../policy/policy.ts";
import { canonicalPart, isSentBack } from "../json/json-parts.ts";
import { isGroupMember } from "./groups/group-members.ts";
import { idsBetween } from "./ids.ts";
import { textOfBytes, valueJson } from "./member-json.ts";
import type { SinceRead } from "./seen.ts";
import { ALL_BY_NAME, type Held, type MemberSource } from "./source.ts";
import { formatStreamId, HEAD_NAME, idInName } from "./stream-records.ts";

export interface Wanted {
  readonly members: readonly Held[];
  /** Undefined if the client has seen all members. */
  readonly since: SinceRead | undefined;
  /** The value holds only some members, and removes none. */
  readonly isPartial?: boolean;
  /** The positions of the members to write, if the client has named them. */
  readonly changed?: readonly number[] | undefined;
  /** Expiry times by field name; 0 means never. These fields are written even if their value is unchanged. */
  readonly expiries?: Expiries | undefined;
}

/**
 * For every type but a list. Members that the client sends back unchanged are not written, and members that it has not seen are
 * not removed.
 */
export function differenceTo(current: MemberSource, wanted: Wanted, nowMs: number): MemberChange[] {
  const members = new Map(wanted.members.map((member) => [member.id, member]));
  const changes: MemberChange[] = [];
  for (const old of wanted.isPartial === true ? [] : current.walk(ALL_BY_NAME))
    if (!members.has(old.id) && wasSeen(old, wanted.since)) changes.push({ kind: "remove", name: old.name });
  const written = wanted.changed?.flatMap((at) => wanted.members[at] ?? []) ?? changedAmong([...members.values()], current, wanted);
  for (const { name, value, score, json } of written) {
    const expiresAtMs = wanted.expiries?.get(textOfBytes(name)) ?? 0;
    changes.push({ kind: "set", name, value, score, json, ttlMs: expiresAtMs === 0 ? undefined : Math.max(1, expiresAtMs - nowMs) });
  }
  return changes;
}

function wasSeen({ origin }: Held, since: SinceRead | undefined): boolean {
  return since === undefined || origin === undefined || origin.dots.every((dot) => since.hasSeen(dot));
}

/** The members that differ from what the client has read. Throws `condition-failed` if one might have been removed since. */
function changedAmong(members: readonly Held[], current: MemberSource, { since, expiries }: Wanted): Held[] {
  const { type } = current;
  let removed: Map<string, Held | undefined> | undefined;
  const asRead = (member: Held): Held | undefined => {
    const held = current.get(member.id);
    if (since === undefined || (held !== undefined && wasSeen(held, since))) return held;
    removed ??= since.removed(type);
    const old = !removed.has(member.id) ? since.replacedInBase(type, member.id) : type === "set" ? member : removed.get(member.id);
    if (old === undefined && held === undefined && (removed.has(member.id) || !since.isComplete))
      throw lostSinceRead("collection", "members");
    return old;
  };
  // Consumers change a group all the time. Writing back what was read would undo their reads and acknowledgements.
  const isOvertaken = ({ id }: Held): boolean => {
    if (type !== "stream" || since === undefined || !isGroupMember(id)) return false;
    const held = current.get(id);
    return held === undefined ? (removed ??= since.removed(type)).has(id) : !wasSeen(held, since);
  };
  return members.filter((member) => {
    if (isOvertaken(member)) return false;
    const old = asRead(member);
    return (
      old === undefined || !isSentBack(valueJson(type, member), valueJson(type, old)) || expiries?.has(textOfBytes(member.name)) === true
    );
  });
}

function lostSinceRead(whole: string, parts: string): ConcordError {
  return new ConcordError(
    "condition-failed",
    `the ${whole} has lost ${parts} since this version token was issued; read it again for a new one`,
  );
}

/** JSON has no suffixes. So each wanted record of a stream takes the name of one with its id that the client has read: an equal one, if any. */
export function withNamesRead(current: MemberSource, { members, since }: Wanted): Held[] {
  const read = new Map<string, Held | undefined>(since?.removed("stream"));
  for (const record of current.walk(ALL_BY_NAME)) if (wasSeen(record, since)) read.set(record.id, record);
  const isRecord = (name: string): boolean => name !== HEAD_NAME && !isGroupMember(name);
  const idOf = (name: string): string => formatStreamId(idInName(name));
  const unmatched = new Map<string, string[]>();
  for (const name of read.keys()) if (isRecord(name)) unmatched.set(idOf(name), [...(unmatched.get(idOf(name)) ?? []), name]);
  return members.map((member) => {
    const names = isRecord(member.id) ? (unmatched.get(idOf(member.id)) ?? []) : [];
    const equal = names.findIndex((name) => read.get(name)?.value.equals(member.value) === true);
    const [id = member.id] = names.splice(Math.max(0, equal), 1);
    return { ...member, id, name: Buffer.from(id, "latin1") };
  });
}

/**
 * The edit that turns the list which the client has read into the wanted one. New elements get ids that follow from their neighbours, so
 * repeating the edit changes nothing. Throws `condition-failed` if a new element might be one that was removed after the read.
 */
export function listDifference(current: MemberSource, wanted: readonly Held[], since: SinceRead): MemberChange[] {
  const present = [...current.walk(ALL_BY_NAME)].filter(({ origin }) => origin!.dots.some((dot) => since.hasSeen(dot)));
  const removed = since.removed("list");
  for (const { id } of present) removed.delete(id);
  const gone = [...removed.values()].filter((element) => element !== undefined);
  const matches = matchInOrder([...present, ...gone].sort(byId), wanted);
  const kept = new Set(matches);
  const shortLived = since.shortLived();
  const additions = without(
    additionsAround(matches, wanted),
    gone.filter((element) => !kept.has(element)),
  ).filter(({ id }) => !shortLived.has(id) && !isUnseen(current.get(id), since));
  if (additions.length > 0 && (!since.isComplete || gone.length < removed.size)) throw lostSinceRead("list", "elements");
  return [
    ...present.filter((element) => !kept.has(element)).map(({ name }): MemberChange => ({ kind: "remove", name })),
    ...additions.map(({ id, value, json }): MemberChange => ({ kind: "set", name: Buffer.from(id, "latin1"), value, json })),
  ];
}

function isUnseen(element: Held | undefined, since: SinceRead): boolean {
  return element?.origin!.dots.every((dot) => !since.hasSeen(dot)) === true;
}

function byId(a: Held, b: Held): number {
  return a.id < b.id ? -1 : 1;
}

function contentOf(element: Held): string {
  return canonicalPart(valueJson("list", element));
}

/** For each wanted element, the equal one that it keeps, if any. Both ends are matched first, and the rest greedily. */
function matchInOrder(read: readonly Held[], wanted: readonly Held[]): (Held | undefined)[] {
  const from = read.map(contentOf);
  const to = wanted.map(contentOf);
  const shorter = Math.min(from.length, to.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && from[head] === to[head]) head++;
  while (head + tail < shorter && from.at(-1 - tail) === to.at(-1 - tail)) tail++;
  /** The indexes of each content, the first one last. */
  const places = new Map<string, number[]>(from.map((content) => [content, []]));
  for (let at = from.length - tail - 1; at >= head; at--) places.get(from[at]!)!.push(at);
  let next = head;
  const middle = to.slice(head, to.length - tail).map((content) => {
    const indexes = places.get(content) ?? [];
    while (indexes.length > 0 && indexes.at(-1)! < next) indexes.pop();
    if (indexes.length === 0) return undefined;
    next = indexes.pop()! + 1;
    return read[next - 1];
  });
  return [...read.slice(0, head), ...middle, ...read.slice(read.length - tail)];
}

/** The wanted elements without a match, with ids between their matched neighbours. */
function additionsAround(matches: readonly (Held | undefined)[], wanted: readonly Held[]): Held[] {
  const additions: Held[] = [];
  for (let start = 0, end = 0; end <= wanted.length; end++) {
    if (end < wanted.length && matches[end] === undefined) continue;
    const run = wanted.slice(start, end);
    const values = run.map(({ value }) => value);
    const ids = run.length === 0 ? [] : idsBetween(matches[start - 1]?.id, matches[end]?.id, values);
    for (const [at, id] of ids.entries()) additions.push({ ...run[at]!, id });
    start = end + 1;
  }
  return additions;
}

/** Leaves out one equal element for each of `gone`: the client has only moved it. */
function without(additions: readonly Held[], gone: readonly Held[]): Held[] {
  const counts = new Map<string, number>();
  for (const content of gone.map(contentOf)) counts.set(content, (counts.get(content) ?? 0) + 1);
  return additions.filter((element) => {
    const content = contentOf(element);
    const left = counts.get(content) ?? 0;
    counts.set(content, left - 1);
    return left <= 0;
  });
}
