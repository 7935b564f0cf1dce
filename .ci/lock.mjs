/** Lets one process at a time prepare a clone. Each holder has a file that is named after its pid, so a crash leaves nothing to clean up. */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** Resolves with the lock. `share` makes a child process a holder too, because it may outlive this one. */
export async function takeLock(folder) {
  const share = (pid) => writeFileSync(join(folder, String(pid)), "");
  const release = (pid = process.pid) => rmSync(join(folder, String(pid)), { force: true });
  mkdirSync(folder, { recursive: true });
  for (let attempt = 0; ; attempt++) {
    // Of two processes that do this at once, at least one sees the other.
    share(process.pid);
    const others = readdirSync(folder).filter((pid) => Number(pid) !== process.pid);
    const holder = others.find((pid) => isRunning(Number(pid)));
    if (holder === undefined) {
      for (const pid of others) release(pid);
      return { share, release };
    }
    release();
    if (attempt === 5) console.error(`waiting for process ${holder}, which prepares this clone; if it does not, delete ${folder}`);
    await sleep(100 + 200 * Math.random());
  }
}

function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === "EPERM";
  }
}
