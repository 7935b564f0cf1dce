/** Parses TypeScript. The compiler runs in a child process, which starts at the first call and ends with this one. */
import type { SourceFile } from "typescript/ast";
import { API } from "typescript/sync";

let compiler: API | undefined;

export function syntaxOf(path: string, text: string): SourceFile {
  compiler ??= new API();
  return compiler.createSourceFile(path, text).sourceFile;
}
