/** What the commands of consumer groups share. */
import { groupOf, type Group } from "../../../../core/collections/groups/group.ts";
import { writeOf } from "../../../../core/collections/groups/group-members.ts";
import { textOfBytes } from "../../../../core/collections/member-json.ts";
import type { StreamId } from "../../../../core/collections/stream-records.ts";
import { recordRange } from "../../../../core/collections/stream.ts";
import type { Collection, CollectionMember, MemberChange } from "../../../../core/interface/collections.ts";
import { ENTRY_OVERHEAD_BYTES } from "../../../../core/rows/disk-space.ts";
import type { CommandContext } from "../../command.ts";
import { clientKey } from "../../databases.ts";
import { CommandError } from "../../reply.ts";
import { parseIndex } from "../command-kinds.ts";

/** Throws NOGROUP, with `suffix` at the end of the message. */
export function requireGroup(stream: Collection, key: Buffer, name: Buffer, suffix = ""): Group {
  const group = groupOf(stream, textOfBytes(name));
  if (group !== undefined) return group;
  throw new CommandError(`NOGROUP No such key '${String(clientKey(key))}' or consumer group '${String(name)}'${suffix}`);
}

/** Like `requireGroup`, in the words that Redis uses when the stream is known to exist. */
export function requireGroupOfKey(stream: Collection, key: Buffer, name: Buffer): Group {
  const group = groupOf(stream, textOfBytes(name));
  if (group !== undefined) return group;
  throw new CommandError(`NOGROUP No such consumer group '${String(name)}' for key name '${String(clientKey(key))}'`);
}

/** More than one if several nodes have used the id concurrently. */
export function recordsAt(stream: Collection, id: StreamId): CollectionMember[] {
  return [...stream.members(recordRange(id, id))];
}

/** The pending entries of this many records fit into the reserve of a full disk. */
const FULL_DISK_COUNT = 250;

/** How many records a command may make pending, of the `count` that it wants. */
export function storableCount({ keyspace }: CommandContext, stream: Collection, count: number): number {
  const entries = Math.min(count, stream.count);
  return entries <= FULL_DISK_COUNT || keyspace.kv.hasSpace(2 * entries * ENTRY_OVERHEAD_BYTES) ? count : FULL_DISK_COUNT;
}

/** A consumer that polls in vain would otherwise cause a write each time. */
const SEEN_EVERY_MS = 100;

/** Creates the consumer or updates its times. `isActive`: it has been given pending records. */
export function visitOf(group: Group, consumer: string, nowMs: number, isActive: boolean): MemberChange[] {
  const known = group.consumer(consumer);
  if (!isActive && known !== undefined && nowMs - known.seenMs < SEEN_EVERY_MS) return [];
  const activeMs = isActive ? nowMs : (known?.activeMs ?? null);
  return [writeOf({ kind: "consumer", group: group.state.group, consumer, seenMs: nowMs, activeMs })];
}

/** Like `parseIndex`, with Redis's message for this argument. */
export function parseNumber(arg: Buffer, message: string): number {
  if (!/^-?\d{1,19}$/.test(arg.toString("latin1"))) throw new CommandError(`ERR ${message}`);
  return parseIndex(arg);
}
