/** `npm test` runs the tests as compiled by tsc, which saves a second in each of several hundred processes. `npx ava FILE` uses tsx. */
export default {
  files: ["dist/test/**/*.test.js"],
  // Tests send signals and load native code.
  workerThreads: false,
  // Most tests wait for nodes, so two cores have room for more than two files.
  concurrency: 4,
  timeout: "3m",
};
