/**
 * For a node whose memory is measured: collects its garbage all the time. Left alone, V8 lets some sixty megabytes of buffers lie before it
 * comes, and as much of the heap, so that one and the same attack takes 10 MiB or 90.
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc");

/** Less than this is not worth a collection, which takes a node that only waits a tenth of a processor. */
const GROWN_BYTES = 1024 * 1024;
let collectedTo = 0;
let hasGrown = false;

setInterval(() => {
  // Once more after the last growth: what was in use then may be garbage now.
  const hadGrown = hasGrown;
  hasGrown = usedBytes() > collectedTo + GROWN_BYTES;
  if (hasGrown || hadGrown) collect();
  collectedTo = hasGrown ? usedBytes() : Math.min(collectedTo, usedBytes());
}, 300).unref();

function usedBytes() {
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
