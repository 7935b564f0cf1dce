/** The part that fills a new node and reports an incomplete copy, and the file that marks a node that has not been filled. */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Completeness } from "../../cluster/maintenance/completeness.ts";
import type { Filling, MarkStorage } from "../../cluster/maintenance/filling.ts";
import type { KeyFetcher } from "../../cluster/maintenance/first-copy.ts";
import type { FillingMark } from "../../cluster/maintenance/share.ts";
import type { Log } from "../../core/ports.ts";
import { replaceFileDurablySync } from "../../storage/atomic-file.ts";
import type { NodePart } from "../parts.ts";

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

export function markStorageIn(folder: string, log: Log): MarkStorage {
  const file = join(folder, FILLING_FILE);
  return {
    mark: markIn(folder),
    save(mark) {
      try {
        // A mark that returns after a power loss only costs one more comparison.
        if (mark === undefined) rmSync(file, { force: true });
        else replaceFileDurablySync(file, JSON.stringify(mark));
      } catch (error) {
        log.write("warn", `could not update ${file}: ${(error as Error).message}`);
      }
    },
  };
}

/** An empty or damaged file still shows that the node was waiting, but not for whom. */
export function markIn(folder: string): FillingMark | undefined {
  const file = join(folder, FILLING_FILE);
  if (!existsSync(file)) return undefined;
  try {
    const { hasWaited, sources } = JSON.parse(readFileSync(file, "utf8")) as FillingMark;
    return { hasWaited, sources: sources.map(({ id, address }) => ({ id: id.toString(), address: address.toString() })) };
  } catch {
    return { hasWaited: true, sources: [] };
  }
}
