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
export function fillingPartOf(filling: Filling, fetcher: KeyFetcher | undefined, replica: Replica, isRing: boolean): NodePart {
  /** A peer that is down or refused may have the cluster's data. */
  const unheard = (): string | undefined =>
    replica.membership.members().find(({ isUp, wasMet, leadsToSelf }) => !isUp && !wasMet && !leadsToSelf)?.address ??
    replica.members.otherLayouts[0]?.peer;
  const firstCopy = (): "copying" | "unconfirmed" | undefined => {
    filling.onTick();
    if (filling.state !== "unknown") return filling.state === "filling" ? "copying" : undefined;
    return unheard() === undefined ? undefined : "unconfirmed";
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
    whyPartial() {
      const state = firstCopy();
      if (state === "unconfirmed")
        return `this node started empty, and has never compared its data with ${unheard()}; see concord doctor, or forget that node`;
      // A ring reads each partition from a complete copy.
      return state === "copying" && !isRing ? filling.notReady() : undefined;
    },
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
