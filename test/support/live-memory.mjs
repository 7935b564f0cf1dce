/**
 * Preloaded into a node whose memory is measured. It samples the memory that is still in use after a full collection, so the result does
 * not depend on when V8 collects garbage. On SIGUSR2 it prints the peak since the previous signal.
 */
const SAMPLE_EVERY_MS = 100;
/** Smaller growth is not worth a collection. */
const GROWTH_BYTES = 1024 * 1024;

let live = 0;
let peak = 0;

function sample() {
  // V8 frees buffers in the background, and the second collection waits for that.
  globalThis.gc();
  globalThis.gc();
  live = usedBytes();
  peak = Math.max(peak, live);
}

function usedBytes() {
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

setInterval(() => usedBytes() > peak + GROWTH_BYTES && sample(), SAMPLE_EVERY_MS).unref();

process.on("SIGUSR2", () => {
  sample();
  console.log(`peak live bytes ${peak}`);
  peak = live;
});
