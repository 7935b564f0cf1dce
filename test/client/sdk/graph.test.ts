/** The client must run in browsers, so its import graph may contain no Node.js module, package or Node.js global. */
import test from "ava";
import ts from "typescript";
import { importsOf, parse, visit } from "../../tidy/source.ts";

/** Globals that exist in Node.js but not in browsers. */
const OF_NODE = new Set(["Buffer", "process", "global", "require", "setImmediate", "clearImmediate", "__dirname", "__filename"]);

/** The files and modules that `root` imports, directly or not. */
function graphOf(root: string): string[] {
  const graph = new Set([root]);
  for (const path of graph) if (path.startsWith("lib/")) for (const next of importsOf(path)) graph.add(next);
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
  t.true(graph.length > 8);
  const foreign = graph.filter((path) => !path.startsWith("lib/"));
  t.deepEqual(foreign, []);
  t.deepEqual(graph.flatMap(globalsIn), []);
});

test("the check detects Node.js imports and globals", (t) => {
  t.true(graphOf("lib/client/sdk/client.ts").includes("node:http"));
  t.true(globalsIn("cmd/main.ts").includes("cmd/main.ts: process"));
});
