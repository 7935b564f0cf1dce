/**
 * Conditional writes ("only if the key does not exist"), and the tag that identifies the version that a client has read.
 *
 * A condition is checked in the same step that applies the write, so it is atomic on this node. It is not atomic across nodes: two nodes
 * may both find it true before they exchange their writes. The key then holds both values.
 */
import { expiredDotsIn } from "../policy/stored.ts";
import { ByteWriter, writeDot } from "./codec.ts";
import { shortHash, type DigestKey } from "./digest.ts";
import type { Dot } from "./dot.ts";
import { dotsOf, unended, type Siblings } from "./entry.ts";
import type { EntryKey } from "./layout.ts";

export type Condition =
  /** The key does not exist or has expired. */
  | { readonly kind: "absent" }
  /** The key has an unexpired value. */
  | { readonly kind: "present" }
  /** The disk has lost the value. Of a collection, only the lost members are written. For a write with one operation. */
  | { readonly kind: "lost" }
  /**
   * The key's tag is one of `tags`. A put then counts as based on a read of that version, and leaves the values that the read has hidden.
   * `onlyGuards`: the put replaces what it would without this condition.
   */
  | { readonly kind: "matching"; readonly tags: readonly string[]; readonly onlyGuards?: boolean }
  /** The key's tag is none of `tags`, or the key is absent. */
  | { readonly kind: "unmatched"; readonly tags: readonly string[] }
  /** All conditions must hold. */
  | { readonly kind: "all"; readonly conditions: readonly Condition[] };

const writer = new ByteWriter();

/**
 * A key's version tag, computed from the dots of its unexpired values. It is equal on nodes that hold the same values, and changes with
 * each write. Hashing dots instead of content also detects a value that was replaced and then restored (the ABA problem).
 */
export function tagOf(digestKey: DigestKey, key: EntryKey, dots: readonly Dot[]): string {
  return Buffer.from(hashOfDots(digestKey, key, dots), "latin1").toString("base64url");
}

/** Eight bytes, one per character. */
export function hashOfDots(digestKey: DigestKey, key: EntryKey, dots: readonly Dot[]): string {
  writer.reset();
  // Domain separation: the prefix keeps a tag distinct from a token's seal (token.ts).
  writer.fixedChars(`tag ${key.length} ${key}`);
  for (const dot of dots) writeDot(writer, dot);
  return shortHash(digestKey, writer.view());
}

/** The dots from which the tag of these siblings is computed. Terms count, so that a change of the TTL changes it. */
export function dotsShown(siblings: Siblings, nowMs: number): readonly Dot[] {
  const shown = unended(siblings, nowMs);
  const ended = expiredDotsIn(shown, nowMs);
  return ended.length === 0 ? dotsOf(shown) : [...dotsOf(shown), ...ended];
}

export function isMet(condition: Condition, digestKey: DigestKey, key: EntryKey, siblings: Siblings, nowMs: number): boolean {
  return isMetBy(condition, unended(siblings, nowMs).length === 0 ? undefined : () => tagOf(digestKey, key, dotsShown(siblings, nowMs)));
}

/** `tag` returns the key's tag; it is undefined if the key has no value. */
export function isMetBy(condition: Condition, tag: (() => string) | undefined): boolean {
  if (condition.kind === "all") return condition.conditions.every((one) => isMetBy(one, tag));
  const isThere = tag !== undefined;
  switch (condition.kind) {
    case "absent":
      return !isThere;
    case "present":
      return isThere;
    case "lost":
      return false;
    case "matching":
      return isThere && condition.tags.includes(tag());
    case "unmatched":
      return !isThere || !condition.tags.includes(tag());
  }
}

/** Whether the condition says which version the client has read. */
export function namesRead(condition: Condition | undefined): boolean {
  if (condition?.kind === "all") return condition.conditions.some(namesRead);
  return condition?.kind === "matching" && condition.onlyGuards !== true;
}

/** The error message for a failed condition. */
export function unmetText(condition: Condition): string {
  switch (condition.kind) {
    case "absent":
      return "the key already holds a value";
    case "present":
      return "the key holds no value";
    case "lost":
      return "the key has lost nothing";
    case "matching":
      return "the key does not have the expected tag: it was overwritten or deleted, or it has expired";
    case "unmatched":
      return "the key has a tag that the condition excludes";
    case "all":
      return condition.conditions.map(unmetText).join("; or ");
  }
}
