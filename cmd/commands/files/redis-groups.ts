/** Reads the consumer groups of a Redis stream as elements of the stream's JSON. */
import { groupMemberJson } from "../../../lib/core/collections/groups/json.ts";
import { nameOf, type GroupMember } from "../../../lib/core/collections/groups/group-members.ts";
import { textOfBytes } from "../../../lib/core/collections/member-json.ts";
import { parseStreamId } from "../../../lib/core/collections/stream-records.ts";

type Send = (...words: readonly (string | Buffer)[]) => Promise<unknown>;

type Fields = ReadonlyMap<string, unknown>;

/** In the order in which a node lists them, so that a repeated import finds the stream unchanged. */
export async function groupElementsOf(send: Send, key: Buffer): Promise<string[]> {
  if (((await send("XINFO", "GROUPS", key)) as unknown[]).length === 0) return [];
  // Only this form gives points in time, and all groups at one instant.
  const groups = fieldsIn(await send("XINFO", "STREAM", key, "FULL", "COUNT", "0")).get("groups") as unknown[];
  const named = groups.flatMap((group) => membersOf(fieldsIn(group))).map((member) => [nameOf(member), member] as const);
  return named.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, member]) => groupMemberJson(member));
}

function fieldsIn(reply: unknown): Fields {
  return new Map((reply as unknown[]).flatMap((name, at, all) => (at % 2 === 0 ? [[String(name), all[at + 1]] as const] : [])));
}

/** Redis gives -1 or nil for a number that it does not know. It has `entries-read` since 7.0, and `active-time` since 7.2. */
function numberIn(reply: unknown): number | null {
  return typeof reply === "number" && reply >= 0 ? Math.min(reply, Number.MAX_SAFE_INTEGER) : null;
}

function membersOf(fields: Fields): GroupMember[] {
  const group = textOfBytes(fields.get("name") as Buffer);
  const position = parseStreamId(String(fields.get("last-delivered-id")))!;
  const consumers = (fields.get("consumers") as unknown[]).map(fieldsIn).map((one): GroupMember => {
    const consumer = textOfBytes(one.get("name") as Buffer);
    const seenMs = numberIn(one.get("seen-time")) ?? 0;
    return { kind: "consumer", group, consumer, seenMs, activeMs: one.has("active-time") ? numberIn(one.get("active-time")) : seenMs };
  });
  const pending = (fields.get("pending") as [Buffer, Buffer, number, number][]).map(([id, owner, time, count]): GroupMember => {
    const deliveredMs = numberIn(time) ?? 0;
    const deliveries = numberIn(count) ?? 1;
    return { kind: "pending", group, id: parseStreamId(String(id))!, consumer: textOfBytes(owner), deliveredMs, deliveries };
  });
  const entriesRead = numberIn(fields.get("entries-read"));
  return [{ kind: "group", group, position, entriesRead, start: position, resets: 0 }, ...consumers, ...pending];
}
