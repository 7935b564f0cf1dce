/** What nodes tell each other so that a member which reaches two others can relay between them (lib/cluster/membership/relays.ts). */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { MEMBERS_MAX } from "./member-gossip.ts";

export interface Reach {
  /** Whether each member is up at the sender, in the order of their ids. Valid only for a receiver with the same member list. */
  readonly members: readonly boolean[];
  /** The sender cannot reach some members, so it wants to know at once when the receiver's reach changes. */
  readonly seeksRelay: boolean;
  /** The sender cannot rely on its neighbours, so the receiver is to treat it as one. */
  readonly isDependent: boolean;
}

/** The members to which a relay forwards a message: only these, or all but these. */
export interface Recipients {
  readonly are: "only" | "all-but";
  readonly ids: readonly string[];
}

export const NOBODY: Recipients = { are: "only", ids: [] };
export const EVERYBODY: Recipients = { are: "all-but", ids: [] };

export function isRecipient({ are, ids }: Recipients, id: string): boolean {
  return ids.includes(id) === (are === "only");
}

/** One bit for each flag. */
function writeFlags(writer: ByteWriter, flags: readonly boolean[]): void {
  for (let at = 0; at < flags.length; at += 8)
    writer.uint8(flags.slice(at, at + 8).reduce((byte, is, bit) => byte | (Number(is) << bit), 0));
}

/** Enough for a member list with its former members. */
const FLAG_BYTES_MAX = 128;

/** Reads to the end of the field. Further flags fill the last byte, and are false. */
function readFlags(reader: ByteReader): boolean[] {
  const bytes = Array.from({ length: Math.min(reader.left, FLAG_BYTES_MAX) }, () => reader.uint8());
  return bytes.flatMap((byte) => Array.from({ length: 8 }, (_, bit) => ((byte >> bit) & 1) === 1));
}

export function writeReach(writer: ByteWriter, { members, seeksRelay, isDependent }: Reach): void {
  writeFlags(writer, [seeksRelay, isDependent, ...members]);
}

export function readReach(reader: ByteReader): Reach {
  const [seeksRelay = false, isDependent = false, ...members] = readFlags(reader);
  return { members, seeksRelay, isDependent };
}

export function writeRecipients(writer: ByteWriter, { are, ids }: Recipients): void {
  writer.varint(2 * ids.length + (are === "only" ? 0 : 1));
  for (const id of ids) writer.fixedChars(id);
}

export function readRecipients(reader: ByteReader): Recipients {
  const head = reader.varint(2 * MEMBERS_MAX + 1);
  return { are: head % 2 === 0 ? "only" : "all-but", ids: Array.from({ length: head >> 1 }, () => reader.fixedChars(8)) };
}
