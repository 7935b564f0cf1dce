/**
 * `npm run bench -- bullmq`: BullMQ's jobs per second on three nodes with `--primary`, beside Valkey with two replicas. Both sync every
 * write. Concord also waits for a second copy before each reply, and Valkey does not. JOBS=n sets the jobs of a round.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Queue, Worker } from "bullmq";
import { waitFor } from "../support/wait.ts";
import { findRedis, remove, settle, startConcord, startReplicated, type System } from "./cluster/systems.ts";
import { cpuUs } from "./cluster/usage.ts";
import { line, median, perSecondText } from "./measure.ts";
import { build, killAll, type Server } from "./servers.ts";

const ROUNDS = 3;
const JOBS = Number(process.env["JOBS"] ?? 2_000);

/** Jobs that are added at once, and jobs that the worker runs at once. */
const CONCURRENCY = 50;

const PHASES = ["add", "process"] as const;

interface Figures {
  readonly rate: number;
  /** Per job, of all three servers. */
  readonly cpuUs: number;
}

type Round = Record<(typeof PHASES)[number], Figures>;

export async function run(): Promise<void> {
  const redis = findRedis();
  if (redis === undefined) throw new Error("neither valkey-server nor redis-server was found; VALKEY_SERVER can name the program");
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  build();
  try {
    const systems = [
      await startReplicated(redis, folder, 3),
      await withPrimaryFirst(await startConcord(["dist/cmd/main.js"], folder, 3, ["--primary"])),
    ];
    const rounds = systems.map((): Round[] => []);
    for (let round = 0; round <= ROUNDS; round++) for (const [at, system] of systems.entries()) rounds[at]!.push(await measure(system));
    // The first round is for the JIT.
    for (const some of rounds) some.shift();
    report(systems, rounds);
    for (const system of systems) await remove(system);
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true });
  }
}

async function withPrimaryFirst(system: System): Promise<System> {
  const findPrimary = async (): Promise<Server | undefined> => {
    for (const server of system.servers) if ((await fetch(`${server.url}/primary`)).ok) return server;
    return undefined;
  };
  const primary = await waitFor("a primary", findPrimary);
  return { ...system, servers: [primary, ...system.servers.filter((server) => server !== primary)] };
}

async function measure(system: System): Promise<Round> {
  const options = { connection: { host: "127.0.0.1", port: Number(new URL(system.servers[0]!.url).port) } };
  const queue = new Queue("bench", options);
  await queue.waitUntilReady();
  const add = await timed(system, async () => {
    let next = 0;
    const keepAdding = async (): Promise<void> => {
      while (next < JOBS) await queue.add("job", { n: next++ }, { removeOnComplete: true });
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, keepAdding));
  });
  const worker = new Worker("bench", () => Promise.resolve(), { ...options, concurrency: CONCURRENCY });
  const process = await timed(system, () => {
    let left = JOBS;
    return new Promise((resolve, reject) => worker.on("error", reject).on("completed", () => --left === 0 && resolve()));
  });
  await Promise.all([worker.close(), queue.close()]);
  return { add, process };
}

async function timed(system: System, work: () => Promise<void>): Promise<Figures> {
  const [startedMs, beforeUs] = [performance.now(), cpuUs(system.servers)];
  await work();
  const rate = (1000 * JOBS) / (performance.now() - startedMs);
  await settle(system);
  return { rate, cpuUs: (cpuUs(system.servers) - beforeUs) / JOBS };
}

function report(systems: readonly System[], rounds: readonly (readonly Round[])[]): void {
  for (const phase of PHASES) {
    const medianOf = (at: number, figure: keyof Figures): number => median(rounds[at]!.map((round) => round[phase][figure]));
    for (const [at, { name }] of systems.entries()) {
      const share = at === 0 ? "" : `; ${(medianOf(at, "rate") / medianOf(0, "rate")).toFixed(2)} of ${systems[0]!.name}`;
      line(`${phase} jobs, ${name}`, perSecondText(medianOf(at, "rate")), `${Math.round(medianOf(at, "cpuUs"))} µs CPU${share}`);
    }
  }
}
