/** Measures how often each entry is sent when several real nodes restart at the same time. */
import { putAll, sameHash, startProcessCluster } from "./process-clusters.ts";
import { NodeProcess } from "./processes.ts";
import type { Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";
import { recordInto, sumOf, type WireMessage } from "./wire-tap.ts";

export interface ManyOptions {
  readonly nodes: number;
  /** The number of nodes that stop and restart together. */
  readonly away: number;
  readonly keys: number;
  /** The number of keys written during the outage, spread over the remaining nodes. */
  readonly changed: number;
  /** The node implementation. Default: child processes. */
  readonly Node?: typeof NodeProcess;
}

export interface Streamed {
  /** The entries sent, and the minimum needed: each change once per restarted node. */
  readonly entries: number;
  readonly needed: number;
  readonly allBytes: number;
}

export async function healTogether(t: Teardown, { nodes: count, away, keys, changed, Node = NodeProcess }: ManyOptions): Promise<Streamed> {
  const messages: WireMessage[] = [];
  const { nodes, proxies } = await startProcessCluster(t, { count, Node, proxied: () => recordInto(messages), pingfreq: 2, timeout: 4 });
  await putAll(nodes[0]!, pairs(keys, 0));
  await sameHash(nodes);

  const [gone, kept] = [nodes.slice(0, away), nodes.slice(away)];
  await Promise.all(gone.map((node) => node.end("SIGTERM")));
  const share = Math.ceil(changed / kept.length);
  for (const [i, node] of kept.entries()) await putAll(node, pairs(Math.min(share, changed - i * share), i * share, "changed"));
  await sameHash(kept);
  // A repair among the remaining nodes may have raced with a push. Wait for it, so that its traffic is not counted.
  const isQuiet = async (node: NodeProcess): Promise<boolean> => {
    const { repairingWith, peers } = await node.client.status();
    return repairingWith === undefined && peers.every(({ status, inSync }) => status === "dead" || inSync === true);
  };
  await waitFor("the remaining nodes to be idle", async () => (await Promise.all(kept.map(isQuiet))).every(Boolean), { nodes: kept });
  for (const proxy of proxies) proxy.resetCounts();
  messages.length = 0;
  await Promise.all(gone.map((node) => node.launch()));
  await sameHash(nodes);
  const { entries } = sumOf(messages, ["repair-answer", "push"]);
  return { entries, needed: away * changed, allBytes: proxies.reduce((sum, { bytes }) => sum + bytes, 0) };
}

function pairs(count: number, from: number, value = "first"): { key: string; value: string }[] {
  return Array.from({ length: Math.max(0, count) }, (_, i) => ({ key: `key-${from + i}`, value: `${value} ${from + i}` }));
}
