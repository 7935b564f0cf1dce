/**
 * Explains why a key shows the value that it shows: which writes it holds, what they replaced, which rule chose among them, and which
 * nodes hold them.
 *
 * It uses only what is known anyway: the values, and the replaced ones that the node remembers since its start (recent.ts).
 * Nothing is stored for this alone.
 */
import { formatDot, includesDot, type Dot } from "../../core/data/dot.ts";
import { byTime, dotsOf, isExpired, type Siblings } from "../../core/data/entry.ts";
import type { KvHolder, KvWhy, KvWhyGone, KvWhyWrite } from "../../core/interface/kv.ts";
import { isTextType } from "../../core/json/text.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Held } from "../../core/interface/output.ts";
import { show as shownBy } from "../../core/policy/policy.ts";
import type { PolicyName } from "../../core/policy/names.ts";
import { seenOf } from "../../core/policy/stored.ts";
import type { Removal } from "../../core/store/removals.ts";
import type { Member } from "../replica/replica.ts";
import { KvView, show, type ShowOptions } from "./kv-view.ts";

/** So many replaced values are listed. */
const GONE_MAX = 100;

const SENTENCES: Readonly<Record<PolicyName, string>> = {
  latest: "of several values the one with the latest time is shown, and of equal times that of the node whose name is greater",
  siblings: "the policy of the key is siblings: all values are given to who reads it, the one with the latest time first",
  max: "the policy of the key is max: the greatest number is shown",
  min: "the policy of the key is min: the least number is shown",
  fields: "fields: of each property the latest write is shown, less what was removed by a write that had seen it",
  union: "union: all elements are shown that any write added, less those that were removed by a write that had seen them",
  counter: "counter: what each node has added is added up",
};

export interface WhyAbout {
  readonly showing: ShowOptions;
  readonly key: EntryKey;
  readonly siblings: Siblings;
  readonly gone: readonly Removal[];
}

export function explain({ showing, key, siblings, gone }: WhyAbout): KvWhy {
  const shown = show(showing, key, siblings);
  const writes = [...siblings]
    .sort((a, b) => byTime(b, a))
    .map((sibling): KvWhyWrite => {
      const expired = isExpired(sibling, showing.nowMs);
      // An expired value is shown as it was just before.
      const atMs = expired ? sibling.expiresAtMs - 1 : showing.nowMs;
      const alone = shownBy(showing.policies.of(key), [sibling], atMs)!;
      const replaced = gone.filter(({ by }) => includesDot(by, sibling.dot)).map(({ dot }) => formatDot(dot));
      return { value: new KvView(showing, key, siblings, alone), isExpired: expired, replaced, seen: seenOf(sibling) };
    });
  const goneLast = gone.slice(-GONE_MAX).reverse().map(goneOf);
  return { shown, because: becauseOf(shown, siblings, showing.nowMs), writes, gone: goneLast };
}

function goneOf({ dot, by, written }: Removal): KvWhyGone {
  const { contentType = "", value } = written ?? {};
  // What merges by its parts is stored in a form of its own.
  const held = value !== undefined && (contentType === "" || isTextType(contentType)) ? { contentType, value } : undefined;
  return { dot: formatDot(dot), writer: written?.writer, writtenMs: written?.stamp.ms, held, by: by.map((write: Dot) => formatDot(write)) };
}

function becauseOf(shown: KvView | undefined, siblings: Siblings, nowMs: number): string {
  if (shown === undefined) return siblings.length === 0 ? "the key holds nothing" : "all that the key holds has expired";
  const isMerged = shown.rule === "fields" || shown.rule === "union" || shown.rule === "counter";
  if (isMerged || shown.siblings > 1) return SENTENCES[shown.rule];
  const live = siblings.filter((sibling) => !isExpired(sibling, nowMs)).length;
  return live === 1 ? "it is the only value that the key holds" : `${live} writes hold equal values, which are one`;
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
    const holds = writes === undefined ? (isUp ? "unknown" : "away") : heldBeside(own, writes);
    return { name: name === "" ? address : name, address, holds, writes };
  });
  return [{ name: self.name, address: self.address, holds: "here", writes: own }, ...peers];
}

/** Compares two sorted lists of writes. */
function heldBeside(own: readonly string[], writes: readonly string[]): "same" | "other" | "nothing" {
  if (own.length === writes.length && own.every((dot, at) => dot === writes[at])) return "same";
  return writes.length === 0 ? "nothing" : "other";
}
