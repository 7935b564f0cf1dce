/**
 * `npm run bench -- redis`: compares a durable node with redis-server, which also syncs each write. redis-benchmark runs 50 clients with
 * 80-byte values and 100,000 keys, with pipeline depths 1 and 16. The CPU time of each server's main thread is more reliable than the rates
 * on a busy machine.
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { line, median, perSecondText } from "./measure.ts";
import { redisBenchmark, startRedis } from "./cluster/redis-programs.ts";
import { build, killAll, startNode, stop, takePort, type Server } from "./servers.ts";

const ROUNDS = 15;
const KEYS = 100_000;

interface Measured {
  readonly command: "get" | "set";
  /** The pipeline depth. */
  readonly pipeline: number;
  /** A round lasts under a second, because many short rounds are more reliable than a few long ones. */
  readonly requests: number;
}

const MEASURED: readonly Measured[] = [
  { command: "get", pipeline: 1, requests: 20_000 },
  { command: "set", pipeline: 1, requests: 20_000 },
  { command: "get", pipeline: 16, requests: 100_000 },
  { command: "set", pipeline: 16, requests: 40_000 },
];

interface Figures {
  readonly rate: number;
  readonly p50: number;
  readonly p99: number;
  /** CPU microseconds per command, or NaN if /proc is unavailable. */
  readonly cpuUs: number;
}

export async function run(): Promise<void> {
  const missing = ["redis-server", "redis-benchmark"].filter((program) => spawnSync(program, ["--version"]).status !== 0);
  if (missing.length > 0) {
    console.error(`${missing.join(" and ")} not found: on Debian, run apt-get install redis-server redis-tools`);
    process.exitCode = 1;
    return;
  }
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  build();
  try {
    const redis = await startRedis("redis-server", takePort(), join(folder, "redis"));
    const node = await startNode([], [`--data=${join(folder, "node")}`]);
    // Create the keys, and let the node's WAL reach its full size.
    for (const server of [redis, node]) await load(server, { ...MEASURED[3]!, requests: 6 * KEYS });
    for (const measured of MEASURED) {
      // JIT warm-up for this command.
      for (const server of [node, redis]) await load(server, { ...measured, requests: 3 * measured.requests });
      report(measured, await rounds(measured, redis, node));
    }
    await stop(node, redis);
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true });
  }
}

/** The two sides alternate in going first. */
async function rounds(measured: Measured, redis: Server, node: Server): Promise<readonly (readonly [Figures, Figures])[]> {
  const found: (readonly [Figures, Figures])[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const first = round % 2 === 0 ? await load(redis, measured) : undefined;
    const ours = await load(node, measured);
    found.push([first ?? (await load(redis, measured)), ours]);
  }
  return found;
}

async function load({ url, child }: Server, { command, pipeline, requests }: Measured): Promise<Figures> {
  const beganUs = mainThreadUs(child.pid);
  const figures = await redisBenchmark(url, requests, ["-P", String(pipeline), "-r", String(KEYS), "-d", "80", "-t", command]);
  return { ...figures, cpuUs: (mainThreadUs(child.pid) - beganUs) / requests };
}

/** How long the main thread of a process has run. */
function mainThreadUs(pid: number | undefined): number {
  try {
    const [ranNs] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "latin1").split(" ");
    return Number(ranNs) / 1000;
  } catch {
    return NaN;
  }
}

function report({ command, pipeline }: Measured, found: readonly (readonly [Figures, Figures])[]): void {
  const what = `${command === "set" ? "durable SET" : "GET"}${pipeline === 1 ? "" : `, pipeline of ${pipeline}`}`;
  const of = (side: 0 | 1, pick: (figures: Figures) => number) => median(found.map((round) => pick(round[side])));
  const ratios = found.map(([redis, node]) => node.rate / redis.rate).sort((a, b) => a - b);
  const [low, high] = [0.25, 0.75].map((part) => ratios[Math.floor(part * ratios.length)]!.toFixed(2));
  const latencies = (side: 0 | 1) =>
    `p50 ${of(side, (f) => f.p50).toFixed(1)} ms, p99 ${of(side, (f) => f.p99).toFixed(1)} ms, ${of(side, (f) => f.cpuUs).toFixed(1)} µs CPU`;
  line(`${what}, redis-server`, perSecondText(of(0, (f) => f.rate)), latencies(0));
  // Both servers defer some work to a few rounds, which the median hides. Report the overall ratio too.
  const seconds = (side: 0 | 1) => found.reduce((sum, round) => sum + 1 / round[side].rate, 0);
  const together = (seconds(0) / seconds(1)).toFixed(2);
  const compared = `${median(ratios).toFixed(2)} of Redis (middle half of ${ROUNDS} rounds: ${low} to ${high}; overall: ${together})`;
  line(`${what}, one node`, perSecondText(of(1, (f) => f.rate)), `${compared}; ${latencies(1)}`);
}
