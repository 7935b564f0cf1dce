/**
 * Preloaded into a node. Holds its compaction for good once the new data file has HOLD_AT_BYTES, while the node goes on serving.
 *
 * `copySome` (lib/storage/lmdb/compaction.ts) waits for a timer after each part. From that size on, the wait never ends.
 */
import { statSync } from "node:fs";

const { HOLD_FILE = "", HOLD_AT_BYTES } = process.env;
const realSetTimeout = globalThis.setTimeout;

function shouldHold(): boolean {
  if (new Error().stack?.includes("copySome") !== true) return false;
  return statSync(HOLD_FILE).size >= Number(HOLD_AT_BYTES);
}

globalThis.setTimeout = Object.assign((...args: Parameters<typeof setTimeout>) => {
  if (!shouldHold()) return realSetTimeout(...args);
  return realSetTimeout(() => console.log("the conversion is held"));
}, realSetTimeout);
