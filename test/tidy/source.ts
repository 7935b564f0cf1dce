/** A parsed source file and its imports. The rules inspect the syntax tree, so a name in a comment or a string does not count as a use. */
import { dirname, join } from "node:path/posix";
import ts from "typescript";

export interface Source {
  /** Relative to the project root, with forward slashes: "lib/core/data/dot.ts". */
  readonly path: string;
  readonly text: string;
  readonly tree: ts.SourceFile;
}

/** A violation of a rule. */
export interface Finding {
  readonly path: string;
  readonly line?: number;
  readonly message: string;
}

export interface Import {
  /** As written: "./dot.ts", "node:crypto", "hono/cors". */
  readonly specifier: string;
  /** The imported file, relative to the project root. Undefined for a package or a built-in module. */
  readonly path: string | undefined;
  readonly typeOnly: boolean;
  readonly line: number;
}

export function createSource(path: string, text: string): Source {
  return { path, text, tree: ts.createSourceFile(path, text, ts.ScriptTarget.ES2023, true) };
}

export function show(findings: readonly Finding[]): string[] {
  return findings.map(({ path, line, message }) => `${path}${line === undefined ? "" : `:${line}`} ${message}`);
}

export function lineOf(source: Source, node: ts.Node): number {
  return source.tree.getLineAndCharacterOfPosition(node.getStart(source.tree)).line + 1;
}

export function visit(node: ts.Node, callback: (node: ts.Node) => void): void {
  callback(node);
  ts.forEachChild(node, (child) => visit(child, callback));
}

/** Finds static and dynamic imports, re-exports, import types, and `new URL("./x.ts", import.meta.url)` (used to start workers). */
export function importsOf(source: Source): Import[] {
  const found: Import[] = [];
  visit(source.tree, (node) => {
    const literal = specifierIn(node);
    if (literal === undefined) return;
    const specifier = literal.text;
    const path = specifier.startsWith(".") ? join(dirname(source.path), specifier) : undefined;
    found.push({ specifier, path, typeOnly: isTypeOnly(node), line: lineOf(source, literal) });
  });
  return found;
}

function specifierIn(node: ts.Node): ts.StringLiteralLike | undefined {
  let candidate: ts.Node | undefined;
  if (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) candidate = node.moduleSpecifier;
  else if (ts.isImportTypeNode(node)) candidate = ts.isLiteralTypeNode(node.argument) ? node.argument.literal : undefined;
  else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) candidate = node.arguments[0];
  else if (ts.isNewExpression(node) && isRelativeUrl(node)) candidate = node.arguments?.[0];
  return candidate !== undefined && ts.isStringLiteralLike(candidate) ? candidate : undefined;
}

function isRelativeUrl(node: ts.NewExpression): boolean {
  const [target, base] = node.arguments ?? [];
  if (node.expression.getText() !== "URL" || base?.getText() !== "import.meta.url") return false;
  return target !== undefined && ts.isStringLiteralLike(target) && /^\..*\.[jt]s$/.test(target.text);
}

function isTypeOnly(node: ts.Node): boolean {
  if (ts.isImportTypeNode(node)) return true;
  if (ts.isExportDeclaration(node)) return node.isTypeOnly;
  return ts.isImportDeclaration(node) && node.importClause?.phaseModifier === ts.SyntaxKind.TypeKeyword;
}
