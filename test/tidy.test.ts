/**
 * Checks the project's structural rules. Each rule also runs against planted violations, so that a rule that no longer detects anything
 * fails.
 */
import test from "ava";
import { checkFileSize, checkFunctionSize, checkGlobals, checkHeadComment, checkMarkers, checkTests } from "./tidy/code.ts";
import { checkCycles, checkDeadFiles, checkImports, libraries } from "./tidy/imports.ts";
import { createSource, importsOf, show, type Finding, type Source } from "./tidy/source.ts";
import { checkFolders, checkTopLevel } from "./tidy/layout.ts";
import { listFiles, readSources, readText, readTopLevel } from "./tidy/tree.ts";

const product = readSources(["cmd", "lib"]);
const everything = [...product, ...readSources(["test", "examples"])];

test("the project: every import is allowed by the layer table", (t) => {
  t.deepEqual(show(checkImports(product)), []);
});

test("the project: no import cycles", (t) => {
  t.deepEqual(show(checkCycles(everything)), []);
});

test("the project: no dead files", (t) => {
  t.deepEqual(show(checkDeadFiles(everything)), []);
});

test("the project: simulated code uses no clock, randomness, timer, network or process", (t) => {
  t.deepEqual(show(product.flatMap(checkGlobals)), []);
});

test("the project: files and functions are short", (t) => {
  t.deepEqual(show([...product.flatMap(checkFileSize), ...product.flatMap(checkFunctionSize)]), []);
});

test("the project: every file in lib and cmd starts with a head comment", (t) => {
  t.deepEqual(show(product.flatMap(checkHeadComment)), []);
});

test("the project: no markers of unfinished work", (t) => {
  const texts = ["cmd", "lib", "test", "examples", ".ci"].flatMap(listFiles).filter((path) => /\.(ts|mjs|md|sh)$/.test(path));
  t.deepEqual(show(texts.flatMap((path) => checkMarkers(path, readText(path)))), []);
});

test("the project: every test runs, and can fail", (t) => {
  t.deepEqual(show(everything.filter(({ path }) => path !== "test/support/conditions.ts").flatMap(checkTests)), []);
});

test("the project: the top level has no unexpected entries", (t) => {
  t.deepEqual(show(checkTopLevel(readTopLevel())), []);
});

test("the project: lib has few folders, and no folder has too many files", (t) => {
  t.deepEqual(show(checkFolders(["cmd", "lib"].flatMap(listFiles))), []);
});

test("the project: the dependencies in package.json match the library table", (t) => {
  const { dependencies } = JSON.parse(readText("package.json")) as { dependencies: Record<string, string> };
  // The build bundles the Lua engine.
  t.deepEqual([...Object.keys(dependencies), "lua-redis-wasm"].sort(), Object.keys(libraries).sort());
});

// Planted examples.

const plant = (path: string, ...lines: string[]): Source => createSource(path, lines.join("\n"));
const messages = (findings: readonly Finding[]): string[] => findings.map(({ message }) => message);

test("imports: every import syntax is detected", (t) => {
  const source = plant(
    "lib/core/a.ts",
    'import { b } from "./b.ts";',
    'import type { C } from "../cluster/repair/c.ts";',
    'export * from "./d.ts";',
    'type E = import("./e.ts").E;',
    'const f = await import("node:fs");',
    'const child = new URL("./child.ts", import.meta.url);',
    '// import "./comment.ts"',
    "const text = 'import \"./string.ts\"';",
  );
  t.deepEqual(
    importsOf(source).map(({ specifier, path, typeOnly, line }) => [specifier, path, typeOnly, line]),
    [
      ["./b.ts", "lib/core/b.ts", false, 1],
      ["../cluster/repair/c.ts", "lib/cluster/repair/c.ts", true, 2],
      ["./d.ts", "lib/core/d.ts", false, 3],
      ["./e.ts", "lib/core/e.ts", true, 4],
      ["node:fs", undefined, false, 5],
      ["./child.ts", "lib/core/child.ts", false, 6],
    ],
  );
});

const forbiddenImports: readonly (readonly [path: string, code: string, message: RegExp])[] = [
  [
    "lib/core/a.ts",
    'import "../cluster/repair/delta.ts";',
    /^core may not import lib\/cluster\/repair\/delta\.ts: it may import core itself$/,
  ],
  ["lib/core/a.ts", 'import type { X } from "../cluster/node/node.ts";', /^core may not import lib\/cluster\/node\/node\.ts/],
  ["lib/core/a.ts", 'import "node:crypto";', /only through the ports/],
  ["lib/core/data/digest.ts", 'import "node:fs";', /only through the ports/],
  ["lib/core/codec.ts", 'import "object-hash";', /only lib\/core\/data\/digest\.ts may import/],
  ["lib/cluster/repair/a.ts", 'import "../membership/member.ts";', /^cluster\/repair may not import/],
  ["lib/cluster/membership/a.ts", 'import "../repair/push.ts";', /^cluster\/membership may not import/],
  ["lib/cluster/replica/a.ts", 'import "../node/node.ts";', /^cluster\/replica may not import/],
  ["lib/cluster/node/a.ts", 'import "../../storage/memory.ts";', /^cluster\/node may not import/],
  ["lib/storage/a.ts", 'import "../transport/http.ts";', /^storage may not import/],
  ["lib/storage/memory.ts", 'import "lmdb";', /only lib\/storage\/lmdb\/lmdb\.ts may import/],
  ["lib/storage/lmdb.ts", 'import "fs";', /write node:fs/],
  ["lib/api/http/kv.ts", 'import "@peculiar/x509/build";', /^imports @peculiar\/x509, which only lib\/net\/auth\/certificates\.ts/],
  ["lib/api/http/kv.ts", 'import "../../cluster/replica/replica.ts";', /^api\/http may not import/],
  ["lib/server/a.ts", 'import "../sim/cluster.ts";', /^server may not import/],
  ["lib/index.ts", 'export * from "./sim/cluster.ts";', /^index may not import/],
  ["lib/sim/a.ts", 'import "../storage/memory.ts";', /^sim may not import/],
  ["lib/sim/a.ts", 'import { x } from "../cluster/repair/delta.ts";', /^sim may not import/],
  ["lib/client/sdk/a.ts", 'import "left-pad";', /not in the library table/],
  ["cmd/kv.ts", 'import "../lib/core/kv.ts";', /^cmd may not import lib\/core\/kv\.ts: .*lib\/core\/errors\.ts/],
  ["cmd/kv.ts", 'import "../test/tidy/tree.ts";', /^cmd may not import/],
  ["lib/extras/a.ts", "", /belongs to no layer/],
];

for (const [path, code, message] of forbiddenImports) {
  test(`imports: rejected: ${path}: ${code}`, (t) => {
    const [finding, ...rest] = messages(checkImports([plant(path, code)]));
    t.regex(finding ?? "", message);
    t.deepEqual(rest, []);
  });
}

test("imports: allowed imports are accepted", (t) => {
  const sources = [
    plant("lib/core/data/digest.ts", 'import "node:crypto"; import "object-hash"; import "./dot.ts";'),
    plant("lib/cluster/replica/a.ts", 'import "../../core/dot.ts"; import "../repair/delta.ts"; import "../membership/member.ts";'),
    plant("lib/cluster/node/a.ts", 'import "../replica/replica.ts"; import "../../core/ports.ts";'),
    plant("lib/storage/lmdb/lmdb.ts", 'import "lmdb"; import "node:fs"; import "../../core/ports.ts";'),
    plant("lib/api/http/mounted.ts", 'import "hono/cors"; import "../../core/kv.ts";'),
    plant("lib/sim/cluster.ts", 'import "../cluster/node/node.ts"; import type { X } from "../cluster/repair/delta.ts";'),
    plant("cmd/serve.ts", 'import "citty"; import "../lib/server/serve.ts"; import "../lib/core/errors.ts"; import "./flags.ts";'),
  ];
  t.deepEqual(show(checkImports(sources)), []);
});

test("cycles: each is reported once, wherever the search starts", (t) => {
  const sources = [
    plant("lib/core/z.ts", 'import "./c.ts";'),
    plant("lib/core/c.ts", 'import "./a.ts";'),
    plant("lib/core/b.ts", 'import type { C } from "./c.ts";'),
    plant("lib/core/a.ts", 'import "./b.ts"; import "./leaf.ts";'),
    plant("lib/core/leaf.ts"),
  ];
  t.deepEqual(show(checkCycles(sources)), ["lib/core/a.ts imports itself: lib/core/a.ts → lib/core/b.ts → lib/core/c.ts → lib/core/a.ts"]);
  t.deepEqual(checkCycles(sources.slice(0, 2)), []);
});

test("dead files: a root, an example or another file's test keeps a file alive, but its own test does not", (t) => {
  const sources = [
    plant("lib/index.ts", 'export * from "./core/used.ts";'),
    plant("cmd/main.ts", 'await import("./simulate.ts");'),
    plant("cmd/simulate.ts", 'import "../lib/sim/cluster.ts";'),
    plant("lib/sim/cluster.ts"),
    plant("lib/core/used.ts", 'import "./deep.ts";'),
    plant("lib/core/deep.ts"),
    plant("lib/core/dead.ts"),
    plant("test/core/dead.test.ts", 'import "../../lib/core/dead.ts"; import "../../lib/core/tested.ts";'),
    plant("test/core/dead.laws.test.ts", 'import "../../lib/core/dead.ts";'),
    plant("lib/core/tested.ts"),
    plant("lib/core/taught.ts"),
    plant("examples/01/main.ts", 'import "../../lib/core/taught.ts"; import "concord";'),
    plant("lib/core/orphan.ts"),
  ];
  t.deepEqual(
    checkDeadFiles(sources).map(({ path }) => path),
    ["lib/core/dead.ts", "lib/core/orphan.ts"],
  );
  t.deepEqual(checkDeadFiles(sources.slice(1)), [], "the check is skipped if a root is missing");
});

test("globals: each use is reported with its line and an alternative", (t) => {
  const source = plant(
    "lib/core/a.ts",
    "const a = Date.now();",
    "const b = Math.random();",
    "setTimeout(f, 1); setInterval(f, 1);",
    "await fetch(`http://${process.env.HOST}`);",
    "crypto.randomUUID(); randomUUID();",
    'names.sort((x, y) => x.localeCompare(y) || "a"["length"]);',
    "globalThis.f(performance.now(), new Date());",
  );
  t.deepEqual(
    checkGlobals(source).map(({ line, message }) => `${line} ${message.replace(/:.*/, "")}`),
    [
      ...["1 uses Date", "2 uses Math.random", "3 uses setTimeout", "3 uses setInterval", "4 uses fetch", "4 uses process"],
      ...["5 uses crypto", "5 uses randomUUID", "5 uses randomUUID", "6 uses localeCompare"],
      ...["7 uses globalThis", "7 uses performance", "7 uses Date"],
    ],
  );
  t.regex(messages(checkGlobals(source))[0] ?? "", /use a Clock/);
});

test("globals: comments, strings and members with the same name are ignored", (t) => {
  const source = plant(
    "lib/cluster/replica/a.ts",
    "/** Never Date.now(); see process. */",
    'const a = "setTimeout"; // fetch',
    "const b = { fetch: 1, process() {} }; b.fetch; b.process();",
    "interface C { readonly process: number; fetch(): void }",
    "const { fetch: wanted } = b; Math.max(1, 2);",
  );
  t.deepEqual(show(checkGlobals(source)), []);
});

test("globals: the rule applies only to simulated code", (t) => {
  const uses = (path: string): number => checkGlobals(plant(path, "Date.now();")).length;
  const covered = [
    "lib/core/a.ts",
    "lib/cluster/repair/a.ts",
    "lib/cluster/membership/a.ts",
    "lib/cluster/replica/a.ts",
    "lib/cluster/node/a.ts",
    "lib/sim/a.ts",
  ];
  t.deepEqual(
    covered.filter((path) => uses(path) === 0),
    [],
  );
  t.deepEqual(
    ["lib/runtime/clock.ts", "lib/serve.ts", "lib/nodes.ts", "cmd/main.ts"].filter((path) => uses(path) > 0),
    [],
  );
});

const lines = (count: number): string[] => Array.from({ length: count }, (_, index) => `  f(${index});`);

test("sizes: a file may have 600 lines, but not 601", (t) => {
  t.deepEqual(checkFileSize(plant("lib/a.ts", ...lines(600), "")), []);
  t.regex(messages(checkFileSize(plant("lib/a.ts", ...lines(601))))[0] ?? "", /has 601 lines/);
});

test("sizes: a function of any syntax may have 70 lines, but not 71", (t) => {
  t.deepEqual(checkFunctionSize(plant("lib/a.ts", "function f() {", ...lines(68), "}")), []);
  const forms = [
    "function big() {",
    "const big = () => {",
    "const o = { big() {",
    "const o = { big: async function () {",
    "class A { big() {",
  ];
  for (const form of forms) {
    const closing = form.startsWith("const o") || form.startsWith("class") ? "}}" : "}";
    t.regex(messages(checkFunctionSize(plant("lib/a.ts", form, ...lines(69), closing)))[0] ?? "", /^big has 71 lines/, form);
  }
});

test("sizes: named inner functions are counted separately, but callbacks are not", (t) => {
  const factory = [
    "function create() {",
    "  const one = () => {",
    ...lines(50),
    "  };",
    "  return { one, two() {",
    ...lines(50),
    "  } };",
    "}",
  ];
  t.deepEqual(show(checkFunctionSize(plant("lib/a.ts", ...factory))), []);
  const callback = ["function all() {", "  list.forEach(() => {", ...lines(68), "  });", "}"];
  t.deepEqual(messages(checkFunctionSize(plant("lib/a.ts", ...callback))), ["all has 72 lines; the limit is 70: extract functions"]);
});

test("head comments: required, and only a shebang may come first", (t) => {
  const count = (...text: string[]): number => checkHeadComment(plant("lib/a.ts", ...text)).length;
  t.is(count("/** What it is. */", "export {};"), 0);
  t.is(count("#!/usr/bin/env node", "/** What it is. */"), 0);
  t.is(count("// What it is.", "export {};"), 1);
  t.is(count('import "./b.ts";', "/** Too late. */"), 1);
});

test("markers: each marker of unfinished work is reported", (t) => {
  const marks = ["FIX" + "ME", "TO" + "DO", "XX" + "X"];
  const text = ["// all is well", ...marks.map((mark) => `// ${mark}: later`), "const TODOS = 1;"].join("\n");
  t.deepEqual(
    checkMarkers("lib/a.ts", text).map(({ line }) => line),
    [2, 3, 4],
  );
});

test("tests: skipped, exclusive and unwritten tests and empty assertions are reported", (t) => {
  const source = plant(
    "test/a.test.ts",
    'test.only("a", f);',
    'test.serial.skip("a", f);',
    'test.todo("a");',
    't.is.skip(1, 1); test("a", (t) => t.pass());',
    'rows.skip(1); test("a", (t) => t.is(1, 1)); // t.pass()',
  );
  t.deepEqual(
    checkTests(source).map(({ line, message }) => `${line} ${message.replace(/:.*/, "")}`),
    ["1 calls test.only()", "2 calls test.serial.skip()", "3 calls test.todo()", "4 calls t.is.skip()", "4 calls t.pass()"],
  );
});

test("folders: lib may have 12 folders, but not 13", (t) => {
  const folders = (count: number): string[] => Array.from({ length: count }, (_, index) => `lib/f${index}/inner/a.ts`);
  t.deepEqual(checkFolders([...folders(12), "lib/index.ts", "cmd/cli/a.ts"]), []);
  t.deepEqual(show(checkFolders(folders(13))), ["lib has 13 folders; the limit is 12: group related folders"]);
});

test("folders: a folder may directly contain 24 files, but not 25", (t) => {
  const files = (folder: string, count: number): string[] => Array.from({ length: count }, (_, index) => `${folder}/${index}.ts`);
  t.deepEqual(checkFolders([...files("lib/core", 24), ...files("lib/core/data", 24)]), []);
  for (const folder of ["lib/core/data", "cmd"])
    t.deepEqual(show(checkFolders(files(folder, 25))), [`${folder} has 25 files; the limit is 24: split it by subject`]);
});

test("top level: unexpected entries are reported", (t) => {
  const names = [".ci", ".npmrc", "LICENSE", "README.md", "cmd", "dist", "jest.config.js", "lib", "node_modules", "npm-debug.log", "src"];
  t.deepEqual(
    checkTopLevel(names).map(({ path }) => path),
    ["jest.config.js", "src"],
  );
});
