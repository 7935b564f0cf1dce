/** Durable writes of new keys from fifty connections, at several targets in alternating rounds. */
import { partitionOf } from "../../../lib/core/partitions/slots.ts";
import type { Load } from "../load.ts";
import { median } from "../measure.ts";
import type { Server } from "../servers.ts";
import { cpuUs } from "../cluster/usage.ts";
import { PARTITIONS, settle, statusOf, VALUE } from "./clusters.ts";

export interface Target {
  /** The first node receives the requests. */
  readonly nodes: readonly Server[];
  /** The keys are spread over the partitions that this node does not hold. By default, over those that it holds. */
  readonly isForwarded?: boolean;
}

export interface WriteFigures {
  readonly rate: number;
  /** The CPU time of all nodes per write, including its replication. */
  readonly cpuUs: number;
}

/** Each run has keys of its own. */
let runs = 0;

/** The first round only warms up. */
export async function measureWrites(load: Load, targets: readonly Target[], rounds: number): Promise<WriteFigures[]> {
  const all = targets.map((): WriteFigures[] => []);
  for (let round = 0; round <= rounds; round++) {
    for (const [at, target] of targets.entries()) {
      const { nodes } = target;
      const [tags, beforeUs, before] = [await tagsOf(target), cpuUs(nodes), await keysAt(nodes)];
      const body = `{"key":"new${runs++}/{%s}%d","value":"${VALUE}"}`;
      const { rate } = await load(nodes[0]!.url, { method: "POST", path: "/store", body, stride: 1, of: 1e6, tags });
      await settle(nodes);
      if (round > 0) all[at]!.push({ rate, cpuUs: (cpuUs(nodes) - beforeUs) / ((await keysAt(nodes)) - before) });
    }
  }
  return all.map((figures) => ({ rate: median(figures.map(({ rate }) => rate)), cpuUs: median(figures.map((one) => one.cpuUs)) }));
}

async function keysAt(nodes: readonly Server[]): Promise<number> {
  const states = await Promise.all(nodes.map(statusOf));
  return states.reduce((sum, { keysHere }) => sum + keysHere, 0) / (states[0]!.partitions?.copies ?? nodes.length);
}

/** One `{tag}` for each wanted partition. */
async function tagsOf({ nodes, isForwarded = false }: Target): Promise<string[]> {
  const here = (await statusOf(nodes[0]!)).partitions?.here;
  const byPartition = new Map(Array.from({ length: 1_000 }, (_, i) => [partitionOf(`t${i}`, PARTITIONS), `t${i}`]));
  return [...byPartition].flatMap(([partition, tag]) => ((here?.includes(partition) ?? true) !== isForwarded ? tag : []));
}
