/** Who this node is: its id and its name, as the data folder keeps them. */
import { isRenamedCopy } from "../cluster/replica/identity.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import { formatIncarnation, newIncarnation } from "../core/data/dot.ts";
import type { Log, Random } from "../core/ports.ts";
import { readNodeId, writeNodeId } from "../storage/node-id.ts";
import { readMembersFile, writeMembersFile } from "./members-file.ts";
import { primarySettingsOf, type NodeOptions } from "./options.ts";
import type { NodePart } from "./parts.ts";

const NAMELESS_SPOKE =
  "This node cannot be dialled and has no --id. Its hub may take it for the replacement of an absent node with the same address, and remove collections whose TTL that node has extended. Give each site its own --id";

/** `mayBeSpoke`: the node runs in the default mode. Elsewhere all nodes can dial each other, so copies of a folder meet. */
export async function openNodeId({ folder, name, join = [] }: NodeOptions, mayBeSpoke: boolean, random: Random, log: Log) {
  if (folder === undefined) return undefined;
  const former = await readNodeId(folder, random);
  const saved = readMembersFile(folder);
  if (!mayBeSpoke || !isRenamedCopy(saved, name, join.length > 0)) return former;
  const id = newIncarnation(random);
  await writeNodeId(folder, id);
  const advice = `If ${saved!.name} will not run again, run: concord forget ${formatIncarnation(former)}`;
  log.write("warn", `This folder last ran as ${saved!.name}, so this node takes it for a copy and joins as a new member. ${advice}`);
  return id;
}

/** Saves the node id, the member list and `--primary` for the next start. */
export function keepIdentity(options: NodeOptions, { members, membership, primary }: Replica, log: Log): NodePart {
  const { folder, name } = options;
  // Voters have their own record.
  const primaryName = primary?.voterExtras === undefined ? primarySettingsOf(options)?.name : undefined;
  const saveMembers = (): void => {
    if (folder !== undefined) writeMembersFile(folder, { ...members.remembered, name, primaryName }, log);
  };
  const saved = folder === undefined ? undefined : readMembersFile(folder);
  if (saved !== undefined && saved.primaryName !== primaryName) saveMembers();
  let isWarned = false;
  return {
    onEvent(event) {
      if (event.kind === "members-changed") saveMembers();
      if (event.kind === "id-renewed" && folder !== undefined)
        writeNodeId(folder, event.id).catch((error: unknown) => log.write("warn", `could not save the new node id: ${String(error)}`));
    },
    onTick() {
      if (name !== undefined || isWarned || !membership.peers().some(({ isHub }) => isHub === true)) return;
      isWarned = true;
      log.write("warn", NAMELESS_SPOKE);
    },
    // The list may have changed since the last tick.
    close: async () => saveMembers(),
  };
}
