/**
 * The members of a stream that hold its consumer groups. Their names sort after all records. A tag is the hash of a name.
 *
 *   ~a <group's tag>                    the group's position
 *   ~c <group's tag> <consumer's tag>   a consumer
 *   ~l <group's tag> <id>               a record behind the position that the group has not been given (late.ts)
 *   ~p <group's tag> <id>               a record that was delivered and not acknowledged
 *
 * A pending record has its consumer's hash as its score. The order by score is thus an index by consumer, which each node derives itself.
 * The names of groups and consumers are text as in member-json.ts.
 */
import { hash } from "node:crypto";
import { ByteReader, ByteWriter } from "../../data/bytes.ts";
import { GROUP_MARK } from "../../data/reserved-keys.ts";
import { ConcordError } from "../../errors.ts";
import type { MemberChange } from "../../interface/collections.ts";
import { idInName, recordName, type StreamId } from "../stream-records.ts";

export interface GroupState {
  readonly kind: "group";
  readonly group: string;
  /** The id of the last record that was delivered. */
  readonly position: StreamId;
  /** How many records were added up to the position; null if that is unknown. */
  readonly entriesRead: number | null;
  /** The position that a client has last set. No record up to it is late. */
  readonly start: StreamId;
  /** How often XGROUP SETID has set the position. */
  readonly resets: number;
}

export interface Consumer {
  readonly kind: "consumer";
  readonly group: string;
  readonly consumer: string;
  /** Its last attempt to read or claim, and its last success. Both in cluster time. */
  readonly seenMs: number;
  readonly activeMs: number | null;
}

export interface Late {
  readonly kind: "late";
  readonly group: string;
  readonly id: StreamId;
}

export interface Pending {
  readonly kind: "pending";
  readonly group: string;
  readonly id: StreamId;
  readonly consumer: string;
  readonly deliveredMs: number;
  readonly deliveries: number;
}

export type GroupMember = GroupState | Consumer | Late | Pending;

export type Kind = GroupMember["kind"];

const LETTERS = { group: "a", consumer: "c", late: "l", pending: "p" } as const;
const KINDS = Object.keys(LETTERS) as Kind[];

const TAG_CHARS = 16;
const SECTION_CHARS = GROUP_MARK.length + 1 + TAG_CHARS;

/** The prefix of all groups' positions. */
export const POSITIONS = GROUP_MARK + LETTERS.group;

export function isGroupMember(name: string): boolean {
  return name.startsWith(GROUP_MARK);
}

export function kindOf(name: string): Kind | undefined {
  return isGroupMember(name) ? KINDS.find((kind) => LETTERS[kind] === name[GROUP_MARK.length]) : undefined;
}

function tagOf(name: string): string {
  return hash("sha256", name, "base64url").slice(0, TAG_CHARS);
}

/** The prefix of a group's members of one kind. */
export function sectionOf(kind: Kind, group: string): string {
  return GROUP_MARK + LETTERS[kind] + tagOf(group);
}

export function consumerName(group: string, consumer: string): string {
  return sectionOf("consumer", group) + tagOf(consumer);
}

export function nameOf(member: GroupMember): string {
  if (member.kind === "consumer") return consumerName(member.group, member.consumer);
  return sectionOf(member.kind, member.group) + (member.kind === "group" ? "" : recordName(member.id, ""));
}

export function scoreOfConsumer(consumer: string): number {
  return 1 + parseInt(hash("sha256", consumer, "hex").slice(0, 13), 16);
}

/** 0 for any member of a stream but a pending record. */
export function scoreOf(name: string, value: Buffer): number {
  return kindOf(name) === "pending" ? scoreOfConsumer((decodeGroupMember(name, value) as Pending).consumer) : 0;
}

/** The name of the count of a section's members: of all, or of those with this score. */
export function tallyName(section: string, score?: number): string {
  return score === undefined ? section : `${section}:${score}`;
}

export function sectionOfTally(tally: string): string {
  return tally.slice(0, SECTION_CHARS);
}

/** The counts that include this member of a stream, apart from GROUP_MARK, which includes all members of groups. */
export function talliesOf({ id, score }: { readonly id: string; readonly score: number }): string[] {
  const kind = kindOf(id);
  const section = id.slice(0, SECTION_CHARS);
  if (kind === "pending") return [section, tallyName(section, score)];
  return kind === "consumer" ? [section] : [];
}

export function writeOf(member: GroupMember): MemberChange {
  return { kind: "set", name: Buffer.from(nameOf(member), "latin1"), value: encodeGroupMember(member) };
}

export function removalOf(member: GroupMember): MemberChange {
  return { kind: "remove", name: Buffer.from(nameOf(member), "latin1") };
}

const writer = new ByteWriter();

/** Each pending record repeats both names. */
const NAME_CHARS_MAX = 1_024;

/** Throws `too-large`. */
export function encodeGroupMember(member: GroupMember): Buffer {
  if (member.group.length > NAME_CHARS_MAX || ("consumer" in member && member.consumer.length > NAME_CHARS_MAX))
    throw new ConcordError("too-large", `the name of a consumer group or a consumer can have at most ${NAME_CHARS_MAX} characters`, {
      limit: "name-length",
    });
  writer.reset();
  writer.text(member.group);
  if (member.kind === "group") {
    for (const id of [member.position, member.start]) writer.text(recordName(id, ""));
    writeOptional(member.entriesRead);
    writer.varint(member.resets);
  } else if (member.kind === "consumer") {
    writer.text(member.consumer);
    writer.varint(member.seenMs);
    writeOptional(member.activeMs);
  } else if (member.kind === "pending") {
    writer.text(member.consumer);
    writer.varint(member.deliveredMs);
    writer.varint(member.deliveries);
  }
  return writer.copy();
}

function writeOptional(number: number | null): void {
  writer.uint8(Number(number !== null));
  if (number !== null) writer.varint(number);
}

export function decodeGroupMember(name: string, value: Uint8Array): GroupMember {
  const reader = new ByteReader(value);
  const text = (): string => reader.text(reader.left);
  const number = (): number => reader.varint(Number.MAX_SAFE_INTEGER);
  const optional = (): number | null => (reader.uint8() === 0 ? null : number());
  const kind = kindOf(name)!;
  const group = text();
  switch (kind) {
    case "group":
      return { kind, group, position: idInName(text()), start: idInName(text()), entriesRead: optional(), resets: number() };
    case "consumer":
      return { kind, group, consumer: text(), seenMs: number(), activeMs: optional() };
    case "late":
      return { kind, group, id: idInName(name.slice(SECTION_CHARS)) };
    case "pending":
      return { kind, group, id: idInName(name.slice(SECTION_CHARS)), consumer: text(), deliveredMs: number(), deliveries: number() };
  }
}

/** Concurrent positions count as the highest, unless one follows a later XGROUP SETID. */
export function joinStates(a: GroupState, b: GroupState): GroupState {
  if (a.resets !== b.resets) return a.resets > b.resets ? a : b;
  const isAhead = a.position === b.position ? (a.entriesRead ?? -1) > (b.entriesRead ?? -1) : a.position > b.position;
  return { ...(isAhead ? a : b), start: a.start < b.start ? a.start : b.start };
}

/** The member's value in a copy of its stream. The copy's records get new names, which must not look like late arrivals. */
export function copiedValue(name: string, value: Buffer): Buffer {
  if (kindOf(name) !== "group") return value;
  const state = decodeGroupMember(name, value) as GroupState;
  return encodeGroupMember({ ...state, start: state.position });
}

/** Throws `invalid` unless every node can read this member. */
export function checkGroupMember(name: string, value: Buffer): void {
  if (!isValid(name, value)) throw new ConcordError("invalid", "this is no part of a consumer group; create groups with XGROUP");
}

function isValid(name: string, value: Buffer): boolean {
  try {
    return nameOf(decodeGroupMember(name, value)) === name;
  } catch {
    return false;
  }
}
