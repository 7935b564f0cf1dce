/** `npm run bench -- age`: what thousands of restarts cost. Two clusters have had the same writes, under one incarnation and under many. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { startNode } from "../../../lib/server/serve.ts";
import { ageWithEachBatch } from "../../support/aging.ts";
import { openProxy, type TcpProxy } from "../../support/proxy.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { command, randomKey, runClients, setStep, type Step } from "../cluster/clients.ts";
import { startConcord } from "../cluster/systems.ts";
import { cpuUs } from "../cluster/usage.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { line, median } from "../measure.ts";
import { primaryOf } from "../recovery/systems.ts";
import { launch, stop, type Server } from "../servers.ts";

const MODES = { default: [], voters: ["--voters=node1,node2,node3"], ring: ["--copies=3"] } as const;
type Mode = keyof typeof MODES;

const USAGE = `Usage: npm run bench -- age [flags]
  --incarnations=3000        three nodes, restarted daily for three years
  --modes=${Object.keys(MODES).join()}
${PROGRAM_USAGE}`;

interface Plan extends Program {
  readonly incarnations: number;
  readonly modes: readonly Mode[];
}

const step = (text: string, lines = 1): Step => ({ text: command(...text.split(" ")), lines, expected: /^[$:]\d/ });

const LOADS: Readonly<Record<string, () => readonly Step[]>> = {
  GET: () => [step("GET plain", 2)],
  SET: () => [setStep([randomKey(1_000)])],
  "GET of the counter": () => [step("GET counter", 2)],
  "INCR of the counter": () => [step("INCR counter")],
  "LPUSH and RPOP of the queue": () => [step("LPUSH queue job"), step("RPOP queue", 2)],
  "HSET of the hash": () => [step(`HSET hash ${randomKey(100)} 1`)],
};

const QUEUED_JOBS = 100;
const CLIENTS = 10;
const ROUNDS = 4;
const ROUND_MS = 800;
const IDLE_S = 4;

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    const homes = [join(folder, "new"), join(folder, "old")];
    for (const home of homes) await withTeardown((t) => writePast(t, join(home, "first"), plan.incarnations, home === homes[1]));
    for (const mode of plan.modes) {
      console.log(`\n${mode}: the new cluster, and the one of ${plan.incarnations} incarnations`);
      await withTeardown(async (t) => compare([await start(t, plan, mode, homes[0]!), await start(t, plan, mode, homes[1]!)]));
    }
  });
}

function readPlan(args: string[]): Plan {
  const { values } = parseArgs({ args, options: { ...PROGRAM_FLAGS, incarnations: { type: "string" }, modes: { type: "string" } } });
  const all = Object.keys(MODES) as Mode[];
  const modes = values.modes?.split(",").map((name) => oneOf(all, name)) ?? all;
  return { ...programOf(values), modes, incarnations: positive("incarnations", values.incarnations ?? "3000") };
}

/** Each day increments the counter, passes a job through the queue, and leaves a field in the hash. */
async function writePast(t: Teardown, folder: string, days: number, isRestarted: boolean): Promise<void> {
  if (isRestarted) ageWithEachBatch(t);
  const node = await startNode({ port: 0, peers: [], folder, log: { write: () => undefined } });
  t.teardown(() => node.stop());
  const send = await connectLines(t, node.port);
  for (let day = 0; day < days; day++) {
    const writes = ["SET plain text", "INCR counter", "LPUSH queue job", `LTRIM queue 0 ${QUEUED_JOBS}`, `HSET hash day${day} 1`];
    await Promise.all(["MULTI", ...writes, "EXEC"].map(send));
  }
}

interface Cluster {
  readonly servers: Server[];
  readonly loaded: Server;
  readonly peerBytes: () => number;
  readonly isSettled: () => Promise<boolean>;
}

async function start(t: Teardown, { program }: Plan, mode: Mode, home: string): Promise<Cluster> {
  const proxies: TcpProxy[] = [];
  const addressOf = async (port: number) => proxies[proxies.push(await openProxy(t, port)) - 1]!.url;
  const system = await startConcord(program, join(home, mode), 3, ["--pingfreq=1", ...MODES[mode]], addressOf, join(home, "first"));
  const servers = [...system.servers];
  t.teardown(() => stop(...servers));
  const loaded = mode === "voters" ? await waitFor("a primary", () => primaryOf(servers)) : servers[0]!;
  return { servers, loaded, isSettled: system.isSettled, peerBytes: () => proxies.reduce((sum, { bytes }) => sum + bytes, 0) };
}

async function compare(clusters: readonly Cluster[]): Promise<void> {
  for (const [name, load] of Object.entries(LOADS)) {
    const costs = clusters.map((): Cost[] => []);
    for (let round = 0; round < ROUNDS; round++)
      for (const [at, cluster] of clusters.entries()) costs[at]!.push(await costOf(cluster, load));
    // The first round warms up.
    const medians = (of: keyof Cost) => costs.map((rounds) => median(rounds.slice(1).map((cost) => cost[of])));
    print(`${name}, CPU µs`, medians("cpuUs"));
    if (!name.startsWith("GET")) print("  bytes between the nodes", medians("bytes"));
  }
  await sleep(2_000);
  const before = clusters.map(({ peerBytes }) => peerBytes());
  await sleep(IDLE_S * 1_000);
  print(
    "bytes of pings in a second",
    clusters.map(({ peerBytes }, at) => (peerBytes() - before[at]!) / IDLE_S),
  );
  print("start, ms", [await restartMs(clusters[0]!), await restartMs(clusters[1]!)]);
}

/** For one request. */
interface Cost {
  readonly cpuUs: number;
  readonly bytes: number;
}

async function costOf({ servers, loaded, peerBytes, isSettled }: Cluster, load: () => readonly Step[]): Promise<Cost> {
  const [usedUs, sentBytes] = [cpuUs(servers), peerBytes()];
  const { requests } = await runClients(loaded.url, (elapsedMs) => (elapsedMs < ROUND_MS ? load() : undefined), 0, CLIENTS);
  const bytes = (peerBytes() - sentBytes) / requests;
  await waitFor("equal hashes", isSettled);
  return { cpuUs: (cpuUs(servers) - usedUs) / requests, bytes };
}

async function restartMs({ servers }: Cluster): Promise<number> {
  const server = servers.pop()!;
  await stop(server);
  const beganMs = performance.now();
  servers.push(await launch(server.child.spawnargs.slice(1), { port: Number(new URL(server.url).port), path: "/status" }));
  return performance.now() - beganMs;
}

function print(what: string, [young = 0, old = 0]: readonly number[]): void {
  line(what, `${Math.round(young)} and ${Math.round(old)}`, `${(old / young).toFixed(2)} times`);
}
