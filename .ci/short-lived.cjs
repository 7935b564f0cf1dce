/**
 * Tells V8 that this process lives for seconds, as the hundreds of `npm test` do: it optimises later, and less thoroughly. Left alone it spends a fifth of all
 * processor time on compiling code that ends before it has gained from that. What a program does is the same either way.
 *
 * To be called when the program has loaded: once a flag has changed, Node compiles its own modules anew instead of taking them from its cache.
 */
const { setFlagsFromString } = require("node:v8");

const FLAGS = [
  "--ticks-before-optimization=15",
  "--max-inlined-bytecode-size-cumulative=100",
  // undici's parser is one large function, which takes long to optimise.
  "--wasm-tiering-budget=2000000000",
  // Both cores are busy anyway, and helpers add to the work.
  "--no-parallel-scavenge",
];

module.exports = function expectShortLife() {
  // The names are those of Node.js 20; a V8 that does not know one would complain on standard error.
  if (process.versions.v8.startsWith("11.3.")) for (const flag of FLAGS) setFlagsFromString(flag);
};

/** For `node`, before a program that makes much garbage: it is collected less often, and by one thread. */
module.exports.ROOMY = ["--single-threaded-gc", "--min-semi-space-size=16", "--max-semi-space-size=32", "--initial-old-space-size=256"];

const BUSY_FROM_US = 800_000;

/** The same for a node or a command, of which most do next to nothing: it optimises only once it has had work. */
module.exports.mostlyIdle = () => {
  module.exports();
  setFlagsFromString("--no-opt");
  const timer = setInterval(() => {
    if (process.cpuUsage().user < BUSY_FROM_US) return;
    setFlagsFromString("--opt");
    clearInterval(timer);
  }, 500).unref();
};
