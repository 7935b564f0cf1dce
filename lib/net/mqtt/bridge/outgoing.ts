/**
 * Decides which version of a key to publish, from its local values and the versions that external stores already know.
 *
 * The published clock covers the known versions that have been replaced locally. It does not cover a version that is still a sibling here,
 * so external stores keep that one as concurrent. For example, store n1 has sent "a" with the clock {n1: 1}, and a client writes "b" here:
 *
 *   "b" has replaced "a"     publish "b" with {n1: 1, concord: …}, and n1 drops "a"
 *   "b" is a sibling of "a"  publish "b" with {concord: …}, and n1 keeps both
 *
 * A known version is recognized by its mark, which is a hash of its text (received-versions.ts).
 */
import { markOf, OWN_NAME, type ReceivedVersion } from "./received-versions.ts";
import type { LocalKey } from "./local-values.ts";
import { joinClocks, type VectorClock } from "./vector-clock.ts";

export interface OutgoingVersion {
  /** Empty for a deletion. */
  readonly text: string;
  readonly clock: VectorClock;
  readonly writtenNs: bigint;
}

/** `nowNs` is the timestamp for a deletion or a collection, later than every write. Returns undefined if there is nothing to publish. */
export function outgoingVersionOf(local: LocalKey, known: readonly ReceivedVersion[], nowNs: bigint): OutgoingVersion | undefined {
  const { writtenNs, counter } = timestampOf(local, nowNs);
  if (known.length === 0) return { text: local.text ?? "", clock: new Map([[OWN_NAME, counter]]), writtenNs };
  const text = textToPublish(local, known);
  const ownMark = markOf(text);
  const remainingMarks = new Set([ownMark, ...local.held.map((value) => markOf(value.text))]);
  const replaced = known.filter(({ mark }) => !remainingMarks.has(mark));
  // A known version with the same text is the same version. It is published again only to replace others, and keeps its clock.
  const same = known.filter(({ mark }) => mark === ownMark);
  if (same.length > 0 && replaced.length === 0) return undefined;
  const clock = joinClocks([...replaced, ...same].map((version) => version.clock));
  // The counter must rise even if the timestamp does not, or external stores would take this version for an old one.
  const lastCounter = joinClocks(known.map((version) => version.clock)).get(OWN_NAME) ?? 0n;
  clock.set(OWN_NAME, counter > lastCounter ? counter : lastCounter + 1n);
  return { text, clock, writtenNs };
}

/**
 * `counter` is Concord's entry in the vector clock. Normally it equals the timestamp, so a node can derive the clock from the stored value
 * and keeps no record of the version. A collection has no timestamp to derive it from. Its counter is therefore one higher, which makes
 * every node record the version (`receivedVersionOf`).
 */
function timestampOf({ held }: LocalKey, nowNs: bigint): { readonly writtenNs: bigint; readonly counter: bigint } {
  const hasCollection = held.some((value) => value.writtenNs === undefined);
  if (hasCollection) return { writtenNs: nowNs, counter: nowNs + 1n };
  const writtenNs = held.at(-1)?.writtenNs ?? nowNs;
  return { writtenNs, counter: writtenNs };
}

/**
 * Normally the value that a read shows. But the siblings may be "ours" and a newer "theirs" from an external store. A read then shows
 * "theirs", and "ours" would never get out. So if the shown value is known, this is the newest sibling that is not.
 */
function textToPublish({ held, text: shown = "" }: LocalKey, known: readonly ReceivedVersion[]): string {
  const knownMarks = new Set(known.map(({ mark }) => mark));
  // A merge policy has computed the shown value, such as a sum. Its siblings are only parts of it.
  const isMerged = held.length > 0 && held.every((value) => value.text !== shown);
  if (isMerged || !knownMarks.has(markOf(shown))) return shown;
  return held.findLast((value) => !knownMarks.has(markOf(value.text)))?.text ?? shown;
}
