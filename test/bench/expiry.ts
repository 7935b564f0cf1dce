/**
 * `npm run bench -- expiry`: bulk-writes values that all expire at the same time, on one and on three in-process nodes with disk storage.
 * Compares the CPU time of writing and of removing them: removal must be at least as fast.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { REPLICA_DEFAULTS } from "../../lib/cluster/config.ts";
import { DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import type { Storage } from "../../lib/core/ports.ts";
import { RECENT_DELETIONS_MAX } from "../../lib/core/store/recent.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import { createKv, type NodeKv } from "../../lib/cluster/node/kv.ts";
import { Node } from "../../lib/cluster/node/node.ts";
import { Replica } from "../../lib/cluster/replica/replica.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { createMemoryNetwork, type MemoryNetwork } from "../../lib/net/transport/memory.ts";
import { line } from "./measure.ts";

const KEYS = 100_000;
const PAIRS = 500;
const VALUE = Buffer.from(JSON.stringify("x".repeat(80)));
const TTL_MS = 3_600_000;
const TICK_MS = 1_000;
const TIMEOUT_MS = 300_000;

const random = { uint32: () => Math.floor(Math.random() * 2 ** 32) };
/** Advancing this offset expires all values. */
let aheadMs = 0;
const clock = { now: () => ({ wallMs: Date.now() + aheadMs, monotonicMs: performance.now() }) };

interface BenchNode {
  readonly node: Node;
  readonly kv: NodeKv;
  readonly storage: Storage;
}

export async function run(): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  try {
    for (const count of [1, 3]) await sweep(join(folder, String(count)), count);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function sweep(folder: string, count: number): Promise<void> {
  const network = createMemoryNetwork();
  const names = Array.from({ length: count }, (_, i) => `node${i + 1}`);
  const nodes = await Promise.all(names.map((name) => startNode(join(folder, name), name, names, network)));
  const ticking = setInterval(() => nodes.forEach(({ node }) => node.tick()), TICK_MS);
  const untilAll = async (keys: number): Promise<void> => {
    const endMs = performance.now() + TIMEOUT_MS;
    while (nodes.some(({ node }) => node.replica.store.durable.keyCount !== keys)) {
      if (performance.now() > endMs) throw new Error(`timed out waiting for ${keys} keys`);
      await sleep(5);
    }
  };
  const { kv } = nodes[0]!;
  const written = await costOf(async () => {
    for (let from = 0; from < KEYS; from += PAIRS) {
      await kv.write(Array.from({ length: PAIRS }, (_, i) => ({ key: `session${from + i}`, value: VALUE, ttlMs: TTL_MS })));
    }
    await untilAll(KEYS);
  });
  aheadMs += TTL_MS;
  const swept = await costOf(() => untilAll(0));
  const ratio = swept.cpuUs / written.cpuUs;
  line(`${KEYS.toLocaleString("en")} values with a ttl, ${count} ${count === 1 ? "node" : "nodes"}: written`, textOf(written));
  line("  removed when they have expired", textOf(swept), `${ratio.toFixed(2)} of the CPU time; aim: under 1`);
  clearInterval(ticking);
  for (const { node, storage } of nodes) {
    await node.stop();
    await storage.close();
  }
}

async function startNode(folder: string, name: string, peers: readonly string[], network: MemoryNetwork): Promise<BenchNode> {
  const storage = await openDiskStorage({ folder });
  const options = { name, digestKey: DEFAULT_DIGEST_KEY, random, recentDeletionsMax: RECENT_DELETIONS_MAX };
  const { store } = await openStore(storage, options);
  const replica = new Replica(store, { ...REPLICA_DEFAULTS, name, address: name, peers, pingEveryMs: 1_000 }, random, clock.now());
  const later = (afterMs: number, wake: () => void): void => void setTimeout(wake, afterMs);
  const node = new Node({ replica, storage, clock, transport: network.transport(name), later, defer: (work) => void setImmediate(work) });
  network.attach(name, node);
  return { node, kv: createKv({ node, storage, clock, name, address: name }), storage };
}

interface Cost {
  readonly cpuUs: number;
  readonly tookMs: number;
}

async function costOf(work: () => Promise<void>): Promise<Cost> {
  const startedMs = performance.now();
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return { cpuUs: (user + system) / KEYS, tookMs: performance.now() - startedMs };
}

function textOf({ cpuUs, tookMs }: Cost): string {
  return `${cpuUs.toFixed(1)} µs CPU each, ${Math.round(KEYS / (tookMs / 1_000)).toLocaleString("en")}/s`;
}
