/** Plays seeds in a long-lived child process, so that the JIT's work is kept. A seed that crashes or hangs fails, and the next gets a new process. */
import { fork, type ChildProcess } from "node:child_process";
import type { Player, SeedResult } from "../../../lib/sim/campaign.ts";

const PLAYER = new URL(`./seed-player${import.meta.url.slice(-3)}`, import.meta.url);

/** A seed takes seconds, or a few minutes with the most nodes and operations. */
const HANG_MS = 20 * 60_000;

export const CRASHED = "crashed";

export class Job {
  #child: ChildProcess | undefined;

  readonly play: Player = (seed, limits) => {
    const child = (this.#child ??= fork(PLAYER));
    const timer = setTimeout(() => this.stop(), HANG_MS);
    const result = new Promise<SeedResult>((resolve, reject) => {
      child.once("message", resolve).once("error", reject);
      child.once("exit", (code, signal) => {
        this.#child = undefined;
        const detail = child.killed ? `it did not end within ${HANG_MS / 60_000} minutes` : `its process ended with ${signal ?? code}`;
        resolve({ failure: { check: CRASHED, detail }, rounds: 0, covered: [], judged: [] });
      });
      child.send({ seed, limits }, () => undefined);
    });
    return result.finally(() => {
      clearTimeout(timer);
      for (const event of ["message", "error", "exit"]) child.removeAllListeners(event);
    });
  };

  stop(): void {
    this.#child?.kill("SIGKILL");
  }
}
