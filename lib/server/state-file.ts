/** Small files beside the data, of what is good to know at the next start: nobody waits for them, and a node does without. */
import { renameSync, writeFileSync } from "node:fs";
import type { Log } from "../core/ports.ts";

/** Whole, or as it was before. A disk that refuses it is told of by the data itself. `what`: is kept there, for the log. */
export function keepFile(path: string, text: string, what: string, log: Log): void {
  try {
    writeFileSync(`${path}.new`, text, { mode: 0o600 });
    renameSync(`${path}.new`, path);
  } catch (error) {
    log.write("debug", `${what} cannot be kept in ${path}: ${(error as Error).message}`);
  }
}
