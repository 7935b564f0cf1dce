/** What nodes of 0.14.0 need from this release. The next release deletes this file, and follows the compiler's errors. */

/** It forwards a change of members that has conditions under this name, and any other as CHANGEMEMBERS. It runs both alike. */
export const NAME_OF_MEMBER_EDITS = "EDITMEMBERS";
