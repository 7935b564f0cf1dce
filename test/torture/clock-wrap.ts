/**
 * Changes the wall clock of a running node with libfaketime, which reads the offset from a file. The machine's clock and the node's
 * monotonic clock are not affected.
 */
import { readdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { needTool } from "./tools.ts";

export interface SetClock {
  /** The prefix for the node's command line. */
  readonly wrap: readonly string[];
  /** Sets the offset of the wall clock. */
  set(offsetSeconds: number): Promise<void>;
}

export async function createSetClock(file: string, timeZone: string): Promise<SetClock> {
  needTool("faketime");
  const clock: SetClock = {
    wrap: [
      "env",
      ...[`LD_PRELOAD=${libraryPath()}`, `FAKETIME_TIMESTAMP_FILE=${file}`, "FAKETIME_NO_CACHE=1"],
      ...["FAKETIME_DONT_FAKE_MONOTONIC=1", "DONT_FAKE_MONOTONIC=1", "FAKETIME_DONT_RESET=1", `TZ=${timeZone}`],
    ],
    set: (offsetSeconds) => writeFile(file, `${offsetSeconds < 0 ? "" : "+"}${offsetSeconds}\n`),
  };
  await clock.set(0);
  return clock;
}

/** Debian has one library folder per architecture. */
function libraryPath(): string {
  for (const folder of readdirSync("/usr/lib").map((name) => join("/usr/lib", name, "faketime"))) {
    try {
      if (readdirSync(folder).includes("libfaketimeMT.so.1")) return join(folder, "libfaketimeMT.so.1");
    } catch {
      continue;
    }
  }
  throw new Error(
    "libfaketimeMT.so.1 was not found in /usr/lib: install the Debian package faketime (apt-get install faketime), then run this again",
  );
}
