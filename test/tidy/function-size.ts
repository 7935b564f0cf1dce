/** The limit on the size of functions. The linter's rule would charge a factory for its methods. */
import * as ts from "typescript/ast";
import { parse, visit } from "./source.ts";

const LINES_MAX = 70;

/**
 * Finds functions that are too long. A named inner function is counted separately, so a factory is not charged for its methods. An
 * anonymous callback counts towards the enclosing function.
 */
export function longFunctionsIn(path: string): string[] {
  const found: string[] = [];
  visit(parse(path), (node) => {
    if (!ts.isFunctionLike(node) || (node as { readonly body?: ts.Node }).body === undefined) return;
    const lines = ownLines(node);
    if (lines > LINES_MAX) found.push(`${path}: ${nameOf(node) ?? "a function"} has ${lines} lines, and the limit is ${LINES_MAX}`);
  });
  return found;
}

function ownLines(outer: ts.Node): number {
  let lines = linesOf(outer);
  const subtract = (node: ts.Node): void => {
    if (ts.isFunctionLike(node) && nameOf(node) !== undefined) lines -= linesOf(node);
    else node.forEachChild(subtract);
  };
  outer.forEachChild(subtract);
  return lines;
}

function linesOf(node: ts.Node): number {
  return node.getText().split("\n").length;
}

/** The function's own name, or the name of the constant or property that holds it. */
function nameOf(node: ts.Node): string | undefined {
  const { name } = node as { readonly name?: ts.Node };
  if (name !== undefined) return name.getText();
  if (ts.isConstructorDeclaration(node)) return "constructor";
  const { parent } = node;
  if ((ts.isVariableDeclaration(parent) || ts.isPropertyAssignment(parent)) && parent.initializer === node) return parent.name.getText();
  return undefined;
}
