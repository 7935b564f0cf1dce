/** The size of one push. A peer applies that much at once. */

/** Bytes of entries: half of a frame. */
export const PUSH_BYTES_MAX = 8 * 1024 * 1024;

/** The receiver merges this many entries without a pause, in about a tenth of a second. */
export const PUSH_ENTRIES_MAX = 8_192;
