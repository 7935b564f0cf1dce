/** What nodes of 0.14.0 need from this release. The next release deletes this file, and follows the compiler's errors. */
import type { EntryKey } from "../data/layout.ts";
import { isMemberKey } from "../data/reserved-keys.ts";

/** It forwards a change of members that has conditions under this name, and any other as CHANGEMEMBERS. It runs both alike. */
export const NAME_OF_MEMBER_EDITS = "EDITMEMBERS";

/** It would take a member's zero for a member, so until the cluster level has risen, only strings leave zeros. */
export function canReadZeroOf(key: EntryKey, level: { readonly isCurrent: boolean }): boolean {
  return level.isCurrent || !isMemberKey(key);
}

/** It would refuse each push that leaves out a value, and get it again in full. */
export function canFillInValues(level: { readonly isCurrent: boolean }): boolean {
  return level.isCurrent;
}

/** It refuses a whole forwarded request that asks for changes, with the calls of other clients in it. */
export function canForwardFeed(level: { readonly isCurrent: boolean }): boolean {
  return level.isCurrent;
}
