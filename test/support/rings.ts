/** Partitioned clusters of in-process nodes. */
import type { ExecutionContext } from "ava";
import type { RingReport } from "../../lib/core/interface/ring-status.ts";
import { keyToBytes } from "../../lib/core/data/layout.ts";
import { partitionOf } from "../../lib/core/partitions/slots.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { send } from "./http.ts";
import { freePorts, startTestNode, until, type TestNode } from "./nodes.ts";

/** Few partitions and no waiting, so that a ring forms quickly. */
export const RING = { copies: 2, partitions: 8, ringTuning: { foundAfterMs: 0, moveRest: 0 } } as const satisfies Partial<ServeOptions>;

/** Starts node1, node2, …, and resolves when every partition is on its holders. `optionsOf` takes the node's position. */
export async function startRing(
  t: ExecutionContext,
  count: number,
  optionsOf: (at: number) => Partial<ServeOptions> = () => ({}),
): Promise<TestNode[]> {
  const ports = await freePorts(count);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const nodes = await Promise.all(
    ports.map((port, at) => startTestNode(t, { ...RING, name: `node${at + 1}`, port, peers, ...optionsOf(at) })),
  );
  await settled(t, nodes);
  return nodes;
}

export async function ringReport({ url }: Pick<TestNode, "url">): Promise<RingReport> {
  return (await send(url, "GET", "/v1/ring")).json as RingReport;
}

/** Waits until all nodes have the same table, which lists exactly them, and nothing is moving. */
export function settled(t: ExecutionContext, nodes: readonly TestNode[]): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const states = await Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
    return states.every(
      ({ ready, partitions, moves }) =>
        ready === true &&
        partitions.version === states[0].partitions.version &&
        partitions.nodes === nodes.length &&
        partitions.short.length + moves.length === 0,
    );
  };
  return until(t, "the partitions to be on their holders", isSettled, nodes);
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
