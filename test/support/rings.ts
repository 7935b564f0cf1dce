/** Partitioned clusters of in-process nodes. */
import type { RingReport, RingStatus } from "../../lib/core/interface/ring-status.ts";
import { keyToBytes } from "../../lib/core/data/layout.ts";
import { partitionOf } from "../../lib/core/partitions/slots.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { send } from "./http.ts";
import { startCluster, until, type OptionsOf, type TestNode } from "./nodes.ts";
import type { Teardown } from "./teardown.ts";

/** Few partitions and no waiting, so that a ring forms quickly. */
export const RING = { copies: 2, partitions: 8, ringTuning: { foundAfterMs: 0, moveRest: 0 } } as const satisfies Partial<ServeOptions>;

/** Starts node1, node2, …, and resolves when every partition is on its holders. */
export async function startRing(t: Teardown, count: number, optionsOf: OptionsOf = () => ({})): Promise<TestNode[]> {
  const nodes = await startCluster(t, count, (at) => ({ ...RING, name: `node${at + 1}`, ...optionsOf(at) }));
  await settled(nodes);
  return nodes;
}

export async function ringReport({ url }: Pick<TestNode, "url">): Promise<RingReport> {
  return (await send(url, "GET", "/v1/ring")).json as RingReport;
}

/** Whether all nodes have the same table, which lists exactly them, and nothing is moving. */
export function isRingSettled(statuses: readonly (RingStatus & { readonly ready: boolean })[]): boolean {
  return statuses.every(
    ({ ready, partitions, moves }) =>
      ready &&
      partitions.version === statuses[0]!.partitions.version &&
      partitions.nodes === statuses.length &&
      partitions.short.length + moves.length === 0,
  );
}

export function settled(nodes: readonly TestNode[]): Promise<void> {
  const statuses = () => Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
  return until("the partitions to be on their holders", async () => isRingSettled(await statuses()), nodes);
}

/** Writes each key at one of its holders, and waits for all its copies. The ring must be settled. */
export async function writeAtHolders(nodes: readonly TestNode[], keys: readonly string[], value: string | undefined): Promise<void> {
  const { partitions } = await ringReport(nodes[0]!);
  const writes = keys.map((key) => {
    const { copies } = partitions[partitionOf(keyToBytes(key), partitions.length)]!;
    const holder = nodes.find(({ name }) => name === copies[0]!.node)!;
    return holder.kv.write([{ key, value: value === undefined ? undefined : Buffer.from(value) }], { copies: copies.length });
  });
  await Promise.all(writes);
}

export async function hashAt({ url }: Pick<TestNode, "url">): Promise<string> {
  return (await send(url, "GET", "/store/hash")).json.hash as string;
}
