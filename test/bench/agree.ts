/**
 * `npm run bench -- agree [ROUNDS]`: agreed keys on three nodes, beside the JSON gateway of three bare etcd members and beside ordinary keys
 * on the same nodes. Requests go to the leader of each group, and for a hot key to all three nodes.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Redis } from "ioredis";
import { request } from "undici";
import { EtcdClient } from "../../lib/agree/client/client.ts";
import { AgreeGroup, type AgreeNode } from "../support/agree-group.ts";
import { freePorts } from "../support/ports.ts";
import { sameHash } from "../support/process-clusters.ts";
import { temporaryFolder, withTeardown, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";
import { chooseGenerator, FIRST, type Calls, type Figures, type Load } from "./load.ts";
import { line, median, perSecondText } from "./measure.ts";

const KEYS = 1_000;
const VALUE = "x".repeat(80);
/** A saturated machine must not cause elections. */
const ELECTION_MS = 3_000;
const SINGLE_MS = 500;
const HOT = { clients: 16, ms: 2_000 };
const PREFIXES = { agreed: "lock:", ordinary: "item:" } as const;

interface Workload {
  readonly what: string;
  readonly aim: number;
  readonly bare: Calls;
  readonly node: (prefix: string) => Calls;
}

const post = (path: string, body: unknown, of = KEYS): Calls => ({ method: "POST", path, body: JSON.stringify(body), stride: 7, of });

/** With the request's seven digits, this is valid base64. */
const BARE_KEY = "AAAAA%d";
const BARE_PUT = { key: BARE_KEY, value: btoa(VALUE) };

const WRITE: Workload = {
  what: "unconditional write",
  aim: 0.7,
  bare: post("/v3/kv/put", BARE_PUT),
  node: (prefix) => post("/store", { key: `${prefix}%d`, value: VALUE }),
};

const WORKLOADS: readonly Workload[] = [
  {
    what: "read",
    aim: 0.7,
    bare: post("/v3/kv/range", { key: BARE_KEY }),
    node: (prefix) => ({ method: "GET", path: `/v1/kv/${prefix}%d`, stride: 7, of: KEYS }),
  },
  WRITE,
  {
    // The baseline is only the write, with a comparison that holds. A client of etcd would have to read first too.
    what: "read, then write",
    aim: 0.4,
    bare: post("/v3/kv/txn", {
      compare: [{ key: BARE_KEY, target: "MOD", result: "GREATER", mod_revision: 0 }],
      success: [{ request_put: BARE_PUT }],
    }),
    node: (prefix) => post(`/v1/kv/${prefix}n%d/increment`, { by: 1 }),
  },
];

export async function run(): Promise<void> {
  const rounds = Number(process.argv[3] ?? 3);
  if (!Number.isInteger(rounds) || rounds < 1) throw new Error("Usage: npm run bench -- agree [ROUNDS]");
  needTool("etcd");
  await withTeardown(async (t) => {
    const [bare, [group, ...nodes]] = await Promise.all([startBareEtcd(t), AgreeGroup.start(t, 3, [`--agree-election=${ELECTION_MS}`])]);
    await group.check(nodes);
    const { leader, version } = await group.settled(nodes);
    const { url } = nodes.find(({ name }) => name === leader)!;
    const generators = await Promise.all(nodes.map(async () => chooseGenerator(await temporaryFolder(t))));
    console.log(`etcd ${version}, load from ${generators[0]!.name}, median of ${rounds} rounds`);
    const targetsOf = (workload: Workload): (readonly [name: string, url: string, calls: Calls])[] => [
      ["bare etcd", bare, workload.bare],
      ...Object.entries(PREFIXES).map(([name, prefix]) => [name, url, workload.node(prefix)] as const),
    ];
    await Promise.all(targetsOf(WRITE).map(([, at, calls]) => fill(at, calls)));
    for (const workload of WORKLOADS) {
      const targets = targetsOf(workload);
      const singleMs: number[] = [];
      for (const [, at, calls] of targets) singleMs.push(median(await timeEach(at, calls)));
      const loads = targets.map(
        ([, at, calls]) =>
          () =>
            generators[0]!.load(at, calls),
      );
      const results = await alternate(nodes, rounds, loads);
      const ratio = median(results[1]!.map(({ rate }, round) => rate / results[0]![round]!.rate));
      for (const [at, [name]] of targets.entries()) {
        const remark = name === "agreed" ? `; ${ratio.toFixed(2)} of bare etcd, aim ${workload.aim}` : "";
        report(`${workload.what}, ${name}`, results[at]!, `; one client ${singleMs[at]!.toFixed(1)} ms${remark}`);
      }
    }
    const hot = Object.entries(PREFIXES).flatMap(([name, prefix]) => [
      [`one key from three nodes, HTTP, ${name}`, () => incrementOverHttp(nodes, generators, `${prefix}hot`)] as const,
      [`one key from three nodes, Redis, ${name}`, () => incrementOverRedis(nodes, `${prefix}hotter`)] as const,
    ]);
    const results = await alternate(
      nodes,
      rounds,
      hot.map(([, load]) => load),
    );
    for (const [at, [what]] of hot.entries()) report(what, results[at]!);
  });
}

/** Returns each load's rounds. */
async function alternate(nodes: readonly AgreeNode[], rounds: number, loads: readonly (() => Promise<Figures>)[]): Promise<Figures[][]> {
  const results = loads.map((): Figures[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [at, load] of loads.entries()) {
      // Otherwise the replication of ordinary keys would slow the next load down.
      await sameHash(nodes);
      results[at]!.push(await load());
    }
  }
  return results;
}

function report(what: string, rounds: readonly Figures[], more = ""): void {
  const of = (name: keyof Figures): number => median(rounds.map((figures) => figures[name]));
  line(what, perSecondText(of("rate")), `p50 ${of("p50").toFixed(1)} ms, p99 ${of("p99").toFixed(1)} ms${more}`);
}

async function send(url: string, { method, path, body }: Calls, at: number): Promise<void> {
  const number = String(FIRST + (at % KEYS));
  const answer = await request(url + path.replace("%d", number), { method, body: body?.replaceAll("%d", number) ?? null });
  const text = await answer.body.text();
  if (answer.statusCode !== 200) throw new Error(`${url}${path}: ${answer.statusCode} ${text}`);
}

async function fill(url: string, calls: Calls): Promise<void> {
  for (let from = 0; from < KEYS; from += 50) await Promise.all(Array.from({ length: 50 }, (_, at) => send(url, calls, from + at)));
}

/** Sends one request at a time, and returns their times in milliseconds. */
async function timeEach(url: string, calls: Calls): Promise<number[]> {
  const times: number[] = [];
  for (const untilMs = performance.now() + SINGLE_MS; performance.now() < untilMs;) {
    const startMs = performance.now();
    await send(url, calls, times.length);
    times.push(performance.now() - startMs);
  }
  return times;
}

/** The latencies are those of the slowest node. */
async function incrementOverHttp(nodes: readonly AgreeNode[], generators: readonly { load: Load }[], key: string): Promise<Figures> {
  const all = await Promise.all(nodes.map(({ url }, at) => generators[at]!.load(url, post(`/v1/kv/${key}/increment`, { by: 1 }, 1))));
  return all.reduce((a, b) => ({ rate: a.rate + b.rate, p50: Math.max(a.p50, b.p50), p99: Math.max(a.p99, b.p99) }));
}

async function incrementOverRedis(nodes: readonly AgreeNode[], key: string): Promise<Figures> {
  const clients = nodes.flatMap(({ port }) => Array.from({ length: HOT.clients }, () => new Redis({ host: "127.0.0.1", port })));
  const times: number[] = [];
  try {
    await Promise.all(clients.map((client) => client.ping()));
    const beganMs = performance.now();
    const increment = async (client: Redis): Promise<void> => {
      for (let startMs = beganMs; startMs < beganMs + HOT.ms; startMs = performance.now()) {
        await client.incr(key);
        times.push(performance.now() - startMs);
      }
    };
    await Promise.all(clients.map(increment));
    const p99 = times.sort((a, b) => a - b)[Math.floor(times.length * 0.99)]!;
    return { rate: (times.length / (performance.now() - beganMs)) * 1_000, p50: median(times), p99 };
  } finally {
    for (const client of clients) client.disconnect();
  }
}

/** Three members with TLS between them, like the nodes' own. Resolves with the leader's URL. */
async function startBareEtcd(t: Teardown): Promise<string> {
  const [folder, ports] = [await temporaryFolder(t), await freePorts(6)];
  const members = [0, 1, 2].map((at) => ({
    name: `m${at}`,
    url: `http://127.0.0.1:${ports[at]!}`,
    peer: `https://127.0.0.1:${ports[3 + at]!}`,
  }));
  for (const { name, url, peer } of members) {
    const args = [
      ...[`--name=${name}`, `--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, "--peer-auto-tls"],
      ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`, `--initial-cluster-token=${folder}`],
      ...[`--initial-cluster=${members.map((one) => `${one.name}=${one.peer}`).join()}`, "--logger=zap", "--log-level=error"],
      ...[`--election-timeout=${ELECTION_MS}`, `--heartbeat-interval=${ELECTION_MS / 15}`],
    ];
    const child = spawn("etcd", args, { cwd: folder, env: { PATH: process.env["PATH"] }, stdio: "ignore" });
    const closed = once(child, "close");
    t.teardown(() => (child.kill("SIGKILL"), closed));
  }
  const clients = members.map(({ url }) => new EtcdClient({ endpoints: [url] }));
  t.teardown(() => Promise.all(clients.map((client) => client.close())));
  return waitFor("a leader of the bare etcd", async () => {
    const all = await Promise.all(clients.map((client) => client.status().catch(() => undefined)));
    return members[all.findIndex((status) => status !== undefined && status.leader === status.header.memberId)]?.url;
  });
}
