/** The members of consumer groups as elements of their stream's JSON ("As JSON" in examples/manual/collections.md). */
import { formatStreamId, parseStreamId, type StreamId } from "../stream-records.ts";
import type { GroupMember } from "./group-members.ts";

export function groupMemberJson(member: GroupMember): string {
  const { group } = member;
  switch (member.kind) {
    case "group":
      return JSON.stringify({ group, lastDeliveredId: formatStreamId(member.position), entriesRead: member.entriesRead });
    case "consumer":
      return JSON.stringify({ group, consumer: member.consumer, seenMs: member.seenMs, activeMs: member.activeMs });
    case "late":
      return JSON.stringify({ group, late: formatStreamId(member.id) });
    case "pending": {
      const { id, consumer, deliveredMs, deliveries } = member;
      return JSON.stringify({ group, pending: formatStreamId(id), consumer, deliveredMs, deliveries });
    }
  }
}

/** Undefined if the object has another shape. `spell` gives a name its one spelling. */
export function groupMemberOfJson(json: string, spell = (name: string): string => name): GroupMember | undefined {
  const given = JSON.parse(json) as Record<string, unknown>;
  const nameIn = (value: unknown): string | undefined => (typeof value === "string" ? spell(value) : undefined);
  const group = nameIn(given.group);
  const consumer = nameIn(given.consumer);
  const id = idIn(given.lastDeliveredId ?? given.late ?? given.pending);
  const { entriesRead, seenMs, activeMs, deliveredMs, deliveries } = given;
  if (group === undefined) return undefined;
  switch (Object.keys(given).sort().join()) {
    case "entriesRead,group,lastDeliveredId":
      if (id === undefined || (entriesRead !== null && !isCount(entriesRead))) return undefined;
      return { kind: "group", group, position: id, entriesRead, start: id, resets: 0 };
    case "activeMs,consumer,group,seenMs":
      if (consumer === undefined || !isCount(seenMs) || (activeMs !== null && !isCount(activeMs))) return undefined;
      return { kind: "consumer", group, consumer, seenMs, activeMs };
    case "group,late":
      return id === undefined ? undefined : { kind: "late", group, id };
    case "consumer,deliveredMs,deliveries,group,pending":
      if (id === undefined || consumer === undefined || !isCount(deliveredMs) || !isCount(deliveries)) return undefined;
      return { kind: "pending", group, id, consumer, deliveredMs, deliveries };
    default:
      return undefined;
  }
}

function idIn(value: unknown): StreamId | undefined {
  return typeof value === "string" ? parseStreamId(value) : undefined;
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
