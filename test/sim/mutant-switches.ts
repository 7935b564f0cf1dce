/**
 * Plants many bugs in one copy of a source file, each behind a switch. The affected function starts with a conditional that contains a
 * patched copy of its body. One process can then test all bugs, and the code is JIT-compiled only once.
 */
import * as ts from "typescript/ast";
import { syntaxOf } from "../support/syntax.ts";
import type { Mutant } from "./mutant-table.ts";

type Bug = Pick<Mutant, "name" | "find" | "replace">;

/** A bug is on while `globalThis.plantedBug` equals its name. `unplanted` lists the bugs that are not inside a single function. */
export function withSwitches<B extends Bug>(text: string, bugs: readonly B[]): { readonly text: string; readonly unplanted: readonly B[] } {
  const source = syntaxOf("source.ts", text);
  const unplanted: B[] = [];
  const additions: { readonly at: number; readonly code: string }[] = [];
  for (const bug of bugs) {
    const from = text.indexOf(bug.find);
    const body = bodyAround(source, source, from, from + bug.find.length);
    if (body === undefined) {
      unplanted.push(bug);
      continue;
    }
    const at = body.getStart(source) + 1;
    const changed = text.slice(at, from) + bug.replace + text.slice(from + bug.find.length, body.end - 1);
    additions.push({ at, code: `if (globalThis.plantedBug === ${JSON.stringify(bug.name)}) {${changed};return;}` });
  }
  additions.sort((a, b) => b.at - a.at);
  return { text: additions.reduce((all, { at, code }) => all.slice(0, at) + code + all.slice(at), text), unplanted };
}

/** The body of the innermost function that contains the whole range. */
function bodyAround(source: ts.SourceFile, node: ts.Node, from: number, to: number): ts.Node | undefined {
  return node.forEachChild((child) => {
    if (child.getStart(source) >= from || child.end <= to) return undefined;
    return bodyAround(source, child, from, to) ?? (ts.isBlock(child) && ts.isFunctionLike(node) ? child : undefined);
  });
}
