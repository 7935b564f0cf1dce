/** The limit on the size of functions. The linter's rule would charge a factory for its methods. */
import ts from "typescript";
import { parse, visit } from "./source.ts";

const LINES_MAX = 70;

/**
 * Finds functions that are too long. A named inner function is counted separately, so a factory is not charged for its methods. An
 * anonymous callback counts towards the enclosing function.
 */
export function longFunctionsIn(path: string): string[] {
  const found: string[] = [];
  visit(parse(path), (node) => {
    if (!ts.isFunctionLike(node) || !("body" in node) || node.body === undefined) return;
    const lines = ownLines(node);
    if (lines > LINES_MAX) found.push(`${path}: ${nameOf(node) ?? "a function"} has ${lines} lines, and the limit is ${LINES_MAX}`);
  });
  return found;
}

function ownLines(outer: ts.Node): number {
  let lines = linesOf(outer);
  const subtract = (node: ts.Node): void => {
    if (ts.isFunctionLike(node) && nameOf(node) !== undefined) lines -= linesOf(node);
    else ts.forEachChild(node, subtract);
  };
  ts.forEachChild(outer, subtract);
  return lines;
}

function linesOf(node: ts.Node): number {
  return node.getText().split("\n").length;
}

/** The function's own name, or the name of the constant or property that holds it. */
function nameOf(node: ts.SignatureDeclaration): string | undefined {
  if (node.name !== undefined) return node.name.getText();
  if (ts.isConstructorDeclaration(node)) return "constructor";
  const { parent } = node;
  if ((ts.isVariableDeclaration(parent) || ts.isPropertyAssignment(parent)) && parent.initializer === node) return parent.name.getText();
  return undefined;
}
