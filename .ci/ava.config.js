/** `npm test` runs the bundled tests (bundle.mjs), which start faster and share processes. `npx ava FILE` runs the sources. */
export default {
  files: ["dist/test/**/*.test.js"],
  nodeArguments: ["--enable-source-maps"],
  // Tests send signals and load native code.
  workerThreads: false,
  // Counts only the time in which no test at all ends, so it catches a hang and not a slow machine.
  timeout: "10m",
};
