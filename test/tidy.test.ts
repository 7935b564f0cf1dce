/** The structural rules that the linter does not have. */
import { readdirSync } from "node:fs";
import test from "ava";
import { longFunctionsIn } from "./tidy/function-size.ts";
import { linksIn, pages, resolve } from "./tidy/pages.ts";
import { importsOf } from "./tidy/source.ts";
import { listFiles, readText } from "./tidy/tree.ts";
import { compared } from "./support/explained.ts";

/** The package exports, the web page and the command line. */
const ENTRY_POINTS = /^(lib\/(index|client\/sdk\/connect|client\/adapters\/(keyv|unstorage)|web\/main)|cmd\/bin)\.tsx?$/;
const CONTENTS = "examples/manual/README.md";

const sourcesIn = (...folders: string[]): string[] => folders.flatMap(listFiles).filter((path) => /\.tsx?$/.test(path));
const withoutTier = (path: string): string => path.replace(/\/(gate|full|alone)\//, "/");
const product = sourcesIn("cmd", "lib");

test("the project: every file in lib is reached from an entry point, an example, or a test other than its own", (t) => {
  const imports = new Map([...product, ...sourcesIn("test", "examples")].map((path) => [path, importsOf(path)]));
  const roots = [...imports.keys()].filter((path) => ENTRY_POINTS.test(path) || /^examples\/|\.test\.ts$/.test(path));
  const isReached = (target: string): boolean => {
    const stem = target.replace(/^lib/, "test").replace(/\.ts$/, "");
    const counts = (path: string): boolean => [".", "-"].every((next) => !withoutTier(path).startsWith(stem + next));
    const reached = new Set(roots.filter(counts));
    for (const path of reached) {
      if (path === target) return true;
      for (const next of imports.get(path) ?? []) if (counts(next)) reached.add(next);
    }
    return false;
  };
  // The compiler loads declaration files without an import.
  const dead = product.filter((path) => path.startsWith("lib/") && !path.endsWith(".d.ts") && !isReached(path));
  t.deepEqual(dead, []);
});

test("the project: no import hides from the layer rules in a template literal, or in a URL of another folder", (t) => {
  const hiding = product.filter((path) => /import\(\s*`|new URL\(\s*["`]\.(\.|\/.*)\/.*\.[jt]s["`]/.test(readText(path)));
  t.deepEqual(hiding, []);
});

test("the project: functions are short", (t) => {
  t.deepEqual(product.flatMap(longFunctionsIn), []);
});

test("the project: every file in lib and cmd starts with a comment on its purpose", (t) => {
  const without = product.filter((path) => !/^(#!.*\n)?\/\*\*/.test(readText(path)));
  t.deepEqual(without, []);
});

test("the project: no page or shell script has a marker of unfinished work", (t) => {
  const texts = ["cmd", "lib", "test", "examples"].flatMap(listFiles).filter((path) => /\.(md|sh)$/.test(path));
  const marked = texts.filter((path) => /\b(FIXME|TODO|XXX)\b/.test(readText(path)));
  t.deepEqual(marked, []);
});

test("the manual: no command has a spelling that only GNU's tools or a newer bash accept", (t) => {
  const spellings = [
    /\b(?:seq -s|sed (?:-i |-[rz])|grep -\w*P|head -n -|date -d|stat -c|base64 -w|xargs -[rd]|echo -[en]|sleep [\d.]+[smh]|wait -n)/,
    /\bpaste -\S+ *(?:$|[|)])|(?:^|[|;&(] *)(?:timeout|wc|tac|shuf|nproc|mapfile|sha\d+sum) |\|&|&>>/,
  ];
  const blocksOf = (page: string) => readText(page).match(/^```(?:sh|console)\b[^]*?^```$/gm) ?? [];
  const scripts = listFiles("examples").filter((path) => path.endsWith(".sh"));
  const lines = [...pages.flatMap(blocksOf), ...scripts.map(readText)].flatMap((text) => text.split("\n"));
  t.true(lines.length > 500, "the commands are found");
  t.deepEqual(
    lines.filter((line) => spellings.some((spelling) => spelling.test(line))),
    [],
  );
});

test("the project: the top level has no unexpected entries", (t) => {
  // Git ignores all others, such as the files that the manual's commands create.
  const names = [...readText(".gitignore").matchAll(/^!\/(\w.*)/gm)].map(([, name]) => name!);
  t.is(names.sort().join(" "), "LICENSE README.md cmd examples lib package-lock.json package.json test tsconfig.json");
});

test("the project: lib has at most 12 folders", (t) => {
  t.true(...compared(readdirSync("lib", { withFileTypes: true }).filter((entry) => entry.isDirectory()).length, "<=", 12));
});

test("the manual: the table of contents lists all its pages, and every other page is reached from there", (t) => {
  const listed = targetsOf(CONTENTS, readText(CONTENTS).split("## Common questions")[0]);
  const unlisted = pages.filter((page) => page.startsWith("examples/manual/") && page !== CONTENTS && !listed.includes(page));
  t.deepEqual(unlisted, []);
  const reached = new Set(["README.md"]);
  for (const page of reached) for (const target of targetsOf(page)) if (target.endsWith(".md")) reached.add(target);
  const unreached = pages.filter((page) => !reached.has(page));
  t.deepEqual(unreached, []);
});

test("the manual: the README has at most 1,000 words, and the guide 8,000", (t) => {
  // As `wc -w` counts them.
  const wordsIn = (some: readonly string[]): number => some.map(readText).join("\n").match(/\S+/g)!.length;
  const guide = targetsOf(CONTENTS, /^## The guide$[^]*?^## /m.exec(readText(CONTENTS))![0]);
  t.true(...compared(guide.length, ">=", 10));
  t.true(...compared(wordsIn(["README.md"]), "<=", 1_000));
  t.true(...compared(wordsIn(guide), "<=", 8_000));
});

function targetsOf(page: string, text = readText(page)): string[] {
  return linksIn(text).map((link) => resolve(page, link).path);
}
