/** What a node knows of the other members, in a file of its data folder: after a restart it finds them also when those it was told of are away. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../core/ports.ts";
import { decodeRemembered, encodeRemembered, type Remembered } from "../core/wire/member-gossip.ts";
import { keepFile } from "./state-file.ts";

export const MEMBERS_FILE = "concord-members.json";

export function readMembersFile(folder: string): Remembered | undefined {
  try {
    return decodeRemembered(readFileSync(join(folder, MEMBERS_FILE), "utf8"));
  } catch {
    return undefined;
  }
}

/** Some hundred bytes for each member, and rarely. */
export function writeMembersFile(folder: string, remembered: Remembered, log: Log): void {
  keepFile(join(folder, MEMBERS_FILE), encodeRemembered(remembered), "the members", log);
}
