/** Rules for file contents: non-deterministic globals, sizes, head comments, and markers of unfinished work. */
import ts from "typescript";
import { lineOf, visit, type Finding, type Source } from "./source.ts";

/** Files that must behave identically for the same seed. */
const DETERMINISTIC = /^lib\/(core|cluster|sim)\//;

const ADVICE = {
  clock: "use a Clock (lib/core/ports.ts), or pass nowMs as an argument",
  random: "use a Random (lib/core/ports.ts)",
  timer: "count ticks: time arrives as input",
  network: "return an Output for the Transport (lib/core/ports.ts) to send",
  process: "pass the value as an argument",
  order: "compare with < and >, which are the same on every machine",
} as const;

/** Names of globals. A leading dot means a property of any object. */
const banned: ReadonlyMap<string, string> = new Map([
  ["Date", ADVICE.clock],
  ["performance", ADVICE.clock],
  ["Math.random", ADVICE.random],
  ["crypto", ADVICE.random],
  ["randomUUID", ADVICE.random],
  [".randomUUID", ADVICE.random],
  ["setTimeout", ADVICE.timer],
  ["setInterval", ADVICE.timer],
  ["fetch", ADVICE.network],
  ["process", ADVICE.process],
  ["globalThis", ADVICE.process],
  [".localeCompare", ADVICE.order],
]);

const limits = { fileLines: 600, functionLines: 70 } as const;

/** Globals that core, cluster and sim must not touch. */
export function checkGlobals(source: Source): Finding[] {
  if (!DETERMINISTIC.test(source.path)) return [];
  const findings: Finding[] = [];
  visit(source.tree, (node) => {
    const name = nameUsed(node);
    const advice = name === undefined ? undefined : banned.get(name);
    if (name === undefined || advice === undefined) return;
    findings.push({ path: source.path, line: lineOf(source, node), message: `uses ${name.replace(/^\./, "")}: ${advice}` });
  });
  return findings;
}

export function checkFileSize({ path, text }: Source): Finding[] {
  const lines = text.trimEnd().split("\n").length;
  return lines <= limits.fileLines ? [] : [{ path, message: `has ${lines} lines; the limit is ${limits.fileLines}: split it by subject` }];
}

/**
 * Finds functions that are too long. A named inner function is counted separately, so a factory is not charged for its methods. An
 * anonymous callback counts towards the enclosing function.
 */
export function checkFunctionSize(source: Source): Finding[] {
  const findings: Finding[] = [];
  visit(source.tree, (node) => {
    if (!ts.isFunctionLike(node) || !("body" in node) || node.body === undefined) return;
    const lines = ownLines(source, node);
    if (lines <= limits.functionLines) return;
    const message = `${nameOf(node) ?? "a function"} has ${lines} lines; the limit is ${limits.functionLines}: extract functions`;
    findings.push({ path: source.path, line: lineOf(source, node), message });
  });
  return findings;
}

export function checkHeadComment({ path, text }: Source): Finding[] {
  if (/^(#!.*\n)?\/\*\*/.test(text)) return [];
  return [{ path, line: 1, message: "has no head comment (/**): describe the file's purpose" }];
}

/** Finds markers of unfinished work. They usually occur in comments, so this rule reads the raw text. */
export function checkMarkers(path: string, text: string): Finding[] {
  return text.split("\n").flatMap((line, index) => {
    const mark = /\b(?:FIX[M]E|TO[D]O|X[X]X)\b/.exec(line)?.[0];
    return mark === undefined ? [] : [{ path, line: index + 1, message: `contains ${mark}: finish the work, or document the limitation` }];
  });
}

/** Tests that are skipped, that skip the others, or that cannot fail. */
export function checkTests(source: Source): Finding[] {
  const findings: Finding[] = [];
  visit(source.tree, (node) => {
    if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return;
    const called = node.expression.getText(source.tree);
    const unfinished = /^(?:test|t)\b.*\.(?:only|skip|todo)$/.test(called);
    if (!unfinished && called !== "t.pass") return;
    findings.push({ path: source.path, line: lineOf(source, node), message: `calls ${called}(): every test must run and be able to fail` });
  });
  return findings;
}

/** The global that this node refers to, or the property with a leading dot. Declaring a property does not count as a use. */
function nameUsed(node: ts.Node): string | undefined {
  if (!ts.isIdentifier(node)) return undefined;
  const { parent } = node;
  if (ts.isPropertyAccessExpression(parent) && parent.name === node) {
    return parent.expression.getText() === "Math" ? `Math.${node.text}` : `.${node.text}`;
  }
  if (ts.isBindingElement(parent) && parent.propertyName === node) return undefined;
  const isMember =
    ts.isPropertyAssignment(parent) || ts.isClassElement(parent) || ts.isTypeElement(parent) || ts.isMethodDeclaration(parent);
  if (isMember && parent.name === node) return undefined;
  if (ts.isQualifiedName(parent) && parent.right === node) return undefined;
  return node.text;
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
