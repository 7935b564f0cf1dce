/** Clusters with a primary, in the test's process. */
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import type { PrimaryStatus } from "../../../lib/core/interface/primary.ts";
import { send } from "../../support/http.ts";
import { startCluster, startProxiedCluster, startTimedNode, until, type OptionsOf, type TestNode } from "../../support/nodes.ts";
import { freePorts } from "../../support/ports.ts";
import { openProxy } from "../../support/proxy.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";

/** No node takes over, goes on alone or closes its connections because the machine is busy. */
const PATIENT = { failoverMs: 30_000, timeoutMs: 60_000 } as const;

export const PRIMARY = { primary: true, ...PATIENT } as const;

export async function primaryStatus({ url }: Pick<TestNode, "url">): Promise<PrimaryStatus> {
  return (await send(url, "GET", "/status")).json.primary as PrimaryStatus;
}

/** Empty if a node has closed the connection, as a primary does when it loses its role. */
function statusesOf(nodes: readonly Pick<TestNode, "url">[]): Promise<PrimaryStatus[]> {
  return Promise.all(nodes.map(primaryStatus)).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ECONNRESET") return [];
    throw error;
  });
}

/** Waits until all nodes follow one of them, and hold its writes. Returns the nodes, the primary first. */
export async function primaryFirst<N extends Pick<TestNode, "name" | "url"> & Partial<Pick<TestNode, "tick">>>(
  nodes: readonly N[],
): Promise<[N, N, ...N[]]> {
  let name: string | undefined;
  const isSettled = async (): Promise<boolean> => {
    const statuses = await statusesOf(nodes);
    const leading = statuses.find(({ role }) => role === "primary");
    name = leading?.primary?.name;
    return leading?.copies.length === nodes.length - 1 && statuses.every(({ primary }) => primary?.name === name);
  };
  await until(
    "all nodes to follow one primary",
    isSettled,
    nodes.map(({ tick = () => undefined }) => ({ tick })),
  );
  return nodes.toSorted((a, b) => Number(b.name === name) - Number(a.name === name)) as [N, N, ...N[]];
}

export async function startWithPrimary(t: ExecutionContext, count: number, optionsOf: OptionsOf = () => ({})) {
  return primaryFirst(await startCluster(t, count, (at) => ({ ...PRIMARY, name: `node${at + 1}`, ...optionsOf(at) })));
}

/** The nodes reach each other only through the proxies that `open` puts in front of their ports. */
export async function startBehindProxies<Proxy extends { readonly url: string }>(
  t: ExecutionContext,
  count: number,
  open: (port: number) => Promise<Proxy>,
  optionsOf: OptionsOf = () => ({}),
) {
  return primaryFirst(await startProxiedCluster(t, count, open, (at) => ({ ...PRIMARY, ...optionsOf(at) })));
}

/** Three voters, and then the members that do not vote. Peers reach each other through proxies, and clients directly. The primary comes first. */
export async function startVoters(t: Teardown, count = 3, optionsOf: OptionsOf = () => ({})) {
  const [home, ports] = [await temporaryFolder(t), await freePorts(2 * count)];
  const proxies = await Promise.all(ports.slice(count).map((port) => openProxy(t, port)));
  const [peers, names] = [proxies.map(({ url }) => url), range(count).map((at) => `node${at + 1}`)];
  const folderOf = (name: string): string => join(home, name);
  const start = (name: string) => {
    const at = names.indexOf(name);
    const place = { name, folder: folderOf(name), port: ports[at]!, peerPort: ports[at + count], address: peers[at] };
    return startTimedNode(t, { ...place, peers, voters: names.slice(0, 3), pingEveryMs: 1_000, ...optionsOf(at) });
  };
  return {
    nodes: await allCount(await Promise.all(names.map(start))),
    start,
    folderOf,
    /** Calls to these nodes get no answer, and their own calls are reset. */
    isolate: (...cut: readonly { readonly address: string }[]): void => {
      const addresses = cut.map(({ address }) => address);
      const matching = new RegExp(`^from: (${addresses.join("|")})\r$`, "im");
      for (const proxy of proxies) proxy.begin(addresses.includes(proxy.url) ? { kind: "silent" } : { kind: "refuse requests", matching });
    },
    silenceAll: () => proxies.forEach((proxy) => proxy.begin({ kind: "silent" })),
    heal: () => proxies.forEach((proxy) => proxy.end()),
  };
}

/** For tests without a failover. With the default timeouts, a primary gives up its role when the test's process is starved. */
export async function startSteadyVoters(t: Teardown) {
  return (await startVoters(t, 3, () => PATIENT)).nodes;
}

/** Waits until three voters count. Returns the nodes, the primary first. */
export async function allCount(nodes: readonly TestNode[]) {
  const allHaveSpare = async () => (await statusesOf(nodes)).filter(({ voters }) => voters?.spare === 1).length === nodes.length;
  await until("all voters to count", allHaveSpare);
  return primaryFirst(nodes);
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at);
}
