/** Rings for tests of forwarding. */
import type { ExecutionContext } from "ava";
import { readEvents } from "../../../lib/client/sdk/watch.ts";
import { keyToBytes } from "../../../lib/core/data/layout.ts";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import type { RingRoutes } from "../../../lib/core/interface/ring-status.ts";
import { partitionOf } from "../../../lib/core/partitions/slots.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { startLossyProxy, type LossyProxy } from "../../agree/keys/support.ts";
import { send } from "../../support/http.ts";
import { startProxiedCluster, type TestNode } from "../../support/nodes.ts";
import { RING, settled } from "../../support/rings.ts";

export const put = (key: string, text = "1"): KvOperation => ({ key, value: Buffer.from(text) });

/** No peer counts as down because the machine is busy. */
export const PATIENT = { timeoutMs: 60_000 } as const;

export function isHolder(node: Pick<TestNode, "kv">, key: string): boolean {
  try {
    node.kv.get(key);
    return true;
  } catch {
    return false;
  }
}

/** A tag such as `{7}` whose keys the node does not hold. */
export function tagAwayFrom(node: TestNode): string {
  return tagWhere((tag) => !isHolder(node, tag));
}

export function tagWhere(isWanted: (tag: string) => boolean): string {
  return Array.from({ length: 1_000 }, (_, i) => `{${i}}`).find(isWanted)!;
}

/** The nodes that serve the key, in the order in which `nodes[0]` would ask them. */
export async function serversOf<N extends TestNode>(nodes: readonly N[], key: string): Promise<N[]> {
  const routes = (await send(nodes[0]!.url, "GET", "/v1/ring/routes")).json as RingRoutes;
  const positions = routes.partitions[partitionOf(keyToBytes(key), routes.partitions.length)]!;
  return positions.map((at) => nodes.find(({ name }) => name === routes.nodes[at]!.name)!);
}

export interface ProxiedNode extends TestNode {
  /** The other nodes reach this one only through it. */
  readonly proxy: LossyProxy;
}

export async function startProxiedRing(t: ExecutionContext, count: number, options: Partial<ServeOptions> = {}): Promise<ProxiedNode[]> {
  const open = (port: number) => startLossyProxy(t, `http://127.0.0.1:${port}`);
  const nodes = await startProxiedCluster(t, count, open, () => ({ ...RING, ...PATIENT, ...options }));
  await settled(nodes);
  return nodes;
}

/** Opens /v1/watch. The list receives lines such as `put a` and `reset`. */
export async function watchAt(t: ExecutionContext, { url }: TestNode): Promise<string[]> {
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const response = await fetch(`${url}/v1/watch`, { signal: stop.signal });
  const lines: string[] = [];
  const collect = async (): Promise<void> => {
    for await (const { event, data } of readEvents(response.body as AsyncIterable<Uint8Array>))
      if (data !== "") lines.push(`${event} ${(JSON.parse(data) as { key?: string }).key ?? ""}`.trim());
  };
  collect().catch(() => undefined);
  return lines;
}

/** The number of requests that the nodes have answered on a route. */
export async function requestsTo(nodes: readonly TestNode[], route: string): Promise<number> {
  const texts = await Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/metrics")).text));
  const lines = texts
    .flatMap((text) => text.split("\n"))
    .filter((line) => /^\w+_requests_total\{/.test(line) && line.includes(` ${route}"`));
  return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}
