/**
 * Builds the npm command that installs an optional dependency. The dependency must be installed next to this package, so a global
 * installation needs `--global`.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** `here` is the path of any file in this package. */
export function installCommand(packages: string, here: string = fileURLToPath(import.meta.url)): string {
  // A project has a package.json next to its node_modules. The global folder does not.
  const project = /^(.*)[\\/]node_modules[\\/]/.exec(here)?.[1];
  const isGlobal = project !== undefined && !existsSync(join(project, "package.json"));
  return `npm install ${isGlobal ? "--global " : ""}${packages}`;
}
