/** The limits of one write, also of one that a short command creates, such as `RENAME`. They follow the node's memory. */
import { MEMORY_BYTES, WRITES_BYTES_MAX } from "../../runtime/memory.ts";
import { MEMBERS_AT_ONCE_MAX } from "./collections.ts";

export { WRITES_BYTES_MAX };

/** A changed entry takes up to 3 kB until it is durable, and the process keeps much of that afterwards. */
const HEAP_BYTES_PER_ENTRY = 8_192;

/** The most members that one write changes: 34,000 in a container of 512 MB. */
export const MEMBER_CHANGES_MAX = Math.min(MEMBERS_AT_ONCE_MAX, 1_000 * Math.floor(MEMORY_BYTES / HEAP_BYTES_PER_ENTRY / 1_000));
