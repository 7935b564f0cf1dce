/** A test file's tier, which its folder decides, and what it needs, which follows from its imports: test/README.md. */
import { readFileSync } from "node:fs";

/** The innermost of these folders on a file's path decides. A file in none of them is quick. */
const TIER_OF_FOLDER = new Map([
  ["gate", "gate"],
  ["full", "full"],
  ["e2e", "full"],
  ["released", "full"],
  // The part of the full tier beside which nothing runs. To peers and clients with short timeouts, a starved node is down.
  ["alone", "alone"],
]);

/** `modules`: the inputs of esbuild's metafile. `tools`: the programs that the file asks for with `needTool`. */
export function describe(file, modules) {
  const tier = TIER_OF_FOLDER.get(file.split("/").findLast((folder) => TIER_OF_FOLDER.has(folder))) ?? "quick";
  const reached = new Set([file]);
  for (const module of reached) for (const { path } of modules[module].imports) if (path.startsWith("test/")) reached.add(path);
  const starter = [...reached].find((module) => modules[module].imports.some(({ path }) => path === "node:child_process"));
  const hasProcesses = starter !== undefined && !file.startsWith("test/smoke/");
  if (tier === "quick" && hasProcesses) {
    console.error(`${file} is in the quick tier, but can start processes (${starter}). Move it into a folder full/ beside it.`);
    process.exit(2);
  }
  const texts = [...reached].map((path) => readFileSync(path, "utf8"));
  const tools = texts.flatMap((text) => [...text.matchAll(/needTool\("([\w-]+)"\)/g)].map(([, tool]) => tool));
  const isLight = (tier === "quick" || tier === "gate") && !hasProcesses;
  const isShared = isLight && !texts[0].includes("needs its own process");
  return { file, tier, tools, isLight, isShared, hasLongTests: reached.has("test/support/long.ts") };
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
