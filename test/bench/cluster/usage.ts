/** The CPU time, memory and disk space that servers use. CPU time and memory come from Linux's /proc. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Server } from "../servers.ts";

/** The unit of /proc/PID/stat. */
const TICK_US = 10_000;

/** Longer than a node takes to end a burst of writes and truncate its WAL. */
export const REST_MS = 40_000;

const QUIET_MS = 200;
const QUIET_POLLS_MAX = 25;

/** The CPU time of all threads of the servers, and of their child processes, such as PostgreSQL's or a rewrite of Valkey's log. */
export function cpuUs(servers: readonly Server[]): number {
  const pids = new Set(servers.map(({ child }) => String(child.pid)));
  let ticks = 0;
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const fields = statOf(pid);
    if (pids.has(pid) || pids.has(fields[1]!)) for (const field of fields.slice(11, 15)) ticks += Number(field);
  }
  return ticks * TICK_US;
}

/** The fields after the program's name; none if the process has ended. */
function statOf(pid: string): string[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  } catch {
    return [];
  }
}

/** Waits until the servers use at most a tenth of a core, but no longer than five seconds. */
export async function untilQuiet(servers: readonly Server[]): Promise<void> {
  for (let polls = 0; polls < QUIET_POLLS_MAX; polls++) {
    const beforeUs = cpuUs(servers);
    await sleep(QUIET_MS);
    if (cpuUs(servers) - beforeUs <= 100 * QUIET_MS) return;
  }
}

/** Resident memory without the pages of mapped files, which are page cache and which the kernel reclaims when it needs them. */
export function memoryBytes({ child }: Server): number {
  return 1_024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${child.pid}/status`, "latin1"))?.[1]);
}

/** Includes what it has sent. `write_bytes` counts a whole folio of the page cache for each page, several times what the disk gets. */
export function writtenBytes({ child }: Server): number {
  return Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${child.pid}/io`, "latin1"))?.[1]);
}

/** The allocated size of all files in the folder. */
export function diskBytes(folder: string): number {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  return names.reduce((sum, name) => sum + 512 * (statSync(join(folder, name), { throwIfNoEntry: false })?.blocks ?? 0), 0);
}

export function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6).toLocaleString("en")} MB`;
}
