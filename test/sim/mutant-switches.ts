/**
 * Plants many bugs into one copy of a source, each behind a switch: the function that has the bug begins with "if this one is switched on", followed by
 * its whole body with the bug. So one process tries them all, with code that is optimised once.
 */
import { createRequire } from "node:module";
import type TypeScript from "typescript";
import type { Mutant } from "./mutant-table.ts";

// To import it, Node would first go through its nine megabytes twice.
const ts = createRequire(import.meta.url)("typescript") as typeof TypeScript;

type Bug = Pick<Mutant, "name" | "find" | "replace">;

/** A bug is on while `globalThis.plantedBug` is its name. `left`: those that lie in no one function, and are not in the text. */
export function withSwitches<B extends Bug>(text: string, bugs: readonly B[]): { readonly text: string; readonly left: readonly B[] } {
  const source = ts.createSourceFile("source.ts", text, ts.ScriptTarget.Latest);
  const left: B[] = [];
  const additions: { readonly at: number; readonly code: string }[] = [];
  for (const bug of bugs) {
    const from = text.indexOf(bug.find);
    const body = bodyAround(source, source, from, from + bug.find.length);
    if (body === undefined) {
      left.push(bug);
      continue;
    }
    const at = body.getStart(source) + 1;
    const changed = text.slice(at, from) + bug.replace + text.slice(from + bug.find.length, body.end - 1);
    additions.push({ at, code: `if (globalThis.plantedBug === ${JSON.stringify(bug.name)}) {${changed};return;}` });
  }
  additions.sort((a, b) => b.at - a.at);
  return { text: additions.reduce((all, { at, code }) => all.slice(0, at) + code + all.slice(at), text), left };
}

/** Of the innermost function that has all of the text between its braces. */
function bodyAround(source: TypeScript.SourceFile, node: TypeScript.Node, from: number, to: number): TypeScript.Node | undefined {
  return ts.forEachChild(node, (child) => {
    if (child.getStart(source) >= from || child.end <= to) return undefined;
    return bodyAround(source, child, from, to) ?? (ts.isBlock(child) && ts.isFunctionLike(node) ? child : undefined);
  });
}
