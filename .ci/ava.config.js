/** `npm test` runs the bundled tests (bundle.mjs), which saves two seconds in each of several hundred processes. `npx ava FILE` uses tsx. */

/** These files take longest. Started last, one of them would run alone at the end. */
const LONG = /[\\/]test[\\/](torture|agree[\\/]member|e2e|examples|released|web|systems)[\\/.]/;

export default {
  files: ["dist/test/**/*.test.js"],
  sortTestFiles: (a, b) => LONG.test(b) - LONG.test(a) || a.localeCompare(b),
  nodeArguments: ["--enable-source-maps"],
  // Tests send signals and load native code.
  workerThreads: false,
  // Most tests wait for nodes, so two cores have room for three files. With four, etcd and client libraries miss their own deadlines.
  concurrency: 3,
  // Counts only the time in which no test at all ends, so it catches a hang and not a slow machine.
  timeout: "10m",
};
