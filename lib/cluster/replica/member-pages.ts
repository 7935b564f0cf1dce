/** The member entries of one key, in pages. A node fetches them ahead of a repair while it is being filled, and for a quorum. */
import { Context } from "../../core/data/context.ts";
import { malformed } from "../../core/data/bytes.ts";
import { ENTRY, entryAt, prefixEnd, type EntryKey } from "../../core/data/layout.ts";
import { membersPrefix } from "../../core/data/reserved-keys.ts";
import type { WriteResult } from "../../core/interface/output.ts";
import { checkDiskSpace } from "../../core/rows/disk-space.ts";
import type { MergeOutcome } from "../../core/store/change.ts";
import type { Store } from "../../core/store/store.ts";
import { MEMBER_PAGE_ENTRIES_MAX, type MemberEntries, type MemberEntry } from "../../core/wire/member-entries.ts";
import type { Fetch } from "./input.ts";

/** A page ends with the entry that reaches this size. */
const PAGE_BYTES = 256 * 1024;

/** Few, because a member may be large. */
const ROWS_PER_READ = 16;

/** `after`: the key of the last entry of the previous page, or "". Throws `damaged`. */
export function readMemberEntries({ reader }: Store, key: EntryKey, after: EntryKey): MemberEntries {
  const prefix = membersPrefix(key);
  const entries: MemberEntry[] = [];
  let from = after < prefix ? entryAt(prefix) : `${entryAt(after)}\0`;
  let bytes = 0;
  for (const to = prefixEnd(entryAt(prefix)); from < to;) {
    const { rows, more } = reader.range(from, to, ROWS_PER_READ);
    for (const row of rows) {
      if (bytes >= PAGE_BYTES || entries.length === MEMBER_PAGE_ENTRIES_MAX) return { entries, hasMore: true };
      entries.push({ key: row.key.slice(ENTRY.length), record: new Uint8Array(row.value) });
      bytes += row.key.length + row.value.length;
      from = `${row.key}\0`;
    }
    if (!more) break;
  }
  return { entries, hasMore: false };
}

/**
 * Merges the page that follows `after`, and returns where the next one begins. Each outcome is added to `merged` at once, because a later
 * entry may throw.
 */
export function mergeMemberEntries(
  store: Store,
  key: EntryKey,
  after: EntryKey,
  { entries, hasMore }: MemberEntries,
  { nowMs, merged }: { readonly nowMs: number; readonly merged: MergeOutcome[] },
): EntryKey | undefined {
  const prefix = membersPrefix(key);
  const last = entries.at(-1)?.key ?? after;
  if (entries.some((entry) => !entry.key.startsWith(prefix))) throw malformed("a member of another key");
  if (hasMore && last <= after) throw malformed("a page of members that does not advance");
  for (const member of entries) {
    const entry = { ...member, gone: [] };
    checkDiskSpace(store.reader, entry);
    merged.push(store.merge(entry, new Context(), nowMs, "asked"));
  }
  return hasMore ? last : undefined;
}

/** Merges a key and all its members from one peer, while it `isNeeded`. Resolves with false if the peer fails. */
export async function fetchWhole(
  node: { fetch(key: EntryKey, fetch: Fetch): Promise<WriteResult> },
  peer: string,
  key: EntryKey,
  isNeeded = () => true,
): Promise<boolean> {
  for (let after: string | undefined = ""; after !== undefined && isNeeded();) {
    const result = await node.fetch(key, { peer, after });
    if (!result.ok || result.differing !== undefined) return false;
    after = result.membersAfter;
  }
  return true;
}
