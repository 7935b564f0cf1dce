/** Reads the machine's boot id and its uptime. */
import { readFileSync, readlinkSync } from "node:fs";
import { uptime } from "node:os";
import type { BootReading } from "../core/ports.ts";

const NS_PER_MS = 1_000_000n;

export function readBoot(): BootReading {
  return { id: (bootId ??= readBootId()) || undefined, uptimeMs: uptime() * 1_000, countedMs: Number(process.hrtime.bigint() / NS_PER_MS) };
}

let bootId: string | undefined;

/** Only Linux has a boot id. The time namespace is included, because a container may count its uptime from a different moment. */
function readBootId(): string {
  try {
    return `${readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim()} ${timeNamespace()}`;
  } catch {
    return "";
  }
}

function timeNamespace(): string {
  try {
    return readlinkSync("/proc/self/ns/time");
  } catch {
    return "";
  }
}
