/** The limit on the size of functions. The linter's rule would charge a factory for its methods. */
import ts from "typescript";
import { lineOf, visit, type Finding, type Source } from "./source.ts";

const LINES_MAX = 70;

/**
 * Finds functions that are too long. A named inner function is counted separately, so a factory is not charged for its methods. An
 * anonymous callback counts towards the enclosing function.
 */
export function checkFunctionSize(source: Source): Finding[] {
  const findings: Finding[] = [];
  visit(source.tree, (node) => {
    if (!ts.isFunctionLike(node) || !("body" in node) || node.body === undefined) return;
    const lines = ownLines(source, node);
    if (lines <= LINES_MAX) return;
    const message = `${nameOf(node) ?? "a function"} has ${lines} lines; the limit is ${LINES_MAX}: extract functions`;
    findings.push({ path: source.path, line: lineOf(source, node), message });
  });
  return findings;
}

function ownLines(source: Source, outer: ts.Node): number {
  let lines = spanOf(source, outer);
  const subtract = (node: ts.Node): void => {
    if (ts.isFunctionLike(node) && nameOf(node) !== undefined) lines -= spanOf(source, node);
    else ts.forEachChild(node, subtract);
  };
  ts.forEachChild(outer, subtract);
  return lines;
}

function spanOf(source: Source, node: ts.Node): number {
  const end = source.tree.getLineAndCharacterOfPosition(node.end).line;
  return end - lineOf(source, node) + 2;
}

/** The function's own name, or the name of the constant or property that holds it. */
function nameOf(node: ts.SignatureDeclaration): string | undefined {
  if (node.name !== undefined) return node.name.getText();
  if (ts.isConstructorDeclaration(node)) return "constructor";
  const { parent } = node;
  if ((ts.isVariableDeclaration(parent) || ts.isPropertyAssignment(parent)) && parent.initializer === node) return parent.name.getText();
  return undefined;
}
