/** Turns the source of a script into the code that the prelude runs. Line numbers stay the same. */
import luaparse, { type Expression, type Node } from "luaparse";
import { LOCALS } from "./prelude.ts";

type Insertion = [at: number, text: string];

/** With one of these, a script can catch the error of a command. */
const CATCHING = new Set(["pcall", "xpcall", "coroutine", "load", "loadstring", "getfenv", "setfenv", "newproxy", "_G"]);

/** The fields of a Lua table with the prelude's replacements for globals. */
const REPLACED = LOCALS.split(", ")
  .filter((name) => !name.startsWith("__"))
  .map((name) => `${name} = ${name}`)
  .join(", ");

/** Parsing a larger script would take much time and memory. */
const REWRITTEN_BYTES_MAX = 1024 * 1024;

/** `source` must be valid Lua. */
export function toCode(source: string): string {
  const insertions = [...receiversIn(source), ...ignoredCallsIn(source)].sort(([a], [b]) => a - b);
  const pieces = insertions.map(([at, text], i) => text + source.slice(at, insertions[i + 1]?.[0]));
  const globals = /\b_G\b/.test(source) ? `local _G = __globals({ ${REPLACED} }); ` : "";
  return `local ${LOCALS} = ...; ${globals}return (function(...) ${source.slice(0, insertions[0]?.[0])}${pieces.join("")}\nend)()`;
}

/** Rewrites `x:format(…)` as `__receiver(x):format(…)`, so that it handles 64-bit integers like `string.format`. */
function receiversIn(source: string): Insertion[] {
  if (!/:\s*format\b/.test(source)) return [];
  const insertions: Insertion[] = [];
  visit(source, (node) => {
    if (node.type !== "CallExpression" && node.type !== "StringCallExpression" && node.type !== "TableCallExpression") return;
    const { base } = node;
    if (base.type !== "MemberExpression" || base.indexer !== ":" || base.identifier.name !== "format") return;
    insertions.push([rangeOf(base)[0], " __receiver("], [source.lastIndexOf(":", rangeOf(base.identifier)[0]), ")"]);
  });
  return insertions;
}

/**
 * Rewrites the statement `redis.call(…)` as `__ignored(redis.call)(…)`, also through a local alias. The worker then need not wait for the
 * reply. If the command fails, no later one runs, and the script ends with its error. So the script must be unable to catch that.
 */
function ignoredCallsIn(source: string): Insertion[] {
  if (source.length > REWRITTEN_BYTES_MAX) return [];
  const aliases = new Set<string>();
  const members = new Set<Node>();
  const callees: Expression[] = [];
  const catching: Node[] = [];
  try {
    visit(source, (node) => {
      if (node.type === "Identifier" && (CATCHING.has(node.name) || node.name === "__ignored")) catching.push(node);
      if (node.type === "MemberExpression") members.add(node.identifier);
      if (node.type === "LocalStatement") node.variables.forEach(({ name }, at) => isCall(node.init[at]) && aliases.add(name));
      if (node.type === "CallStatement") callees.push(node.expression.base);
    });
  } catch {
    // The engine accepts a little more than this parser.
    return [];
  }
  if (catching.some((node) => !members.has(node))) return [];
  const marked = callees.filter((callee) => isCall(callee) || (callee.type === "Identifier" && aliases.has(callee.name)));
  return marked.flatMap((callee): Insertion[] => [
    [rangeOf(callee)[0], " __ignored("],
    [rangeOf(callee)[1], ")"],
  ]);
}

function isCall(node: Expression | undefined): boolean {
  return node?.type === "MemberExpression" && node.indexer === "." && node.base.type === "Identifier" && node.identifier.name === "call";
}

function visit(source: string, onCreateNode: (node: Node) => void): void {
  luaparse.parse(source, { luaVersion: "5.1", ranges: true, comments: false, onCreateNode });
}

function rangeOf(node: object): readonly [start: number, end: number] {
  return (node as { readonly range: readonly [number, number] }).range;
}
