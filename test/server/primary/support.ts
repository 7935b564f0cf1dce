/** Clusters with a primary, in the test's process. */
import type { ExecutionContext } from "ava";
import type { PrimaryStatus } from "../../../lib/core/interface/primary.ts";
import { send } from "../../support/http.ts";
import { startCluster, startProxiedCluster, until, type OptionsOf, type TestNode } from "../../support/nodes.ts";

/** No node takes over, or goes on alone, because the machine is busy. */
export const PRIMARY = { primary: true, failoverMs: 30_000, timeoutMs: 60_000 } as const;

export async function primaryStatus({ url }: Pick<TestNode, "url">): Promise<PrimaryStatus> {
  return (await send(url, "GET", "/status")).json.primary as PrimaryStatus;
}

/** Waits until all nodes follow one of them, and hold its writes. Returns the nodes, the primary first. */
export async function primaryFirst<N extends Pick<TestNode, "name" | "url"> & Partial<Pick<TestNode, "tick">>>(
  nodes: readonly N[],
): Promise<[N, N, ...N[]]> {
  let name: string | undefined;
  const isSettled = async (): Promise<boolean> => {
    const statuses = await Promise.all(nodes.map(primaryStatus));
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

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at);
}
