/** Conflicts in single members of a collection: the alternatives that they give, and the changes that resolve them. */
import type { Dot } from "../data/dot.ts";
import type { CollectionType, MemberChange } from "../interface/collections.ts";
import { isSentBack } from "../json/json-parts.ts";
import { additionOf } from "./changes.ts";
import { idOf } from "./ids.ts";
import { valueJson } from "./member-json.ts";
import { ChangedSource, sourceOf, type Contest, type Held, type MemberSource, type Written } from "./source.ts";
import { take } from "./view.ts";

/** A read examines this many contested members. Further ones appear when those are resolved. */
const CONTESTS_MAX = 100;

export interface Contests {
  readonly first: readonly Contest[];
  readonly hasMore: boolean;
  /** The member with the most values. Its writes name the alternatives. */
  readonly longest: Contest;
}

export function contestsIn(source: MemberSource): Contests {
  const found = take(source.contests?.() ?? [], CONTESTS_MAX + 1);
  const first = found.slice(0, CONTESTS_MAX);
  const longest = first.reduce((most, values) => (values.length > most.length ? values : most), []);
  return { first, hasMore: found.length > CONTESTS_MAX, longest };
}

/** Alternative n has the nth value of each contested member, or its visible one. `isPartial` leaves out all other members. */
export function alternativesIn(
  source: MemberSource,
  { first, longest }: Contests,
  isPartial: boolean,
): { readonly source: MemberSource; readonly write: Written }[] {
  return longest.map(({ write }, at) => {
    const members = first.map((values) => values[at] ?? values[0]!);
    if (isPartial) return { source: sourceOf(source.type, members), write: write! };
    const changed = new ChangedSource(source);
    for (const member of members) changed.set(member.id, source.get(member.id), member);
    return { source: changed, write: write! };
  });
}

export interface Resolution {
  /** The members of the value that the client has written. */
  readonly members: readonly Held[];
  /** What it takes to make the collection equal to that value. */
  readonly changes: readonly MemberChange[];
  readonly hasSeen: (dot: Dot) => boolean;
  readonly nowMs: number;
}

/** The changes, with each chosen value written again, even if it is the visible one. It keeps its own bytes and deadline. */
export function withChoices(source: MemberSource, { members, changes, hasSeen, nowMs }: Resolution): MemberChange[] {
  const { type } = source;
  const idIn = (change: MemberChange): string | undefined => ("name" in change ? idOf(type, change.name) : undefined);
  const changed = new Set(changes.map(idIn));
  const written = new Map(members.map((member) => [member.id, member]));
  const chosen = new Map<string | undefined, Held>();
  for (const values of contestsIn(source).first) {
    const seen = values.filter(({ write }) => hasSeen(write!.dot));
    const { id } = values[0]!;
    // The JSON of a list has no ids. Any other choice than the visible one has removed the element, and added a new one.
    const choice = type === "list" ? seen.find(() => !changed.has(id)) : seen.find((value) => isChosen(type, value, written.get(id)));
    if (seen.length > 1 && choice !== undefined) chosen.set(id, choice);
  }
  // As an addition to a list, an element would be pushed.
  const rewrites = Array.from(chosen.values(), (member) => additionOf(type === "list" ? "hash" : type, member, nowMs));
  return [...changes.filter((change) => !chosen.has(idIn(change))), ...rewrites];
}

function isChosen(type: CollectionType, value: Held, written: Held | undefined): boolean {
  return written !== undefined && isSentBack(valueJson(type, written), valueJson(type, value));
}
