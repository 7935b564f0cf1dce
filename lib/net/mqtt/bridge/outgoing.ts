/**
 * Decides which version of a key to publish, from its local values and the versions that external stores already know.
 *
 * The published clock covers the known versions that have been replaced locally. It does not cover a version that is still a sibling here,
 * so external stores keep that one as concurrent.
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
export function outgoingVersionOf(
  { held, text: shown = "" }: LocalKey,
  received: readonly ReceivedVersion[],
  nowNs: bigint,
): OutgoingVersion | undefined {
  const hasCollection = held.some((value) => value.writtenNs === undefined);
  const writtenNs = (hasCollection ? undefined : held.at(-1)?.writtenNs) ?? nowNs;
  // A counter that differs from the timestamp makes every node record the version, which alone tells who has seen a collection.
  const counter = hasCollection ? writtenNs + 1n : writtenNs;
  if (received.length === 0) return { text: shown, clock: new Map([[OWN_NAME, counter]]), writtenNs };
  const knownMarks = new Set(received.map(({ mark }) => mark));
  const isMerged = held.length > 0 && held.every((value) => value.text !== shown);
  const unpublished =
    knownMarks.has(markOf(shown)) && !isMerged ? held.findLast((value) => !knownMarks.has(markOf(value.text))) : undefined;
  const text = unpublished?.text ?? shown;
  const marks = new Set([text, ...held.map((value) => value.text)].map(markOf));
  const replaced = received.filter(({ mark }) => !marks.has(mark)).map(({ clock }) => clock);
  if (knownMarks.has(markOf(text)) && replaced.length === 0) return undefined;
  // A known version with the same text is the same version, so its clock is carried forward.
  const same = received.filter(({ mark }) => mark === markOf(text)).map(({ clock }) => clock);
  const clock = joinClocks([...replaced, ...same]);
  const last = joinClocks(received.map((version) => version.clock)).get(OWN_NAME) ?? 0n;
  clock.set(OWN_NAME, counter > last ? counter : last + 1n);
  return { text, clock, writtenNs };
}
