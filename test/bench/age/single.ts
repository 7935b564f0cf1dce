/** One node on a given folder, and the operator's commands against it. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { freePort } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import type { Program } from "../harness.ts";
import { statusOf } from "../recovery/systems.ts";
import { launch, type Server } from "../servers.ts";

export const LONG_WAIT = { withinMs: 3_600_000 };

export async function startOn({ program }: Program, folder: string, peer = ""): Promise<Server> {
  const port = await freePort();
  return launch([...program, "serve", `--id=node${port}`, `--port=${port}`, `--peers=${peer}`, `--data=${folder}`], {
    port,
    path: "/status",
  });
}

/** Rejects unless the exit code is 0. */
export async function concord({ program }: Program, ...args: readonly string[]): Promise<void> {
  await promisify(execFile)(process.execPath, [...program, ...args]);
}

export async function untilScrubbed(server: Server): Promise<void> {
  await waitFor("the scrub to end", async () => (await statusOf(server)).scrub.running === undefined, LONG_WAIT);
}

export async function secondsFor(work: () => Promise<unknown>): Promise<string> {
  const beganMs = performance.now();
  await work();
  return `${((performance.now() - beganMs) / 1_000).toFixed(1)} s`;
}

/** Returns a function that says whether the work has ended. */
export function endOf(work: Promise<unknown>): () => boolean {
  let hasEnded = false;
  void Promise.allSettled([work]).then(() => (hasEnded = true));
  return () => hasEnded;
}
