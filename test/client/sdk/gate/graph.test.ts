/**
 * The client must run in browsers, so its import graph may contain no Node.js module, package or Node.js global. A node must start fast, so
 * its graph may contain no mode.
 */
import test from "ava";
import * as ts from "typescript/ast";
import { importsOf, parse, staticImportsOf, visit } from "../../../tidy/source.ts";
import { compared, including } from "../../../support/explained.ts";

/** Globals that exist in Node.js but not in browsers. */
const OF_NODE = new Set(["Buffer", "process", "global", "require", "setImmediate", "clearImmediate", "__dirname", "__filename"]);

/** The files and modules that `root` imports, directly or not. */
function graphOf(root: string, imports = importsOf): string[] {
  const graph = new Set([root]);
  for (const path of graph) if (/^(?:lib|cmd)\//.test(path)) for (const next of imports(path)) graph.add(next);
  return [...graph];
}

function globalsIn(path: string): string[] {
  const found: string[] = [];
  visit(parse(path), (node) => {
    if (!ts.isIdentifier(node) || !OF_NODE.has(node.text)) return;
    if (!ts.isPropertyAccessExpression(node.parent) || node.parent.name !== node) found.push(`${path}: ${node.text}`);
  });
  return found;
}

test("the client's modules import only each other, and use no Node.js globals", (t) => {
  const graph = graphOf("lib/client/sdk/connect.ts");
  t.true(...compared(graph.length, ">", 8));
  const foreign = graph.filter((path) => !path.startsWith("lib/"));
  t.deepEqual(foreign, []);
  t.deepEqual(graph.flatMap(globalsIn), []);
});

test("the check detects Node.js imports and globals", (t) => {
  t.true(...including(graphOf("lib/client/sdk/client.ts"), "node:http"));
  t.true(...including(globalsIn("cmd/main.ts"), "cmd/main.ts: process"));
});

test("a default node and `up` load only the settings and refusals of the ring, etcd, MQTT and forwarding", (t) => {
  const roots = ["lib/index.ts", "cmd/commands/serve.ts", "cmd/commands/up/up.ts"];
  const loaded = new Set(roots.flatMap((root) => graphOf(root, staticImportsOf)));
  const ofModes = /^lib\/(?:agree|net\/mqtt|cluster\/ring|server\/(?:agreed|forwarding|primary|ring))\//;
  t.deepEqual([...loaded].filter((path) => ofModes.test(path)).sort(), [
    "lib/agree/keys/prefix-rules.ts",
    "lib/agree/member/options.ts",
    "lib/agree/member/program.ts",
    "lib/agree/member/report.ts",
    "lib/net/mqtt/broker-address.ts",
    "lib/server/agreed/folder.ts",
    "lib/server/agreed/keys.ts",
    "lib/server/primary/dropped-voters.ts",
    "lib/server/primary/voter-options.ts",
    "lib/server/primary/voters.ts",
  ]);
});
