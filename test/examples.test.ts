/**
 * Checks the session in README.md, the programs in the reference pages, and the table of flags. Each lesson has its own file in
 * test/examples/.
 */
import { existsSync, readdirSync } from "node:fs";
import test from "ava";
import { parseHelp } from "./released/flags.ts";
import { transform } from "esbuild";
import { pause, type Clone } from "./examples/clone.ts";
import { parseLesson } from "./examples/lesson.ts";
import { cloneFor, readText, testPage } from "./examples/test-lesson.ts";
import { MAIN, moduleUrl } from "./support/launch.ts";

testPage("README.md", { section: "A session", compiles: true });

test("each page with commands has a test file, which runs it", (t) => {
  const folders = readdirSync("examples").filter((name) => !name.includes("."));
  const names = folders.filter((name) => parseLesson(readText(`examples/${name}/README.md`)).length > 0);
  t.true(names.length >= 15);
  const isRun = (name: string): boolean =>
    existsSync(`test/examples/${name}.test.ts`) &&
    [`testLesson("${name}"`, `testPage("examples/${name}/README.md"`].some((call) =>
      readText(`test/examples/${name}.test.ts`).includes(call),
    );
  t.deepEqual(
    names.filter((name) => !isRun(name)),
    [],
  );
});

/** The pages whose programs are run. */
const programs = ["lib/server/README.md", "lib/client/README.md"].map(readText).join("\n");

/** Extracts the named code block and adapts its imports and ports to the clone. */
function programIn(name: string, clone: Clone): string {
  const program = new RegExp(`\`\`\`ts ${name}\n([^]*?)\`\`\``).exec(programs)?.[1] ?? "";
  const local = program.replace(
    /from "concord\/(client|keyv|unstorage)"/g,
    (_, part: string) => `from "${moduleUrl(`lib/client/${part === "client" ? "sdk/connect" : `adapters/${part}`}.ts`)}"`,
  );
  return [8001, 8002, 8003, 3000]
    .reduce((text, port, i) => text.replaceAll(String(port), String(clone.firstPort + i)), local)
    .replace('from "concord"', `from "${moduleUrl("lib/index.ts")}"`);
}

test.serial("the documented programs run: starting a node, connecting, embedding, and the adapters", async (t) => {
  const clone = await cloneFor(t, { compiles: false });
  const run = async (name: string, after = ""): Promise<string[]> => {
    clone.write(`${name}.mjs`, (await transform(`${programIn(name, clone)}\n${after}`, { loader: "ts", target: "es2023" })).code);
    return clone.run(`node --import=tsx ${name}.mjs`);
  };
  t.deepEqual(await run("node"), ["world"]);
  const shown = "\nconst { kv } = node; await node.ready; kv.hash(); console.log(kv.status().address); process.exit();\n";
  t.is((await run("embedded", shown)).at(-1), `http://localhost:${clone.firstPort + 3}/kv`);
  const serving = clone.open(`node ${MAIN.join(" ")} serve --port=${clone.firstPort} --peers= --memory`);
  while (!serving.lines.some((line) => line.includes("listens on"))) await pause(50);
  t.deepEqual(await run("client"), ["Ada", "user/ada { name: 'Ada' }"]);
  const used = "\nawait cache.set('a', 1); await storage.setItem('b', 2); console.log(await cache.get('a'), await storage.getItem('b'));\n";
  t.deepEqual(await run("adapters", used), ["1 2"]);
});

test.serial("cmd/SETTINGS.md: every flag of serve and up is in the table, with its default", async (t) => {
  const clone = await cloneFor(t, { compiles: false });
  const sections = readText("cmd/SETTINGS.md").split("\n## ");
  for (const command of ["serve", "up"]) {
    const lines = sections.find((section) => section.startsWith(`concord ${command}\n`))!.split("\n");
    const help = await clone.run(`node --import=tsx cmd/main.ts ${command} --help`);
    const flags = Object.entries(parseHelp(help.join("\n")).flags);
    t.true(flags.length >= 6, `${command}: ${flags.length} flags`);
    for (const [name, { default: value = "" }] of flags) {
      const row = lines.find((line) => isRowOf(line, name, value));
      t.truthy(row, `${command} --${name}, default ${value || "none"}`);
    }
  }
});

function isRowOf(line: string, name: string, value: string): boolean {
  const [, flag, byDefault] = line.split("|").map((cell) => cell.trim().replaceAll("`", ""));
  return flag?.split("=")[0] === `--${name}` && byDefault?.includes(value.replace(/[,.]$/, "")) === true;
}
