/** `npm run bench -- sites`: a hub with spokes that nobody can dial. It runs in a network namespace, whose counters include TCP and IP. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { starOf } from "../../../lib/sim/generate/star.ts";
import { playNights } from "../../cluster/replica/nights.ts";
import { putAll, startProcessCluster } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { createStar, order, startStar } from "../../support/star.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { SETTINGS, VirtualCluster } from "../../support/virtual-cluster.ts";
import { waitFor } from "../../support/wait.ts";
import { isInsideNamespace, restartInNamespace } from "../../torture/site.ts";
import { oneOf, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { line, median } from "../measure.ts";

const PARTS = { star, refill, backlog, mesh, simulated, nights };
const NAMES = Object.keys(PARTS) as (keyof typeof PARTS)[];
const USAGE = `Usage: npm run bench -- sites [flags]\n  --parts=${NAMES.join(",")}\n${PROGRAM_USAGE}`;

/** As the manual recommends for metered links. */
const METERED = { pingfreq: 60, timeout: 60 };
const DAY_MS = 86_400_000;
const IDLE_MS = 180_000;

export async function run(): Promise<void> {
  if (!isInsideNamespace()) return void (process.exitCode = (await restartInNamespace()).broken.length);
  spawnSync("ip", ["link", "set", "lo", "up", "mtu", "1500"]);
  const readPlan = (args: string[]) => {
    const { values } = parseArgs({ args, options: { ...PROGRAM_FLAGS, parts: { type: "string", default: NAMES.join(",") } } });
    return { ...programOf(values), parts: values.parts.split(",").map((part) => oneOf(NAMES, part)) };
  };
  return runBenchmark(USAGE, readPlan, async (plan) => {
    for (const part of plan.parts) await withTeardown((t) => PARTS[part](t, plan));
  });
}

/** All bytes that have crossed the namespace's loopback. */
function networkBytes(): number {
  return Number(/lo: *(\d+)/.exec(readFileSync("/proc/self/net/dev", "utf8"))![1]);
}

async function bytesDuring(work: () => Promise<unknown>): Promise<number> {
  const before = networkBytes();
  await work();
  return networkBytes() - before;
}

async function holds(node: NodeProcess, keys: number): Promise<void> {
  while ((await node.status())?.keys !== keys) await sleep(50);
}

async function star(t: Teardown, { program }: Program): Promise<void> {
  const { spokes } = await startStar(t, { spokes: 20, program, ...METERED });
  await sleep(70_000);
  const bytes = await bytesDuring(() => sleep(IDLE_MS));
  line("an idle spoke of 20, per day", `${(((bytes / spokes.length) * DAY_MS) / IDLE_MS / 1e6).toFixed(1)} MB`, "--pingfreq=60");
  const tookMs: number[] = [];
  for (let at = 0; at < 40; at++) {
    const [writer, reader] = [spokes[at % 20]!, spokes[(at + 7) % 20]!];
    const { body } = await fetch(`${reader.url}/v1/watch?prefix=k${at}-`);
    const beganMs = performance.now();
    await putAll(writer, [{ key: `k${at}-`, value: 1 }]);
    for await (const chunk of body!) if (Buffer.from(chunk).includes(`k${at}-`)) break;
    tookMs.push(performance.now() - beganMs);
    await sleep(300);
  }
  line("a write from spoke to spoke", `${median(tookMs).toFixed(0)} ms`, `the slowest of 40: ${Math.max(...tookMs).toFixed(0)} ms`);
}

async function refill(t: Teardown, { program }: Program): Promise<void> {
  const orders = Array.from({ length: 20_000 }, (_, at) => order(at));
  const bytesAt = async (roundTripMs: number): Promise<number> => {
    const { hubs, spokes, links } = await createStar(t, { spokes: 1, link: { roundTripMs }, program, ...METERED });
    await hubs[0]!.start();
    await putAll(hubs[0]!, orders);
    await spokes[0]!.start();
    await holds(spokes[0]!, orders.length);
    return links[0]!.bytes;
  };
  const [far, json] = [await bytesAt(100), JSON.stringify(orders).length];
  line("a refill of 20,000 orders", `${(far / 1e6).toFixed(1)} MB`, `${(far / json).toFixed(2)} of their JSON`);
}

/** The time from the end of a cut until the hub has what the spoke wrote meanwhile. */
async function backlog(t: Teardown, { program }: Program): Promise<void> {
  const orders = Array.from({ length: 20_000 }, (_, at) => order(at));
  const secondsWith = async (isDirect: boolean): Promise<number> => {
    const link = { kilobits: 2_000, roundTripMs: 100 };
    const { hubs, spokes, nodes } = await startStar(t, { spokes: 1, link, isDirect, program, ...METERED });
    await hubs[0]!.end("SIGTERM");
    await putAll(spokes[0]!, orders);
    await spokes[0]!.end("SIGTERM");
    for (const node of nodes) await node.start();
    const beganMs = performance.now();
    await holds(hubs[0]!, orders.length);
    return (performance.now() - beganMs) / 1_000;
  };
  const [direct, polled] = [await secondsWith(true), await secondsWith(false)];
  line("a backlog of 20,000 orders through NAT", `${polled.toFixed(1)} s`, `${(polled / direct).toFixed(2)} of a direct link, at 2 Mbit/s`);
}

async function mesh(t: Teardown, { program }: Program): Promise<void> {
  const count = 30;
  const { nodes } = await startProcessCluster(t, { count, program, pingfreq: 10, timeout: 15 });
  await sleep(30_000);
  line(`an idle node of a mesh of ${count} sends`, `${((await bytesDuring(() => sleep(60_000))) / count / 60_000).toFixed(2)} kB/s`);
  const orders = Array.from({ length: 3_000 }, (_, at) => order(at));
  const bytes = await bytesDuring(async () => {
    await putAll(nodes[0]!, orders);
    await sleep(20_000);
  });
  for (const node of nodes) await waitFor("the orders", async () => (await node.status())?.keys === orders.length);
  line(
    "a bulk write to that mesh",
    `${(bytes / 1e6).toFixed(0)} MB`,
    `${(bytes / JSON.stringify(orders).length / (count - 1)).toFixed(1)} times one copy per node`,
  );
}

/** Frames only, without HTTP and TCP. */
async function simulated(): Promise<void> {
  for (const spokes of [20, 200]) {
    const names = Array.from({ length: spokes + 1 }, (_, at) => `n${at + 1}`);
    const { nodes, nat } = starOf(names, 1);
    const cluster = new VirtualCluster(nodes, { faults: [nat], settings: { ...SETTINGS, pingEveryMs: 60_000 } });
    await cluster.start(...names);
    await cluster.pass(130_000);
    const during = async (work: () => Promise<void>) => {
      cluster.network.traffic.clear();
      await work();
      return cluster.network.traffic.get("n1")!;
    };
    const idle = await during(() => cluster.pass(IDLE_MS));
    const perDay = (amount: number) => ((amount / spokes) * DAY_MS) / IDLE_MS;
    line(
      `an idle spoke of ${spokes} simulated, per day`,
      `${perDay(idle.frames).toFixed(0)} frames`,
      `${(perDay(idle.bytes) / 1e6).toFixed(1)} MB`,
    );
    const write = await during(() => cluster.write(["k"], "put", "n2"));
    line("one write there, per spoke", `${(write.frames / spokes).toFixed(1)} frames`, `${(write.bytes / spokes).toFixed(0)} bytes`);
  }
}

async function nights(): Promise<void> {
  const { crashes, writers, sales, counterBytes } = await playNights({ shops: 20, nights: 365, crashShare: 0.02 });
  line("20 simulated spokes after 365 nightly restarts", `${writers} writers`, `${crashes} crashes`);
  line("their shared counter", `${sales} increments`, `${counterBytes} bytes`);
}
