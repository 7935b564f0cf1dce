/** `npm test` runs the bundled tests (bundle.mjs), which saves two seconds in each of several hundred processes. `npx ava FILE` uses tsx. */
export default {
  files: ["dist/test/**/*.test.js"],
  nodeArguments: ["--enable-source-maps"],
  // Tests send signals and load native code.
  workerThreads: false,
  // Most tests wait for nodes, so two cores have room for more than two files.
  concurrency: 4,
  timeout: "10m",
};
