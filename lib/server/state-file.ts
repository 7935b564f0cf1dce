/** Small state files in the data folder. They help the next start but are optional, so they are not synced. */
import type { Log } from "../core/ports.ts";
import { replaceFile } from "../storage/atomic-file.ts";

/**
 * Replaces the file atomically. A failure is only logged at debug level, because the storage engine already reports disk errors. `what`
 * describes the contents in that log message.
 */
export function writeStateFile(path: string, text: string, what: string, log: Log): void {
  try {
    replaceFile(path, text);
  } catch (error) {
    log.write("debug", `could not save ${what} in ${path}: ${(error as Error).message}`);
  }
}
