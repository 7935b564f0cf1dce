/** Turns a whole JSON value that a client writes into the changes that make a collection equal to it. */
import type { Dot } from "../data/dot.ts";
import type { MemberChange } from "../interface/collections.ts";
import type { Expiries } from "../policy/policy.ts";
import { canonicalPart } from "../policy/slices.ts";
import { textOfBytes, valueJson } from "./member-json.ts";
import { ALL_BY_NAME, type Held, type Source } from "./source.ts";
import { isCovered } from "./state.ts";

export interface Wanted {
  readonly members: readonly Held[];
  /** What the client had read, as a version vector. By default it has seen all members. */
  readonly seen: readonly Dot[] | undefined;
  /** The positions of the members to write, if the client has named them. */
  readonly changed?: readonly number[] | undefined;
  /** Expiry times by field name; 0 means never. These fields are written even if their value is unchanged. */
  readonly expiries?: Expiries | undefined;
  /** Whether the client had read the member with this value, and another write has removed or replaced it since. */
  wasOvertaken(member: Held): boolean;
}

/** Members that the client sends back unchanged are not written, and members that it has not seen are not removed. */
export function differenceTo(current: Source, wanted: Wanted, nowMs: number): MemberChange[] {
  const { seen, changed, expiries } = wanted;
  const wasSeen = ({ origin }: Held): boolean => seen === undefined || (origin?.dots.every((dot) => isCovered(seen, dot)) ?? true);
  if (current.type === "list") return listDifference([...current.walk(ALL_BY_NAME)], wanted.members, wasSeen);
  const members = new Map(wanted.members.map((member) => [member.id, member]));
  const changes: MemberChange[] = [];
  for (const old of current.walk(ALL_BY_NAME)) if (!members.has(old.id) && wasSeen(old)) changes.push({ kind: "remove", name: old.name });
  for (const member of changed?.flatMap((at) => wanted.members[at] ?? []) ?? members.values()) {
    const { name, score, json } = member;
    const old = current.get(member.id);
    const expiresAtMs = expiries?.get(textOfBytes(name));
    const isUnchanged = old !== undefined && wasSeen(old) ? isSame(current, old, member) : wanted.wasOvertaken(member);
    if (changed === undefined && expiresAtMs === undefined && isUnchanged) continue;
    changes.push({ kind: "set", name, score, json, ttlMs: (expiresAtMs ?? 0) === 0 ? undefined : Math.max(1, expiresAtMs! - nowMs) });
  }
  return changes;
}

export function isSame({ type }: Pick<Source, "type">, a: Held, b: Held): boolean {
  const [first, second] = [valueJson(type, a), valueJson(type, b)];
  return first === second || canonicalPart(first) === canonicalPart(second);
}

/** Keeps the elements that start the wanted list in order, and pushes the rest. That covers removals anywhere and appending. */
function listDifference(current: readonly Held[], wanted: readonly Held[], wasSeen: (member: Held) => boolean): MemberChange[] {
  const changes: MemberChange[] = [];
  let kept = 0;
  for (const old of current.filter(wasSeen)) {
    if (kept < wanted.length && isSame({ type: "list" }, old, wanted[kept]!)) kept++;
    else changes.push({ kind: "remove", name: old.name });
  }
  return [...changes, ...wanted.slice(kept).map(({ value, json }): MemberChange => ({ kind: "push", end: "right", value, json }))];
}
