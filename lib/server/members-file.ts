/** Stores the member list in the data folder, so that a restarted node finds the cluster even if its configured peers are down. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../core/ports.ts";
import { decodeRemembered, encodeRemembered, isFromBackup, type Remembered, type SavedMember } from "../core/wire/member-gossip.ts";
import { writeStateFile } from "./state-file.ts";

export const MEMBERS_FILE = "concord-members.json";

export function readMembersFile(folder: string): Remembered | undefined {
  try {
    return decodeRemembered(readFileSync(join(folder, MEMBERS_FILE), "utf8"));
  } catch {
    return undefined;
  }
}

/** The current members that the folder's node has met, or has heard of from another. */
export function membersMetIn(folder: string): SavedMember[] {
  return readMembersFile(folder)?.members.filter((row) => row.belongs === "here" && !isFromBackup(row)) ?? [];
}

/** Synchronous: the file has a few hundred bytes per member and rarely changes. */
export function writeMembersFile(folder: string, remembered: Remembered, log: Log): void {
  writeStateFile(join(folder, MEMBERS_FILE), encodeRemembered(remembered), "the member list", log);
}
