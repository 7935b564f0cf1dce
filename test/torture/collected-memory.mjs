/** Preloaded into a node with --expose-gc. On SIGUSR2 it prints the heap and the buffers that are in use after a full collection. */
process.on("SIGUSR2", () => {
  // V8 frees buffers in the background, and the second collection waits for that.
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  console.log(`collected ${heapUsed} ${external}`);
});
