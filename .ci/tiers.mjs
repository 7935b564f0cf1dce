/** What a test file needs, and so its tier. Both follow from the modules of test/ that it imports. Only its cost needs a list. */
import { readFileSync } from "node:fs";

/** The few tests with real processes that `npm test` runs. */
const SMOKE = /^test\/smoke\//;

const HEAVY = readFileSync(".ci/heavy.txt", "utf8").split("\n");

/** These belong to the full tier although they start no process themselves. */
const SLOW = /^test\/(e2e\/|cmd\/course\/wrong-nodes|released\/|api\/redis\/large-collections)/;

/** So do these, which race against real timers, and can fail on a starved machine. */
const TIMED =
  /^test\/(api\/redis\/long-commands|api\/http\/io\/deadlines|net\/transport\/slow-line|server\/primary\/(cut-off|one-history|slow))/;

/** To peers and clients with short timeouts, a starved node is down. These files need such timeouts, so nothing runs beside them. */
export const ALONE =
  /^test\/(torture\/primary\/campaign|torture\/members|interop\/failover\/(cut|many-clients|moves)|e2e\/(many-clients|story)|server\/primary\/(cut-off|one-history|slow))/;

/** Started last, one of these would run alone at the end. Measured times replace this guess (parts.mjs). */
export const LONGEST = /^test\/(crossing|torture|released|examples\/(rolling|manual)|interop|e2e|web)/;

/** `modules`: the inputs of esbuild's metafile. `tools`: the programs that the file asks for with `needTool`. */
export function describe(file, modules) {
  const reached = new Set([file]);
  for (const module of reached) for (const { path } of modules[module].imports) if (path.startsWith("test/")) reached.add(path);
  const startsProcesses = [...reached].some((module) => modules[module].imports.some(({ path }) => path === "node:child_process"));
  const texts = [...reached].map((path) => readFileSync(path, "utf8"));
  const tools = texts.flatMap((text) => [...text.matchAll(/needTool\("([\w-]+)"\)/g)].map(([, tool]) => tool));
  const isQuick = SMOKE.test(file) || !(SLOW.test(file) || TIMED.test(file) || startsProcesses);
  return { file, tools, isQuick, isHeavy: HEAVY.includes(file), isShared: isQuick && !texts[0].includes("needs its own process") };
}

/**
 * Lists of the files that share a process, which saves each a second of loading and of warming up. Neighbours cost about the same, so they
 * are spread over `count` lists.
 */
export function grouped(tests, count) {
  const shared = tests.filter(({ isShared }) => isShared).sort((a, b) => a.file.localeCompare(b.file, "en"));
  const groups = Array.from({ length: count }, (_, group) => shared.filter((_, at) => at % count === group));
  return [...groups, ...tests.filter(({ isShared }) => !isShared).map((one) => [one])];
}
