/** The file that says that a node is still copying its share (cluster/maintenance/filling.ts). */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { FillingMark } from "../../cluster/maintenance/filling.ts";
import type { Log } from "../../core/ports.ts";
import { writeStateFile } from "../state-file.ts";

export const FILLING_FILE = "concord-filling";

export function fillingMarkIn(folder: string, log: Log): FillingMark {
  const file = join(folder, FILLING_FILE);
  return {
    isSet: existsSync(file),
    set: (isFilling) => (isFilling ? writeStateFile(file, "", "that the node is filling", log) : removeMark(file, log)),
  };
}

function removeMark(file: string, log: Log): void {
  try {
    rmSync(file, { force: true });
  } catch (error) {
    log.write("debug", `could not remove ${file}: ${(error as Error).message}`);
  }
}
