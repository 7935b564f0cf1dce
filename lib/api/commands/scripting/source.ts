/** Turns the source of a script into the code that the prelude runs. Line numbers stay the same. */
import luaparse from "luaparse";
import { LOCALS } from "./prelude.ts";

/** `source` must be valid Lua. */
export function toCode(source: string): string {
  return `local ${LOCALS} = ...; return (function(...) ${withReceivers(source)}\nend)()`;
}

/** Rewrites `x:format(…)` as `__receiver(x):format(…)`, so that it handles 64-bit integers like `string.format`. */
function withReceivers(source: string): string {
  if (!/:\s*format\b/.test(source)) return source;
  const insertions: [at: number, text: string][] = [];
  luaparse.parse(source, {
    luaVersion: "5.1",
    ranges: true,
    onCreateNode(node) {
      if (node.type !== "CallExpression" && node.type !== "StringCallExpression" && node.type !== "TableCallExpression") return;
      const { base } = node;
      if (base.type !== "MemberExpression" || base.indexer !== ":" || base.identifier.name !== "format") return;
      insertions.push([startOf(base), " __receiver("], [source.lastIndexOf(":", startOf(base.identifier)), ")"]);
    },
  });
  insertions.sort(([a], [b]) => a - b);
  const pieces = insertions.map(([at, text], i) => text + source.slice(at, insertions[i + 1]?.[0]));
  return source.slice(0, insertions[0]?.[0]) + pieces.join("");
}

function startOf(node: object): number {
  return (node as { readonly range: readonly [number, number] }).range[0];
}
