/**
 * Checks the session in README.md and the table of flags. Each lesson has its own file in test/examples/, and manual.test.ts there runs
 * the manual.
 */
import { existsSync, readdirSync } from "node:fs";
import test from "ava";
import { SERVE_GROUPS } from "../../cmd/commands/serve.ts";
import { parseHelp } from "../released/flags.ts";
import { parseLesson } from "../examples/lesson.ts";
import { checkFirstExample, checkSession } from "../examples/readme.ts";
import { cloneFor, readText } from "../examples/test-lesson.ts";
import { compared } from "../support/explained.ts";

test("the README's first example prints what it shows", async (t) => checkFirstExample(t, await cloneFor(t, { compiles: false })));

test("the README's session prints what it shows", async (t) => checkSession(t, await cloneFor(t, { compiles: false })));

test("each page with commands has a test file, which runs it", (t) => {
  const folders = readdirSync("examples").filter((name) => name !== "manual" && existsSync(`examples/${name}/README.md`));
  const names = folders.filter((name) => parseLesson(readText(`examples/${name}/README.md`)).length > 0);
  t.true(...compared(names.length, ">=", 15));
  const isRun = (name: string): boolean =>
    existsSync(`test/examples/full/${name}.test.ts`) &&
    [`testLesson("${name}"`, `testPage("examples/${name}/README.md"`].some((call) =>
      readText(`test/examples/full/${name}.test.ts`).includes(call),
    );
  t.deepEqual(
    names.filter((name) => !isRun(name)),
    [],
  );
});

test.serial("examples/manual/settings.md: every flag of serve and up is in the table, with its default", async (t) => {
  const clone = await cloneFor(t, { compiles: false });
  const sections = readText("examples/manual/settings.md").split("\n## ");
  const sectionOf = (command: string): string => sections.find((section) => section.startsWith(`concord ${command}\n`))!;
  for (const command of ["serve", "up"]) {
    const help = await clone.run(`node cmd/concord ${command} --help`);
    const flags = Object.entries(parseHelp(help.join("\n")).flags);
    t.true(flags.length >= 6, `${command}: ${flags.length} flags`);
    for (const [name, { default: value = "" }] of flags) {
      // A flag that `up` passes on to its nodes has its row, and its default, under `serve`.
      const isPassedOn = /^It passes these flags on[^.]*/m.exec(sectionOf(command))?.[0].includes(`\`--${name}\``) === true;
      const lines = sectionOf(isPassedOn ? "serve" : command).split("\n");
      const row = lines.find((line) => isRowOf(line, name, value));
      t.truthy(row, `${command} --${name}, default ${value || "none"}`);
    }
  }
});

test("examples/manual/settings.md: the flags of serve are in the same groups as in its help", (t) => {
  const [, ...sections] = readText("examples/manual/settings.md").split("\n## concord up")[0]!.split("\n### ");
  t.deepEqual(
    sections.map((text) => [text.split("\n")[0]!.toLowerCase(), text.match(/(?<=^\| `--)(?!no-)[\w-]+/gm)?.toSorted()]),
    Object.entries(SERVE_GROUPS).map(([heading, flags]) => [heading, flags.toSorted()]),
  );
});

function isRowOf(line: string, name: string, value: string): boolean {
  const [, flag, byDefault] = line.split("|").map((cell) => cell.trim().replaceAll("`", ""));
  return flag?.split("=")[0] === `--${name}` && byDefault?.includes(value.replace(/[,.]$/, "")) === true;
}
