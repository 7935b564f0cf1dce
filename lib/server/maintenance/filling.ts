/** The part of a node that starts without its share, and the file that says that it is still copying (cluster/maintenance/filling.ts). */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Filling, FillingMark } from "../../cluster/maintenance/filling.ts";
import type { KeyFetcher } from "../../cluster/maintenance/first-copy.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import type { Log } from "../../core/ports.ts";
import type { NodePart } from "../parts.ts";
import { writeStateFile } from "../state-file.ts";

export const FILLING_FILE = "concord-filling";

/** `fetcher`: undefined with a ring or a primary, where a node that is being filled forwards requests. */
export function fillingPartOf(filling: Filling, fetcher: KeyFetcher | undefined, { membership }: Replica): NodePart {
  const firstCopy = (): "copying" | "unconfirmed" | undefined => {
    filling.onTick();
    if (filling.state !== "unknown") return filling.state === "filling" ? "copying" : undefined;
    return membership.members().some(({ isUp, wasMet, leadsToSelf }) => !isUp && !wasMet && !leadsToSelf) ? "unconfirmed" : undefined;
  };
  return {
    onEvent(event) {
      filling.onEvent(event);
      fetcher?.update();
    },
    onTick() {
      filling.onTick();
      fetcher?.update();
    },
    notReady: () => filling.notReady(),
    about: () => ({ firstCopy: fetcher && firstCopy() }),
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
