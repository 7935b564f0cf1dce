/** Starts and loads the clusters of the ring benchmark. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { RingStatus } from "../../../lib/core/interface/ring-status.ts";
import { partitionOf } from "../../../lib/core/partitions/slots.ts";
import { post, startNode, takePort, text, type Server } from "../servers.ts";
import { keyFlagIn } from "../cluster/systems.ts";

export interface BenchNode extends Server {
  readonly folder: string;
}

interface Status extends Partial<RingStatus> {
  readonly ready: boolean;
  readonly keys: number;
  readonly keysHere: number;
  readonly peers: readonly { readonly status: string; readonly inSync?: boolean }[];
}

export const PARTITIONS = 64;
export const VALUE = "x".repeat(80);
const BULK_PAIRS = 4_000;
const POLL_MS = 200;
const SETTLE_MS_MAX = 1_800_000;

export async function startBenchCluster(home: string, count: number, flags: readonly string[]): Promise<BenchNode[]> {
  const ports = Array.from({ length: count }, takePort);
  const nodes = await Promise.all(ports.map((port) => startMember(home, ports, flags, port)));
  await settle(nodes);
  return nodes;
}

export async function startMember(home: string, peers: readonly number[], flags: readonly string[], port = takePort()): Promise<BenchNode> {
  const folder = join(home, String(port));
  const others = peers.filter((peer) => peer !== port);
  return { ...(await startNode(others, [`--data=${folder}`, await keyFlagIn(home), ...flags], { port, path: "/ping" })), folder };
}

export async function statusOf({ url }: Server): Promise<Status> {
  return JSON.parse(await text(`${url}/status`)) as Status;
}

/** Waits until nothing moves and, unless clients are writing, until all copies agree. */
export async function settle(nodes: readonly Server[], isInSync = true): Promise<void> {
  const isSettled = ({ ready, peers, partitions, moves = [] }: Status): boolean =>
    ready &&
    peers.every(({ status, inSync }) => status === "alive" && (inSync === true || !isInSync)) &&
    (partitions === undefined || (partitions.nodes === nodes.length && partitions.short.length + moves.length === 0));
  for (const endMs = performance.now() + SETTLE_MS_MAX; !(await Promise.all(nodes.map(statusOf))).every(isSettled); await sleep(POLL_MS))
    if (performance.now() > endMs) throw new Error("the cluster has not settled in half an hour");
}

/** The keys are ASCII, and sort in the order of their numbers. */
export function keyAt(number: number): string {
  return `key${String(number).padStart(9, "0")}`;
}

/** Writes each key in bulk at one of its holders, as a client that knows the ring would. Each write waits for all its copies. */
export async function fill(nodes: readonly Server[], keys: number, copies: number): Promise<void> {
  const served = await Promise.all(nodes.map(async (node) => (await statusOf(node)).partitions?.here));
  const holders = Array.from({ length: PARTITIONS }, (_, partition) => {
    const all = nodes.filter((_node, at) => served[at]?.includes(partition) ?? true);
    return all[partition % all.length]!;
  });
  let next = 0;
  const client = async (): Promise<void> => {
    while (next < keys) {
      const pairs = new Map(nodes.map((node): [Server, string[]] => [node, []]));
      for (const end = Math.min(keys, next + BULK_PAIRS * nodes.length); next < end; next++) {
        const key = keyAt(next);
        pairs.get(holders[partitionOf(key, PARTITIONS)]!)!.push(`{"key":"${key}","value":"${VALUE}"}`);
      }
      const bulks = [...pairs].filter(([, some]) => some.length > 0);
      await Promise.all(bulks.map(([{ url }, some]) => post(`${url}/store?w=${copies}`, `[${some.join(",")}]`)));
    }
  };
  await Promise.all([client(), client()]);
  await settle(nodes);
}
