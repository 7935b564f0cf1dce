/** Rules for the directory layout. They keep every listing short enough to read at a glance. */
import type { Finding } from "./source.ts";

const allowed: ReadonlySet<string> = new Set([
  ...["package.json", "package-lock.json", "tsconfig.json", "README.md", "LICENSE"],
  ...["cmd", "lib", "test", "examples"],
]);

/** Entries that .gitignore excludes may exist in a working copy. */
const ignored = /^(node_modules|dist|data|.*\.log)$/;

export function checkTopLevel(names: readonly string[]): Finding[] {
  return names
    .filter((name) => !name.startsWith(".") && !allowed.has(name) && !ignored.test(name))
    .map((name) => ({ path: name, message: "is not allowed at the top level: move it into cmd, lib, test, examples or a dot-folder" }));
}

const LIB_FOLDERS_MAX = 12;
const FOLDER_FILES_MAX = 24;

/** `paths` lists all files under lib and cmd. Files in subfolders do not count towards a folder's limit. */
export function checkFolders(paths: readonly string[]): Finding[] {
  const findings: Finding[] = [];
  const { size } = new Set(paths.flatMap((path) => /^lib\/([^/]+)\//.exec(path)?.[1] ?? []));
  if (size > LIB_FOLDERS_MAX)
    findings.push({ path: "lib", message: `has ${size} folders; the limit is ${LIB_FOLDERS_MAX}: group related folders` });
  const counts = new Map<string, number>();
  for (const path of paths) {
    const folder = path.slice(0, path.lastIndexOf("/"));
    counts.set(folder, (counts.get(folder) ?? 0) + 1);
  }
  for (const [path, count] of counts) {
    if (count > FOLDER_FILES_MAX)
      findings.push({ path, message: `has ${count} files; the limit is ${FOLDER_FILES_MAX}: split it by subject` });
  }
  return findings;
}
