/**
 * What there is to tell the other stores of a key, given what it holds here and what they have heard of it.
 *
 * The clock of what is published has seen the versions that they know and that are not held here any more: those were replaced here. One that is still held
 * stays with them too, as a concurrent one.
 */
import { markOf, OWN_NAME, type HeardVersion } from "./received-versions.ts";
import type { HeldKey } from "./held-values.ts";
import { joinClocks, type VectorClock } from "./vector-clock.ts";

export interface News {
  /** Empty for a deletion. */
  readonly text: string;
  readonly clock: VectorClock;
  readonly writtenNs: bigint;
}

/** `nowNs`: the time of a deletion, later than that of any write. Undefined if there is nothing to tell. */
export function newsOf({ held, text: shown = "" }: HeldKey, heard: readonly HeardVersion[], nowNs: bigint): News | undefined {
  const writtenNs = held.at(-1)?.writtenNs ?? nowNs;
  if (heard.length === 0) return { text: shown, clock: new Map([[OWN_NAME, writtenNs]]), writtenNs };
  const heardMarks = new Set(heard.map(({ mark }) => mark));
  const isMerged = held.length > 0 && held.every((value) => value.text !== shown);
  const untold = heardMarks.has(markOf(shown)) && !isMerged ? held.findLast((value) => !heardMarks.has(markOf(value.text))) : undefined;
  const text = untold?.text ?? shown;
  const marks = new Set([text, ...held.map((value) => value.text)].map(markOf));
  const gone = heard.filter(({ mark }) => !marks.has(mark)).map(({ clock }) => clock);
  if (heardMarks.has(markOf(text)) && gone.length === 0) return undefined;
  // What has the same text is the same version, and goes on.
  const same = heard.filter(({ mark }) => mark === markOf(text)).map(({ clock }) => clock);
  const clock = joinClocks([...gone, ...same]);
  const last = joinClocks(heard.map((version) => version.clock)).get(OWN_NAME) ?? 0n;
  clock.set(OWN_NAME, writtenNs > last ? writtenNs : last + 1n);
  return { text, clock, writtenNs };
}
