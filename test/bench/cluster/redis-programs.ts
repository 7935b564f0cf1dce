/** Runs Redis's own programs, or Valkey's: a server that syncs every write, redis-benchmark and redis-cli. */
import { execFile, spawn } from "node:child_process";
import { mkdir } from "node:fs/promises";
import { promisify } from "node:util";
import { waitFor } from "../../support/wait.ts";
import { keep, type Server } from "../servers.ts";

export const CLIENTS = 50;

export interface Timing {
  /** Per second. */
  readonly rate: number;
  /** In milliseconds. */
  readonly p50: number;
  readonly p99: number;
}

const runProgram = promisify(execFile);

export async function startRedis(program: string, port: number, folder: string, flags: readonly string[] = []): Promise<Server> {
  await mkdir(folder, { recursive: true });
  const durable = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""];
  const child = spawn(program, ["--port", String(port), "--bind", "127.0.0.1", "--dir", folder, ...durable, ...flags], { stdio: "ignore" });
  keep(child);
  const url = `redis://127.0.0.1:${port}`;
  await waitFor(`${program} to listen`, async () => (await redisCli(url, "PING").catch(() => "")).startsWith("PONG"));
  return { url, child };
}

export async function redisCli(url: string, ...command: readonly string[]): Promise<string> {
  return (await runProgram("redis-cli", [...addressOf(url), ...command])).stdout;
}

/** One field of the reply to INFO. */
export async function infoField(url: string, name: string): Promise<string | undefined> {
  return new RegExp(`^${name}:(\\S*)`, "m").exec(await redisCli(url, "INFO"))?.[1];
}

/** `what`: further flags, and the command. Rejects if the server replies with an error. */
export async function redisBenchmark(url: string, requests: number, what: readonly string[]): Promise<Timing> {
  const running = runProgram("redis-benchmark", [...addressOf(url), "-n", String(requests), "-c", String(CLIENTS), "--csv", ...what]);
  keep(running.child);
  const { stdout } = await running;
  // Columns: command, rate, then the latencies average, min, p50, p95, p99 and max in milliseconds.
  const [, rate, , , p50, , p99] = stdout.trim().split("\n").at(-1)!.replaceAll('"', "").split(",").map(Number);
  if (!rate || p50 === undefined || p99 === undefined) throw new Error(`unexpected output from redis-benchmark:\n${stdout}`);
  return { rate, p50, p99 };
}

function addressOf(url: string): string[] {
  const { hostname, port } = new URL(url);
  return ["-h", hostname, "-p", port];
}
