/**
 * The members that a backup names, its own node included. A restore leaves them in the folder, and the first start keeps expired
 * collections for them (lib/cluster/expiry/PROTOCOL.md). They are not in the member list's file, which would mean that the folder has run.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { incarnationIn } from "../../core/data/dot.ts";
import { MEMBERS_MAX, type BackedUpMember } from "../../core/wire/member-gossip.ts";

export const RESTORED_MEMBERS_FILE = "concord-restored-members.json";

/** The valid entries of a list from a file. Their ids are hexadecimal. */
export function membersIn(list: unknown): BackedUpMember[] {
  const isValid = (member: Partial<BackedUpMember> | null): member is BackedUpMember =>
    typeof member?.name === "string" && /^[0-9a-f]{16}$/.test(String(member.id));
  return Array.isArray(list) ? list.filter(isValid).slice(0, MEMBERS_MAX) : [];
}

export function readRestoredMembers(folder: string): BackedUpMember[] {
  try {
    const members = membersIn(JSON.parse(readFileSync(join(folder, RESTORED_MEMBERS_FILE), "utf8")));
    return members.map(({ id, name }) => ({ id: incarnationIn(id), name }));
  } catch {
    return [];
  }
}
