/** The structural rules that the linter (.oxlintrc.json) does not have. Those with logic of their own also run on planted violations. */
import { readdirSync } from "node:fs";
import { dirname } from "node:path";
import test from "ava";
import { checkFunctionSize } from "./tidy/function-size.ts";
import { checkDeadFiles, checkImports, libraries } from "./tidy/imports.ts";
import { createSource, importsOf, show, type Finding, type Source } from "./tidy/source.ts";
import { listFiles, readSources, readText } from "./tidy/tree.ts";

const product = readSources(["cmd", "lib"]);

test("the project: every import is allowed by the layer table", (t) => {
  t.deepEqual(show(checkImports(product)), []);
});

test("the project: no dead files", (t) => {
  t.deepEqual(show(checkDeadFiles([...product, ...readSources(["test", "examples"])])), []);
});

test("the project: functions are short", (t) => {
  t.deepEqual(show(product.flatMap(checkFunctionSize)), []);
});

test("the project: every file in lib and cmd starts with a comment on its purpose", (t) => {
  const without = product.filter(({ text }) => !/^(#!.*\n)?\/\*\*/.test(text)).map(({ path }) => path);
  t.deepEqual(without, []);
});

test("the project: no page or shell script has a marker of unfinished work", (t) => {
  const texts = ["cmd", "lib", "test", "examples"].flatMap(listFiles).filter((path) => /\.(md|sh)$/.test(path));
  const marked = texts.filter((path) => /\b(FIXME|TODO|XXX)\b/.test(readText(path)));
  t.deepEqual(marked, []);
});

test("the project: the top level has no unexpected entries", (t) => {
  const names = readdirSync(".").filter((name) => !/^(\..*|node_modules|dist|data|.*\.log)$/.test(name));
  t.is(names.sort().join(" "), "LICENSE README.md cmd examples lib package-lock.json package.json test tsconfig.json");
});

test("the project: lib has at most 12 folders, and a folder at most 24 files", (t) => {
  t.true(readdirSync("lib", { withFileTypes: true }).filter((entry) => entry.isDirectory()).length <= 12);
  const folders = ["cmd", "lib"].flatMap(listFiles).map((path) => dirname(path));
  const crowded = [...new Set(folders)].filter((folder) => folders.filter((other) => other === folder).length > 24);
  t.deepEqual(crowded, []);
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

test("dead files: a root, an example or another file's test keeps a file alive, but its own test does not", (t) => {
  const sources = [
    plant("lib/index.ts", 'export * from "./core/used.ts";'),
    plant("cmd/bin.ts", 'await import("./simulate.ts");'),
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
});

const lines = (count: number): string[] => Array.from({ length: count }, (_, index) => `  f(${index});`);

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
