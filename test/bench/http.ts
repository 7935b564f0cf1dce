/**
 * `npm run bench -- http`: throughput and latency over 50 real connections, compared with plain Hono in the same run. Also runs join.ts.
 * `npm run bench -- http reads` measures GET only.
 */
import { spawn, spawnSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { waitFor } from "../support/wait.ts";
import { arrivals } from "./arrival.ts";
import { joins } from "./join.ts";
import { chooseGenerator, FIRST, type Figures, type Generator } from "./load.ts";
import { line, median } from "./measure.ts";
import { build, keep, killAll, post, start, startNode, status, stop, takePort, text, type Server } from "./servers.ts";

/** A shared machine has slow periods, so many short rounds are more reliable than a few long ones. */
const ROUNDS = 14;
const KEYS = 10_000;
const VALUE = "x".repeat(80);

export async function run(): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  build();
  try {
    const generator = chooseGenerator(folder);
    console.log(`load: ${generator.name}`);
    await reads(generator, "map", "bare hono over a Map");
    await reads(generator, "map-native", "the same, globals untouched");
    if (process.argv[3] === "reads") return;
    await durableWrites(folder, generator);
    await joins(folder);
    await others(folder, generator);
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true });
  }
}

async function reads({ load }: Generator, engine: string, bareName: string): Promise<void> {
  const bare = await start(["test/bench/http-server.ts", engine]);
  const ours = await startNode([], ["--memory"]);
  for (const { url } of [bare, ours])
    for (let i = 0; i < KEYS; i++) if (i % 100 === 0) await post(`${url}/store`, JSON.stringify({ key: `key${FIRST + i}`, value: VALUE }));
  const measure = ({ url }: Server) => load(url, { method: "GET", path: "/store/key?key=key%d", stride: 100, of: KEYS });
  report(
    "GET",
    bareName,
    "one node",
    await pairs(
      () => measure(bare),
      () => measure(ours),
    ),
  );
  await stop(bare, ours);
}

async function durableWrites(folder: string, { load }: Generator): Promise<void> {
  const bare = await start(["test/bench/http-server.ts", "lmdb"], [join(folder, "bare")]);
  const body = JSON.stringify({ key: "key%d", value: VALUE });
  const measure = ({ url }: Server) => load(url, { method: "POST", path: "/store", body, stride: 7919, of: 1_000_003 });
  const alone = await startNode([], [`--data=${join(folder, "alone")}`]);
  report(
    "durable POST",
    "bare hono + lmdb",
    "one node",
    await pairs(
      () => measure(bare),
      () => measure(alone),
    ),
  );
  await stop(alone);
  const ports = [takePort(), takePort(), takePort()];
  const cluster = await Promise.all(
    ports.map((port, i) =>
      startNode(
        ports.filter((other) => other !== port),
        [`--data=${join(folder, `n${i}`)}`],
        { port },
      ),
    ),
  );
  await waitFor("three nodes to see each other", async () =>
    (await status(cluster[0]!.url)).peers.every((peer) => peer.status === "alive"),
  );
  await arrivals(cluster[0]!, cluster[2]!);
  report(
    "durable POST",
    "bare hono + lmdb",
    "with two live peers",
    await pairs(
      () => measure(bare),
      () => measure(cluster[0]!),
    ),
  );
  await stop(bare, ...cluster);
}

/** Runs etcd and Redis if Debian's etcd-server and redis-server are installed. */
async function others(folder: string, generator: Generator): Promise<void> {
  await etcd(folder, generator);
  redis(folder);
}

async function etcd(folder: string, { load }: Generator): Promise<void> {
  if (spawnSync("etcd", ["--version"]).status !== 0) return line("etcd, JSON put", "not installed", "apt-get install etcd-server");
  const url = `http://127.0.0.1:${takePort()}`;
  const peer = `http://127.0.0.1:${takePort()}`;
  const clients = ["--listen-client-urls", url, "--advertise-client-urls", url];
  const peers = ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `default=${peer}`];
  const child = spawn("etcd", ["--data-dir", join(folder, "etcd"), ...clients, ...peers], { stdio: "ignore" });
  keep(child);
  await waitFor("etcd to be healthy", async () => (await text(`${url}/health`).catch(() => "")).includes("true"));
  const base64 = (of: string) => Buffer.from(of).toString("base64");
  const value = base64(VALUE);
  // With seven digits the key has twelve characters, which is valid base64.
  const body = JSON.stringify({ key: "a2V5x%d", value });
  const { rate, p50, p99 } = await load(url, { method: "POST", path: "/v3/kv/put", body, stride: 7919, of: 1_000_003 });
  line("etcd, JSON put, one node", `${Math.round(rate).toLocaleString("en")} /s`, `p50 ${p50.toFixed(1)} ms, p99 ${p99.toFixed(1)} ms`);
  await stop({ url, child });
}

function redis(folder: string): void {
  if (spawnSync("redis-server", ["--version"]).status !== 0)
    return line("redis (appendfsync always)", "not installed", "apt-get install redis-server");
  const port = takePort();
  const child = spawn("redis-server", ["--port", String(port), "--dir", folder, "--appendonly", "yes", "--appendfsync", "always"], {
    stdio: "ignore",
  });
  keep(child);
  const result = spawnSync("sh", ["-c", `sleep 1; redis-benchmark -p ${port} -c 50 -n 50000 -d 80 -t set,get --csv`], { encoding: "utf8" });
  for (const row of result.stdout.split("\n").filter((each) => /^"(SET|GET)"/.test(each))) {
    const [name, rate] = row.replaceAll('"', "").split(",");
    line(`redis ${name} (appendfsync always)`, `${Math.round(Number(rate)).toLocaleString("en")} /s`, "its own protocol, its own client");
  }
  child.kill();
}

/** The two sides alternate in going first. The first round is JIT warm-up and is not counted. */
async function pairs(bare: () => Promise<Figures>, ours: () => Promise<Figures>): Promise<readonly (readonly [Figures, Figures])[]> {
  const rounds: (readonly [Figures, Figures])[] = [];
  await bare();
  await ours();
  for (let round = 0; round < ROUNDS; round++) {
    const first = round % 2 === 0 ? await bare() : undefined;
    const node = await ours();
    rounds.push([first ?? (await bare()), node]);
  }
  return rounds;
}

function report(what: string, bareName: string, ourName: string, rounds: readonly (readonly [Figures, Figures])[]): void {
  const rate = (side: 0 | 1) => median(rounds.map((round) => round[side].rate));
  const of = (pick: (figures: Figures) => number) => median(rounds.map((round) => pick(round[1]))).toFixed(1);
  const ratios = rounds.map(([bare, node]) => node.rate / bare.rate).sort((a, b) => a - b);
  const [low, high] = [0.25, 0.75].map((part) => ratios[Math.floor(part * ratios.length)]!.toFixed(2));
  const compared = `${median(ratios).toFixed(2)} of the baseline (middle half of ${ROUNDS} rounds: ${low} to ${high})`;
  line(`${what}, ${bareName}`, `${Math.round(rate(0)).toLocaleString("en")} /s`);
  line(
    `${what}, ${ourName}`,
    `${Math.round(rate(1)).toLocaleString("en")} /s`,
    `${compared}; p50 ${of((f) => f.p50)} ms, p99 ${of((f) => f.p99)} ms`,
  );
}
