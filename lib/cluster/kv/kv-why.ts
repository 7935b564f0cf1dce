/**
 * Explains a key's visible value: which writes the key holds, what they replaced, which merge policy chose among them, and which nodes hold
 * them.
 *
 * Nothing is stored for this purpose. It uses the current siblings and the node's in-memory list of recent removals.
 */
import { additionsIn, memberIn, memberKey, placeOf, REMOVAL_MARK } from "../../core/collections/entries.ts";
import { isHashed } from "../../core/collections/ids.ts";
import { isGroupMember, kindOf } from "../../core/collections/groups/group-members.ts";
import { textOfBytes, valueJson } from "../../core/collections/member-json.ts";
import type { Held as HeldMember } from "../../core/collections/source.ts";
import { formatStreamId, HEAD_NAME, idInName } from "../../core/collections/stream-records.ts";
import { Stream } from "../../core/collections/stream.ts";
import { COUNTER_MAX, formatDot, includesDot, type Dot } from "../../core/data/dot.ts";
import { byTime, isExpired, type Sibling, type Siblings } from "../../core/data/entry.ts";
import { isTerm, withoutTerms } from "../../core/data/lives.ts";
import { isMemberKey, membersPrefix } from "../../core/data/reserved-keys.ts";
import { COLLECTION_TYPES, TYPE_NAMES, type Collection, type CollectionType } from "../../core/interface/collections.ts";
import type { KvHolder, KvValue, KvWhy, KvWhyGone, KvWhyWrite } from "../../core/interface/kv.ts";
import { isTextType } from "../../core/json/text.ts";
import { indexAt, keyOfRow, type EntryKey } from "../../core/data/layout.ts";
import { readPastDamage } from "../../core/rows/walk.ts";
import type { Held } from "../../core/interface/output.ts";
import { concurrentHyperLogLogs } from "../../core/policy/hyperloglog.ts";
import { show as shownBy } from "../../core/policy/policy.ts";
import type { PolicyName } from "../../core/policy/names.ts";
import { seenOf } from "../../core/policy/stored.ts";
import type { Removal } from "../../core/store/removals.ts";
import type { Store } from "../../core/store/store.ts";
import type { Peer } from "../replica/replica.ts";
import { KvView, show, type ShowOptions } from "./kv-view.ts";

/** The maximum number of replaced values listed. */
const GONE_MAX = 100;

/** The writes of a collection's members are listed up to these limits. */
const MEMBERS_MAX = 100;
const MEMBER_BYTES_MAX = 1024 * 1024;

interface MemberWrites {
  readonly writes: readonly KvWhyWrite[];
  readonly isPartial: boolean;
}

const EXPLANATIONS: Readonly<Record<PolicyName, string>> = {
  latest: "the value with the latest time is shown; if the times are equal, the node with the greater name wins",
  siblings: "the policy of the key is siblings: a read returns all values, the latest first",
  max: "the policy of the key is max: the greatest number is shown",
  min: "the policy of the key is min: the smallest number is shown",
  fields: "fields: each property shows its latest write, unless a write that had seen it removed it",
  union: "union: every added element is shown, unless a write that had seen it removed it",
  counter: "counter: the sum of the increments of all nodes",
  agreed: "the policy of the key is agreed, and this node is alone: the last write is shown",
};

export interface WhyAbout {
  readonly showing: ShowOptions;
  readonly key: EntryKey;
  readonly siblings: Siblings;
  /** The collections of other types than the visible value. */
  readonly hidden: readonly Collection[];
  readonly store: Store;
}

export function explain(about: WhyAbout): KvWhy {
  const { showing, key, siblings, hidden, store } = about;
  const shown = show(showing, key, siblings);
  const removedMembers = store.recentRemovals.under(membersPrefix(key)).filter(isOfMember);
  const gone = [
    ...removedMembers.sort((a, b) => (a.written?.stamp.ms ?? 0) - (b.written?.stamp.ms ?? 0)),
    ...store.recentRemovals.of(key),
  ].filter(({ written }) => written === undefined || !isTerm(written));
  const members = [shown?.collection ?? [], hidden].flat().map((collection) => memberWrites(about, collection, gone));
  const writes = [...withoutTerms(siblings)]
    .sort((a, b) => byTime(b, a))
    .map((sibling): KvWhyWrite => {
      const expired = isExpired(sibling, showing.nowMs);
      // Show an expired value as it was just before it expired.
      const atMs = expired ? sibling.expiresAtMs - 1 : showing.nowMs;
      const alone = shownBy(showing.policies.of(key), [sibling], atMs)!;
      return {
        value: new KvView(showing, key, siblings, alone),
        isExpired: expired,
        replaced: replacedBy(sibling, gone),
        seen: seenOf(sibling),
      };
    });
  const goneLast = gone
    .slice(-GONE_MAX)
    .reverse()
    .map((removal) => ({ ...goneOf(removal), byWriter: removerOf(removal, gone, store) }));
  const rule =
    shown !== undefined && hidden.length > 0 ? becauseOfTypes(shown, hidden) : becauseOf(shown, withoutTerms(siblings), showing.nowMs);
  const { names = [] } = shown?.contested ?? {};
  const contested =
    names.length === 0 ? "" : `; the latest of several values is shown for ${names.map((name) => JSON.stringify(name)).join(", ")}`;
  const because = rule + contested + (members.some(({ isPartial }) => isPartial) ? "; only the first members are listed" : "");
  return { shown, because, writes: [...members.flatMap((some) => some.writes), ...writes], gone: goneLast };
}

function becauseOfTypes({ collection }: KvValue, hidden: readonly Collection[]): string {
  const winner = collection === undefined ? "string" : TYPE_NAMES[collection.type];
  const losers = hidden.map(({ type }) => `a ${TYPE_NAMES[type]}`).join(" and ");
  return `the ${winner} hides ${losers}: of concurrent types, the first of string, hash, set, sorted set, list and stream is shown`;
}

function replacedBy(sibling: Sibling, gone: readonly Removal[]): string[] {
  return gone.filter(({ by }) => includesDot(by, sibling.dot)).map(({ dot }) => formatDot(dot));
}

function memberWrites({ showing, key, store }: WhyAbout, collection: Collection, gone: readonly Removal[]): MemberWrites {
  const { type } = collection;
  const writes: KvWhyWrite[] = [];
  let index = 0;
  let bytes = 0;
  for (const { id, name } of collection.members() as Iterable<HeldMember>) {
    const member = type === "list" ? String(index) : labelOf(type, name);
    const held = store.read(memberKey(key, type, id));
    for (const latest of additionsIn(held)) {
      const value = Buffer.from(valueJson(type, memberIn(type, id, [latest], 0)!));
      const view = new KvView(showing, key, [latest], { contentType: "", value, rule: "latest", latest, merged: [latest] });
      writes.push({
        member,
        value: view,
        isExpired: isExpired(latest, showing.nowMs),
        replaced: replacedBy(latest, gone),
        seen: undefined,
      });
      bytes += name.length + value.length;
    }
    if (++index >= MEMBERS_MAX || bytes > MEMBER_BYTES_MAX) break;
  }
  writes.sort(({ value: a }, { value: b }) => b.writtenMs - a.writtenMs || b.writtenTick! - a.writtenTick!);
  return { writes, isPartial: index < collection.count };
}

function labelOf(type: CollectionType, name: Buffer): string {
  const text = textOfBytes(name);
  if (type !== "stream") return text;
  if (isGroupMember(text)) return `consumer groups: ${kindOf(text)}`;
  return text === HEAD_NAME ? "last id" : formatStreamId(idInName(text));
}

/** Leaves out deadlines and removal marks. */
function isOfMember({ key, written }: Removal): boolean {
  return COLLECTION_TYPES.some((type) => type === placeOf(key).part) && written?.contentType !== REMOVAL_MARK.contentType;
}

/** A deletion stores no name. Its author is known if that is this node, or if another write of the same incarnation is still here. */
function removerOf({ dot, by: [only, ...others] }: Removal, gone: readonly Removal[], store: Store): string | undefined {
  if (only === undefined || others.length > 0 || includesDot([only], dot)) return undefined;
  const { incarnation } = only;
  if (incarnation === store.incarnation) return store.options.name;
  const { rows } = readPastDamage(store.reader, indexAt(incarnation, 0), indexAt(incarnation, COUNTER_MAX), 1);
  const held = rows.flatMap(({ value }) => store.read(keyOfRow(value)));
  const known = [...held, ...gone.map((one) => ({ ...one.written, dot: one.dot }))];
  return known.find((one) => one.dot.incarnation === incarnation)?.writer;
}

function goneOf(removal: Removal): KvWhyGone {
  const { dot, key, by, written } = removal;
  const about = {
    dot: formatDot(dot),
    writer: written?.writer,
    writtenMs: written?.stamp.ms,
    by: by.map((write: Dot) => formatDot(write)),
  };
  if (isMemberKey(key)) return { ...about, ...goneMemberOf(removal) };
  const { contentType = "", value } = written ?? {};
  // Values that merge by parts are stored in an internal format, which is not shown.
  return { ...about, held: value !== undefined && (contentType === "" || isTextType(contentType)) ? { contentType, value } : undefined };
}

function goneMemberOf({ dot, key, written }: Removal): Pick<KvWhyGone, "member" | "held"> {
  const { part, id } = placeOf(key);
  const type = part as CollectionType;
  const old = written?.value && memberIn(type, id, [{ ...written, value: written.value, dot, expiresAtMs: 0, digest: "" }], 0);
  const member = type === "list" || isHashed(type, id) ? "" : labelOf(type, Buffer.from(id, "latin1"));
  return { member, held: old && { contentType: "", value: Buffer.from(valueJson(type, old)) } };
}

function becauseOf(shown: KvValue | undefined, siblings: Siblings, nowMs: number): string {
  if (shown === undefined) return siblings.length === 0 ? "the key holds nothing" : "all values of the key have expired";
  if (shown.collection !== undefined) {
    const { type, count } = shown.collection;
    const size = type === "stream" ? new Stream(shown.collection).length : count;
    return `a ${TYPE_NAMES[type]} of ${size}: each member is a write of its own, and stays until a write that has seen it removes it`;
  }
  const live = siblings.filter((sibling) => !isExpired(sibling, nowMs));
  const isMerged = shown.rule === "fields" || shown.rule === "union" || shown.rule === "counter";
  const isExtreme = (shown.rule === "max" || shown.rule === "min") && live.some(({ digest }) => digest !== live[0]!.digest);
  if (isMerged || isExtreme || shown.siblings > 1) return EXPLANATIONS[shown.rule];
  if (concurrentHyperLogLogs(live).length > 0) return `${live.length} writes hold HyperLogLogs, which are shown as their union`;
  return live.length === 1 ? "it is the only value that the key holds" : `${live.length} writes hold equal values, which count as one`;
}

export function holdersOf(
  self: { readonly name: string; readonly address: string },
  own: Omit<Held, "peer">,
  members: readonly Peer[],
  held: readonly Held[],
): KvHolder[] {
  const writesOf = ({ dots }: typeof own): string[] => dots.map((dot) => formatDot(dot));
  const peers = members.map(({ address, name, isUp }): KvHolder => {
    const theirs = held.find(({ peer }) => peer === address);
    const holds = theirs === undefined ? (isUp ? "unknown" : "away") : compareWrites(own, theirs);
    return { name: name === "" ? address : name, address, holds, writes: theirs && writesOf(theirs) };
  });
  return [{ name: self.name, address: self.address, holds: "here", writes: writesOf(own) }, ...peers];
}

function compareWrites(own: Omit<Held, "peer">, { dots, memberSum }: Held): "same" | "other" | "nothing" {
  if (own.memberSum === memberSum && own.dots.length === dots.length && own.dots.every((dot) => includesDot(dots, dot))) return "same";
  return dots.length === 0 && memberSum === undefined ? "nothing" : "other";
}
