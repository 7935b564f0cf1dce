/**
 * `npm run bench -- repair [--keys=10000] [--changes=100] [--seed=1]`: two synced stores diverge and are then reconciled, by Concord and by
 * other systems in their usual way. Reports bytes, messages and time.
 *
 * Only the reconciliation is measured: all socket traffic, including headers and handshakes, from reconnection until the link is idle.
 * Afterwards every key is checked on both sides, including deleted ones.
 *
 * The systems are not equivalent; each file in repair/ describes its setup. Okra has no transport or conflict rule, so it gets minimal
 * ones. PouchDB reads a change log instead of comparing states. TinyBase has tables and cells. Concord's figures include the pings that
 * detect the difference.
 *
 * Both sides run in one process over loopback, which favours Okra with its many round trips. CPU time covers both sides and the proxy. Byte
 * counts are stable between runs; times show only the order of magnitude.
 */
import { fork, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { SYSTEMS, type CellReport, type CellResult, type SystemName } from "./repair/cell.ts";
import { createWorkload, SHAPES, type WorkloadOptions } from "./repair/workload.ts";

/** A slower system is not a useful comparison. */
const CELL_MS_MAX = 120_000;

/** The time limit for the initial load and sync, which are not measured. */
const LOAD_MS_MAX = 300_000;

const CELL = fileURLToPath(new URL("./repair/cell-process.ts", import.meta.url));

type CellOutcome = CellResult | { readonly failed: string };

export async function run(): Promise<void> {
  const { keys, changes, seed } = readOptions();
  console.log(`${count(keys)} keys with values of 80 bytes, synced; then ${count(changes)} of them differ. Seed ${seed}.\n`);
  console.log("shape        system                      bytes  × payload   messages        time         CPU");
  const bad = { wrong: 0, failed: 0 };
  for (const shape of SHAPES) {
    const options: WorkloadOptions = { shape, keys, changes, seed };
    const { payloadBytes } = createWorkload(options);
    console.log(`${shape.padEnd(12)} ${"(the keys and values)".padEnd(22)} ${count(payloadBytes).padStart(10)}`);
    for (const system of SYSTEMS) {
      const outcome = await runCell(system, options);
      console.log(`${"".padEnd(12)} ${system.padEnd(22)} ${shown(outcome, payloadBytes)}`);
      if ("failed" in outcome) bad.failed++;
      else if (outcome.wrong !== undefined) bad.wrong++;
    }
  }
  const others = bad.failed === 0 ? "" : ` ${bad.failed} gave no result.`;
  console.log(
    bad.wrong === 0 ? `\nEvery run ended with the expected contents on both sides.${others}` : `\n${bad.wrong} ended WRONG.${others}`,
  );
  if (bad.wrong > 0) process.exitCode = 1;
}

function readOptions(): Omit<WorkloadOptions, "shape"> {
  const text = { type: "string" } as const;
  const { values } = parseArgs({ args: process.argv.slice(3), options: { keys: text, changes: text, seed: text } });
  const whole = (name: "keys" | "changes" | "seed", fallback: number, least: number): number => {
    const number = Number(values[name] ?? fallback);
    if (!Number.isSafeInteger(number) || number < least)
      throw new Error(`--${name}=${values[name]}: must be an integer of at least ${least}`);
    return number;
  };
  const keys = whole("keys", 10_000, 2);
  const changes = whole("changes", 100, 1);
  if (changes > keys / 2) throw new Error(`--changes=${changes}: must be at most half of the ${keys} keys`);
  return { keys, changes, seed: whole("seed", 1, 0) };
}

function shown(outcome: CellOutcome, payloadBytes: number): string {
  if ("failed" in outcome) return outcome.failed.padStart(10);
  const { bytes, messages, tookMs, cpuMs, wrong } = outcome;
  const times = (bytes / payloadBytes).toFixed(bytes < 10 * payloadBytes ? 1 : 0);
  const milliseconds = [tookMs, cpuMs].map((ms) => `${count(Math.round(ms))} ms`.padStart(11));
  const columns = [count(bytes).padStart(10), times.padStart(10), count(messages).padStart(10), ...milliseconds];
  return columns.join(" ") + (wrong === undefined ? "" : `  WRONG: ${wrong}`);
}

async function runCell(system: SystemName, options: WorkloadOptions): Promise<CellOutcome> {
  const task = JSON.stringify({ ...options, system });
  const child = fork(CELL, [task], { stdio: ["ignore", "ignore", "pipe", "ipc"] });
  let stderr = "";
  child.stderr?.setEncoding("utf8").on("data", (chunk: string) => (stderr += chunk));
  const exited = once(child, "exit");
  let outcome = await nextReport(child, LOAD_MS_MAX, "loading took over");
  if (outcome === "ready") outcome = await nextReport(child, CELL_MS_MAX, "over");
  child.kill("SIGKILL");
  await exited;
  if (outcome === "ready") return { failed: "the process reported ready twice" };
  return "failed" in outcome && stderr !== ""
    ? { failed: `${outcome.failed}: ${stderr.trim().split("\n").slice(0, 8).join("\n")}` }
    : outcome;
}

/** Resolves with the child's next report, or with a failure if it exits or times out. */
async function nextReport(child: ChildProcess, waitMs: number, over: string): Promise<CellReport | { readonly failed: string }> {
  const controller = new AbortController();
  const { signal } = controller;
  const late = new Promise<{ readonly failed: string }>((resolve) => {
    const timer = setTimeout(() => resolve({ failed: `${over} ${waitMs / 1000} s` }), waitMs);
    signal.addEventListener("abort", () => clearTimeout(timer));
  });
  const ended = once(child, "exit", { signal }).then(
    () => ({ failed: "the process exited without a result" }),
    () => ({ failed: "" }),
  );
  const reported = once(child, "message", { signal }).then(
    ([report]) => report as CellReport,
    () => ({ failed: "" }),
  );
  try {
    return await Promise.race([reported, ended, late]);
  } finally {
    controller.abort();
  }
}

function count(number: number): string {
  return number.toLocaleString("en");
}
