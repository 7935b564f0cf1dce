/** The part that fills a new node and reports an incomplete copy, and the file that says that the node is still copying. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Completeness } from "../../cluster/maintenance/completeness.ts";
import type { Filling, FillingMark } from "../../cluster/maintenance/filling.ts";
import type { KeyFetcher } from "../../cluster/maintenance/first-copy.ts";
import type { Log } from "../../core/ports.ts";
import type { NodePart } from "../parts.ts";
import { writeStateFile } from "../state-file.ts";

export const FILLING_FILE = "concord-filling";

/** `fetcher`: undefined with a ring or a primary, where a node that is being filled forwards requests. */
export function fillingPartOf(completeness: Completeness, filling: Filling | undefined, fetcher: KeyFetcher | undefined): NodePart {
  const firstCopy = (): "copying" | "unconfirmed" | undefined => {
    if (completeness.causesOf("export", "warns").length > 0) return "unconfirmed";
    return fetcher?.isIncomplete === true ? "copying" : undefined;
  };
  return {
    onEvent(event) {
      filling?.onEvent(event);
      fetcher?.update();
    },
    onTick() {
      filling?.onTick();
      fetcher?.update();
    },
    notReady: () => completeness.causesOf("ready", "no")[0],
    attention: () => completeness.causesOf("doctor", "reports"),
    about: () => ({ firstCopy: firstCopy(), incomplete: completeness.reasons() }),
  };
}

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
