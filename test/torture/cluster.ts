/** Three real nodes for the torture suites. Peers reach each node through a fault-injecting proxy. */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { PATIENCE_MS } from "../support/patience.ts";
import { startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import type { TcpProxy } from "../support/proxy.ts";
import type { Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { readKey, type Shown } from "./clients.ts";

export interface TortureCluster {
  readonly nodes: readonly NodeProcess[];
  readonly proxies: readonly TcpProxy[];
  /** The URLs for clients. They bypass the proxies, so that faults only affect replication. */
  readonly urls: readonly string[];
}

const READ_TRIES = 10;

export async function startTortureCluster(
  t: Teardown,
  wrap: (node: number) => readonly string[] = () => [],
  flags: readonly string[] = [],
): Promise<TortureCluster> {
  const { nodes, proxies } = await startProcessCluster(t, {
    count: 3,
    proxied: true,
    flags,
    each: (at) => ({ name: `node${at}`, wrap: wrap(at) }),
  });
  return { nodes, proxies, urls: nodes.map(({ url }) => url) };
}

/** Resolves when all nodes have the same hash and the same values for these keys. */
export async function agreedContents({ nodes, urls }: TortureCluster, keys: readonly string[]): Promise<Map<string, readonly string[]>> {
  let last = "";
  const agreed = waitFor(
    "all nodes to agree",
    async () => {
      const hashes = await Promise.all(nodes.map((node) => node.client.hash().catch((error: unknown) => void (last = String(error)))));
      if (hashes.every((hash) => hash !== undefined)) last = `their hashes are ${hashes.join(", ")}`;
      if (hashes[0] === undefined || hashes.some((hash) => hash !== hashes[0])) return undefined;
      await sleep(100);
      const [first, ...others] = await Promise.all(urls.map((url) => contentsAt(url, keys)));
      if (first !== undefined && others.every((other) => isDeepStrictEqual(other, first))) return first;
      const differing = keys.find((key) => others.some((other) => !isDeepStrictEqual(other?.get(key), first?.get(key))));
      last = `their hashes are equal, but for ${differing} they return ${[first, ...others].map((contents) => contents?.get(differing ?? "")?.join(" and ")).join("; ")}`;
      return undefined;
    },
    { nodes, withinMs: PATIENCE_MS },
  );
  return agreed.catch((error: unknown) => Promise.reject(new Error(`${last}; ${(error as Error).message}`)));
}

/** Resolves with undefined if the node does not respond. */
export async function contentsAt(url: string, keys: readonly string[]): Promise<Map<string, readonly string[]> | undefined> {
  const contents = new Map<string, readonly string[]>();
  for (let from = 0; from < keys.length; from += 16) {
    const some = keys.slice(from, from + 16);
    const shown = await Promise.all(some.map((key) => readWithRetries(url, key)));
    for (const [i, key] of some.entries()) {
      const values = shown[i]?.values;
      if (values === undefined) return undefined;
      contents.set(key, [...values].sort());
    }
  }
  return contents;
}

/** A kill breaks keep-alive connections, and a restarted node delays clients until its first round of pings. */
async function readWithRetries(url: string, key: string): Promise<Shown | undefined> {
  for (let tries = 0; tries < READ_TRIES; tries++) {
    const shown = await readKey(url, key);
    if (shown !== undefined) return shown;
    await sleep(100);
  }
  return undefined;
}
