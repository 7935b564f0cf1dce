/** A node joins a loaded ring, with and without clients. The baselines are a copy of its file, and an unpartitioned node's first fill. */
import { once } from "node:events";
import { createReadStream, createWriteStream } from "node:fs";
import { rm, stat } from "node:fs/promises";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { DATA_FILE } from "../../../lib/storage/lmdb/probe.ts";
import { cpuUs } from "../cluster/usage.ts";
import { line, perSecondText } from "../measure.ts";
import { post, stop, text, type Server } from "../servers.ts";
import { fill, keyAt, PARTITIONS, settle, startBenchCluster, startMember, statusOf, VALUE, type BenchNode } from "./clusters.ts";

export interface JoinFigures {
  readonly keys: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly copySeconds: number;
  readonly restP99Ms: number;
  readonly moveP99Ms: number;
}

const CLIENTS = 4;
const THINK_MS = 10;
const AT_REST_MS = 12_000;
const SHORT_REST_MS = 4_000;
const JOIN_POLL_MS = 100;
/** A node counts as idle after two quiet seconds. */
const QUIET_MS = 3_000;
const ONE_COPY = ["--copies=1"];

/** Stops the new node afterwards. The time runs from its first response until the old holders have dropped their copies. */
export async function measureJoin(home: string, ring: readonly BenchNode[], flags: readonly string[], keys: number): Promise<JoinFigures> {
  await p99During(ring, keys, sleep(AT_REST_MS / 4));
  const restP99Ms = await p99During(ring, keys, sleep(AT_REST_MS));
  const added = await startMember(home, [Number(new URL(ring[0]!.url).port)], flags);
  const startedMs = performance.now();
  const moveP99Ms = await p99During(ring, keys, settle([...ring, added], false));
  const seconds = (performance.now() - startedMs) / 1_000;
  const { keysHere } = await statusOf(added);
  await stop(added);
  const file = join(added.folder, DATA_FILE);
  return {
    keys: keysHere,
    bytes: (await stat(file)).size,
    seconds,
    copySeconds: await copy(file, join(home, "copy")),
    restP99Ms,
    moveP99Ms,
  };
}

/** In each of three clusters a second node joins. It receives `keys` keys, or half as many beside clients. */
export async function printMoves(home: string, keys: number): Promise<void> {
  const whole = await startLoaded(home, [], keys);
  const filled = await timeJoin(home, whole, []);
  await stop(whole, filled.added);
  line("first fill of an unpartitioned node", perSecondText(filled.rate), cpuText(filled));

  const idle = await startLoaded(home, ONE_COPY, 2 * keys);
  await sleep(QUIET_MS);
  const moved = await timeJoin(home, idle, ONE_COPY);
  await stop(idle, moved.added);
  line("move on an idle ring", perSecondText(moved.rate), `${cpuText(moved)}; ratio ${(moved.rate / filled.rate).toFixed(2)}`);

  const busy = await startLoaded(home, ONE_COPY, keys);
  await p99During([busy], keys, sleep(QUIET_MS));
  const beforeMs = await p99During([busy], keys, sleep(SHORT_REST_MS));
  const joining = timeJoin(home, busy, ONE_COPY);
  const duringMs = await p99During([busy], keys, joining);
  // Half of the requests are forwarded by the end of the move, so the time before it is no fair baseline.
  const afterMs = await p99During([busy], keys, sleep(SHORT_REST_MS));
  const { added, rate } = await joining;
  await stop(busy, added);
  line("move beside clients", perSecondText(rate));
  const atRest = `at rest ${beforeMs.toFixed(1)} ms before and ${afterMs.toFixed(1)} ms after`;
  line("client p99 during that move", `${duringMs.toFixed(1)} ms`, `${atRest}; ratio ${(duringMs / afterMs).toFixed(2)}`);
}

async function startLoaded(home: string, flags: readonly string[], keys: number): Promise<BenchNode> {
  const nodes = await startBenchCluster(home, 1, flags);
  await fill(nodes, keys, 1);
  return nodes[0]!;
}

/** From the new node's first response until it has all of its keys. */
interface TimedJoin {
  readonly added: BenchNode;
  /** Keys per second. */
  readonly rate: number;
  /** The CPU time per key of the source, and of the new node. */
  readonly cpuUs: readonly number[];
}

function cpuText(timed: TimedJoin): string {
  return `${timed.cpuUs.map((us) => us.toFixed(0)).join(" + ")} µs CPU`;
}

/** Resolves when nothing moves any more. */
async function timeJoin(home: string, first: BenchNode, flags: readonly string[]): Promise<TimedJoin> {
  const { keys } = await statusOf(first);
  const added = await startMember(home, [Number(new URL(first.url).port)], flags);
  const startedMs = performance.now();
  const beforeUs = [first, added].map((node) => cpuUs([node]));
  for (; ; await sleep(JOIN_POLL_MS)) {
    const { keysHere, partitions } = await statusOf(added);
    if (partitions === undefined ? keysHere < keys : partitions.here.length < PARTITIONS / 2) continue;
    const rate = (1_000 * keysHere) / (performance.now() - startedMs);
    const perKeyUs = [first, added].map((node, at) => (cpuUs([node]) - beforeUs[at]!) / keysHere);
    await settle([first, added], false);
    return { added, rate, cpuUs: perKeyUs };
  }
}

/** The clients use all old nodes and all keys. One request in four is a write. */
async function p99During(nodes: readonly Server[], keys: number, work: Promise<unknown>): Promise<number> {
  const latencies: number[] = [];
  let [isDone, sent] = [false, 0];
  const client = async (): Promise<void> => {
    for (; !isDone; await sleep(THINK_MS)) {
      const [i, sentMs] = [sent++, performance.now()];
      const [{ url }, key] = [nodes[i % nodes.length]!, keyAt((i * 7_919) % keys)];
      if (i % 4 === 0) await post(`${url}/store`, `{"key":"${key}","value":"${VALUE}"}`);
      else if (!(await text(`${url}/store/key?key=${key}`)).includes(VALUE)) throw new Error(`${url} did not return ${key}`);
      latencies.push(performance.now() - sentMs);
    }
  };
  await Promise.all([work.finally(() => (isDone = true)), ...Array.from({ length: CLIENTS }, client)]);
  return latencies.sort((a, b) => a - b)[Math.floor(latencies.length * 0.99)]!;
}

async function copy(from: string, to: string): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const startedMs = performance.now();
  const received = once(server, "connection").then(([socket]) => pipeline(socket as Socket, createWriteStream(to, { flush: true })));
  await Promise.all([received, pipeline(createReadStream(from), connect((server.address() as AddressInfo).port, "127.0.0.1"))]);
  const seconds = (performance.now() - startedMs) / 1_000;
  server.close();
  await rm(to);
  return seconds;
}
