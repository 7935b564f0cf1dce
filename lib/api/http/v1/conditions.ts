/** Entity tags: If-Match and If-None-Match, for conditional writes and reads. */
import type { Condition } from "../../../core/data/condition.ts";

/** Our tags are always strong: each identifies exact bytes. */
export function etagOf(tag: string): string {
  return `"${tag}"`;
}

/** If both headers are sent, both conditions must hold. */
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

/** Whether the header's list contains the tag, or is `*`. */
export function matchesTag(header: string | undefined, tag: string): boolean {
  if (header === undefined) return false;
  return header.trim() === "*" || tagsIn(header).includes(tag);
}

/**
 * The tags in a validated header, as the node issued them.
 *
 * A compressing proxy changes a tag: it makes it weak (W/"…") or appends the encoding ("…-gzip"). RFC 9110 (13.1.1) forbids weak matches in
 * If-Match, because a weak tag may stand for several values. A node only issues strong tags, so a weak one still identifies one value.
 * Without this exception, clients behind such a proxy could never write conditionally.
 */
function tagsIn(header: string): string[] {
  return Array.from(header.matchAll(/"([^"]*)"/g), ([, tag = ""]) => tag).flatMap((tag) => [tag, ...withoutEncoding(tag)]);
}

function withoutEncoding(tag: string): string[] {
  const [, given] = /^(.+?)[-;:]+(?:gzip|br|zstd|deflate)$/.exec(tag) ?? [];
  return given === undefined ? [] : [given];
}
