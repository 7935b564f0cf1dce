/** Clusters of node processes whose links a test can cut, and waits for the state of any such nodes. */
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ExecutionContext } from "ava";
import type { NodeStatus } from "../../lib/client/sdk/client.ts";
import { openProxy, type TcpProxy } from "./proxy.ts";
import { PATIENCE_MS } from "./patience.ts";
import { freePorts } from "./ports.ts";
import { NodeProcess } from "./processes.ts";
import { temporaryFolder } from "./teardown.ts";
import { waitFor } from "./wait.ts";

/** Nodes that reach each other through proxies: each node is known to the others under the address of its proxy. */
export interface GatedCluster {
  readonly nodes: readonly NodeProcess[];
  readonly proxies: readonly TcpProxy[];
  /** `cut` makes all proxies refuse connections, until `heal`. */
  cut(): void;
  heal(): void;
}

export interface ClusterOptions {
  readonly count: number;
  readonly memory?: boolean;
  readonly pingfreq?: number;
  readonly timeout?: number;
  /** The node class. Defaults to separate processes. */
  readonly Node?: typeof NodeProcess;
}

/** Does not start the nodes. */
export async function createGatedCluster(
  t: ExecutionContext,
  { count, memory = false, pingfreq, timeout, Node = NodeProcess }: ClusterOptions,
): Promise<GatedCluster> {
  const ports = await freePorts(count);
  const proxies = await Promise.all(ports.map((port) => openProxy(t, port)));
  const home = memory ? undefined : await temporaryFolder(t);
  const nodes = ports.map((port, i) => {
    const name = `node${i + 1}`;
    const peers = proxies.filter((_, other) => other !== i).map((proxy) => proxy.url);
    const folder = home === undefined ? undefined : join(home, name);
    return new Node(t, port, {
      name,
      folder,
      peers,
      address: proxies[i]?.url ?? "",
      ...(pingfreq && { pingfreq }),
      ...(timeout && { timeout }),
    });
  });
  return {
    nodes,
    proxies,
    cut: () => proxies.forEach((proxy) => proxy.begin({ kind: "refuse" })),
    heal: () => proxies.forEach((proxy) => proxy.end()),
  };
}

export async function startGatedCluster(t: ExecutionContext, options: ClusterOptions): Promise<GatedCluster> {
  const cluster = await createGatedCluster(t, options);
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await allUp(cluster.nodes);
  return cluster;
}

export async function allUp(nodes: readonly NodeProcess[]): Promise<void> {
  await waitFor(
    "all nodes to see each other",
    async () => (await statuses(nodes)).every((status) => status?.peers.every((peer) => peer.status === "alive") === true),
    { nodes },
  );
}

export async function allDown(nodes: readonly NodeProcess[]): Promise<void> {
  await waitFor(
    "all nodes to be alone",
    async () => (await statuses(nodes)).every((status) => status?.peers.every((peer) => peer.status === "dead") === true),
    { nodes },
  );
}

/** Waits until all nodes have `keys` keys, the same hash and the same entries. Resolves with the entries. */
export async function sameData(nodes: readonly NodeProcess[], keys: number): Promise<Record<string, unknown>> {
  return waitFor(
    `all nodes to hold the same ${keys} keys`,
    async () => {
      const results = await statuses(nodes);
      if (!results.every((status) => status?.keys === keys && status.hash === results[0]?.hash)) return undefined;
      const [first = {}, ...others] = await Promise.all(nodes.map(contentOf));
      return others.every((other) => isDeepStrictEqual(other, first)) && Object.keys(first).length === keys ? first : undefined;
    },
    { nodes },
  );
}

/** Resolves when all nodes report the same hash. It covers keys and values, so this does not wait for a change of a TTL. */
export async function sameHash(nodes: readonly NodeProcess[], withinMs = PATIENCE_MS): Promise<void> {
  const hashes = () => Promise.all(nodes.map((node) => node.client.hash().catch(() => undefined)));
  const agree = async (): Promise<boolean> => {
    const [first, ...others] = await hashes();
    return first !== undefined && others.every((hash) => hash === first);
  };
  await waitFor("equal hashes", agree, { nodes, withinMs });
}

function statuses(nodes: readonly NodeProcess[]): Promise<(NodeStatus | undefined)[]> {
  return Promise.all(nodes.map((node) => node.status()));
}

/** The store as an object without a prototype. */
export async function contentOf(node: NodeProcess): Promise<Record<string, unknown>> {
  const content = Object.create(null) as Record<string, unknown>;
  for await (const { key, text } of node.client.entries()) content[key] = JSON.parse(text);
  return content;
}

/** Entries with the keys `prefix0`, `prefix1`, and so on. By default the value is the index. */
export function pairs(prefix: string, count: number, value: (i: number) => unknown = (i) => i): { key: string; value: unknown }[] {
  return Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: value(i) }));
}

export async function putAll(node: NodeProcess, entries: readonly { readonly key: string; readonly value: unknown }[]): Promise<void> {
  const response = await fetch(`${node.url}/store`, { method: "POST", body: JSON.stringify(entries) });
  if (response.status !== 200) throw new Error(`${node.name} refused: ${await response.text()}\n${node.lines.join("\n")}`);
}
