/** Entity tags: the headers If-Match and If-None-Match as conditions of a write, and what they say of a read. */
import type { Condition } from "../../../core/data/condition.ts";

/** A tag is opaque and quoted; ours are never weak: each names exact bytes. */
export function etagOf(tag: string): string {
  return `"${tag}"`;
}

/** Both when both are sent. */
export function conditionOf(ifMatch: string | undefined, ifNoneMatch: string | undefined): Condition | undefined {
  const matches = ifMatch === undefined ? undefined : matchCondition(ifMatch);
  const differs = ifNoneMatch === undefined ? undefined : noneMatchCondition(ifNoneMatch);
  if (matches === undefined || differs === undefined) return matches ?? differs;
  return { kind: "all", conditions: [matches, differs] };
}

function matchCondition(ifMatch: string): Condition {
  return ifMatch.trim() === "*" ? { kind: "present" } : { kind: "matching", tags: tagsIn(ifMatch) };
}

function noneMatchCondition(ifNoneMatch: string): Condition {
  return ifNoneMatch.trim() === "*" ? { kind: "absent" } : { kind: "unmatched", tags: tagsIn(ifNoneMatch) };
}

/** What a read has found is among these tags: what its client holds already, or what it asks for. */
export function isAmong(header: string | undefined, tag: string): boolean {
  if (header === undefined) return false;
  return header.trim() === "*" || tagsIn(header).includes(tag);
}

/**
 * The tags of a list that its schema has checked, as the node gave them.
 *
 * A proxy that compresses an answer changes its tag: it makes it weak (W/"…"), or adds the name of the encoding ("…-gzip"). RFC 9110 (13.1.1) lets no weak tag
 * match in If-Match, because it may stand for several values. Ours never do: a node gives strong ones only, so a weak one is one of them, changed on its
 * way, and still names one value. Without this, whoever reads through such a proxy could never write under a condition.
 */
function tagsIn(header: string): string[] {
  return Array.from(header.matchAll(/"([^"]*)"/g), ([, tag = ""]) => tag).flatMap((tag) => [tag, ...withoutEncoding(tag)]);
}

function withoutEncoding(tag: string): string[] {
  const [, given] = /^(.+?)[-;:]+(?:gzip|br|zstd|deflate)$/.exec(tag) ?? [];
  return given === undefined ? [] : [given];
}
