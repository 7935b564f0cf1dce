/**
 * Explains a key's visible value: which writes the key holds, what they replaced, which merge policy chose among them, and which nodes hold
 * them.
 *
 * Nothing is stored for this purpose. It uses the current siblings and the node's in-memory list of recent removals.
 */
import { formatDot, includesDot, type Dot } from "../../core/data/dot.ts";
import { byTime, dotsOf, isExpired, type Siblings } from "../../core/data/entry.ts";
import type { KvHolder, KvValue, KvWhy, KvWhyGone, KvWhyWrite } from "../../core/interface/kv.ts";
import { isTextType } from "../../core/json/text.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Held } from "../../core/interface/output.ts";
import { show as shownBy } from "../../core/policy/policy.ts";
import type { PolicyName } from "../../core/policy/names.ts";
import { seenOf } from "../../core/policy/stored.ts";
import type { Removal } from "../../core/store/removals.ts";
import type { Member } from "../replica/replica.ts";
import { KvView, show, type ShowOptions } from "./kv-view.ts";

/** The maximum number of replaced values listed. */
const GONE_MAX = 100;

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
  readonly gone: readonly Removal[];
}

export function explain({ showing, key, siblings, gone }: WhyAbout): KvWhy {
  const shown = show(showing, key, siblings);
  const own =
    shown?.collection !== undefined && siblings.length === 0 ? [{ value: shown, isExpired: false, replaced: [], seen: undefined }] : [];
  const writes = [...siblings]
    .sort((a, b) => byTime(b, a))
    .map((sibling): KvWhyWrite => {
      const expired = isExpired(sibling, showing.nowMs);
      // Show an expired value as it was just before it expired.
      const atMs = expired ? sibling.expiresAtMs - 1 : showing.nowMs;
      const alone = shownBy(showing.policies.of(key), [sibling], atMs)!;
      const replaced = gone.filter(({ by }) => includesDot(by, sibling.dot)).map(({ dot }) => formatDot(dot));
      return { value: new KvView(showing, key, siblings, alone), isExpired: expired, replaced, seen: seenOf(sibling) };
    });
  const goneLast = gone.slice(-GONE_MAX).reverse().map(goneOf);
  return { shown, because: becauseOf(shown, siblings, showing.nowMs), writes: [...own, ...writes], gone: goneLast };
}

function goneOf({ dot, by, written }: Removal): KvWhyGone {
  const { contentType = "", value } = written ?? {};
  // Values that merge by parts are stored in an internal format, which is not shown.
  const held = value !== undefined && (contentType === "" || isTextType(contentType)) ? { contentType, value } : undefined;
  return { dot: formatDot(dot), writer: written?.writer, writtenMs: written?.stamp.ms, held, by: by.map((write: Dot) => formatDot(write)) };
}

function becauseOf(shown: KvValue | undefined, siblings: Siblings, nowMs: number): string {
  if (shown === undefined) return siblings.length === 0 ? "the key holds nothing" : "all values of the key have expired";
  if (shown.collection !== undefined) {
    const { type, count } = shown.collection;
    return `a ${type === "zset" ? "sorted set" : type} of ${count}: each member is a write of its own, and stays until a write that has seen it removes it`;
  }
  const isMerged = shown.rule === "fields" || shown.rule === "union" || shown.rule === "counter";
  if (isMerged || shown.siblings > 1) return EXPLANATIONS[shown.rule];
  const live = siblings.filter((sibling) => !isExpired(sibling, nowMs)).length;
  return live === 1 ? "it is the only value that the key holds" : `${live} writes hold equal values, which count as one`;
}

export function holdersOf(
  self: { readonly name: string; readonly address: string },
  siblings: Siblings,
  members: readonly Member[],
  held: readonly Held[],
): KvHolder[] {
  const own = dotsOf(siblings).map((dot) => formatDot(dot));
  const peers = members.map(({ address, name, isUp }): KvHolder => {
    const writes = held.find(({ peer }) => peer === address)?.dots.map((dot) => formatDot(dot));
    const holds = writes === undefined ? (isUp ? "unknown" : "away") : compareWrites(own, writes);
    return { name: name === "" ? address : name, address, holds, writes };
  });
  return [{ name: self.name, address: self.address, holds: "here", writes: own }, ...peers];
}

/** Compares two sorted lists of writes. */
function compareWrites(own: readonly string[], writes: readonly string[]): "same" | "other" | "nothing" {
  if (own.length === writes.length && own.every((dot, at) => dot === writes[at])) return "same";
  return writes.length === 0 ? "nothing" : "other";
}
