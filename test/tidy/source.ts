/** The syntax and the imports of the project's source files. */
import { dirname, join } from "node:path/posix";
import type * as ts from "typescript/ast";
import { syntaxOf } from "../support/syntax.ts";
import { readText } from "./tree.ts";

export function parse(path: string): ts.SourceFile {
  return syntaxOf(path, readText(path));
}

export function visit(node: ts.Node, callback: (node: ts.Node) => void): void {
  callback(node);
  node.forEachChild((child) => visit(child, callback));
}

/** The paths of imported files and the names of imported modules. A worker's `new URL("./x.ts", import.meta.url)` counts too. */
export function importsOf(path: string): string[] {
  const text = readText(path);
  const imported = syntaxOf(path, text).imports.map((name) => (name as ts.StringLiteral).text);
  const workers = text.match(/(?<=new URL\(")\.[^"]*\.ts(?=", import\.meta\.url)/g) ?? [];
  return [...imported, ...workers].map((name) => resolve(path, name));
}

/** What loads together with the file: neither types nor `import()`. */
export function staticImportsOf(path: string): string[] {
  const statements = readText(path).matchAll(/^(?:import|export) (?!type )(?:[\w\s{},*]+ from )?"([^"]+)";/gm);
  return [...statements].map(([, name]) => resolve(path, name!));
}

function resolve(importer: string, name: string): string {
  return name.startsWith(".") ? join(dirname(importer), name) : name;
}
