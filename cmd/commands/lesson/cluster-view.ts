/**
 * What the check of an exercise sees: the nodes as they are now, through the one that is asked, and where the values come from (GET /v1/why). Nodes tell nothing of how
 * somebody got there, but each write has its writer and its time, and each node the moment of its start. That is enough to tell a goal from luck.
 */
import type { Client } from "../../../lib/client/sdk/client.ts";
import { nameOf, type Cluster, type ClusterNode } from "../../../lib/web/status.ts";
import { listed } from "../../../lib/web/words.ts";
import type { Why } from "../why.ts";

export interface ClusterView {
  /** The one first that was asked. */
  readonly nodes: readonly ClusterNode[];
  readonly why: (key: string) => Promise<Why>;
  /** What the key shows, and for how many seconds more. */
  readonly read: (key: string) => Promise<{ readonly value: unknown; readonly ttl: number | undefined } | undefined>;
  readonly count: (prefix: string) => Promise<number>;
  /** When it was started, by the time of the writes; undefined for a node that is away. */
  readonly startedMs: (node: ClusterNode) => number | undefined;
}

export async function viewOf(client: Client): Promise<ClusterView> {
  const ask = async (path: string): Promise<unknown> => JSON.parse((await client.request("GET", path)).text);
  const { nowMs, nodes } = (await ask("/v1/cluster")) as Cluster;
  return {
    nodes,
    why: (key) => ask(`/v1/why/${encodeURIComponent(key)}`) as Promise<Why>,
    async read(key) {
      const found = await client.read(key);
      return found && { value: found.contentType === undefined ? JSON.parse(found.text) : found.text, ttl: found.ttl };
    },
    count: async (prefix) => ((await ask(`/v1/count?prefix=${encodeURIComponent(prefix)}`)) as { readonly count: number }).count,
    startedMs: ({ status }) => status && nowMs - status.uptimeMs,
  };
}

/** What is missing, in a sentence; undefined when nothing is. */
export type Missing = string | undefined;

/** Of the nodes' own words: who does not hold what the asked node holds of the key. */
export function differing({ key, holders }: Why): Missing {
  const away = holders.filter(({ holds }) => holds === "away" || holds === "unknown").map(({ name }) => name);
  if (away.length > 0) return `${listed(away)} cannot be reached: start what is stopped, and join what is cut`;
  const other = holders.filter(({ holds }) => holds !== "here" && holds !== "same").map(({ name }) => name);
  return other.length > 0 ? `${listed(other)} holds something else of ${key}: look again in a moment` : undefined;
}

/** All that are known are up and hold the same, and there are so many. */
export function together({ nodes }: ClusterView, atLeast: number): Missing {
  const up = nodes.filter(({ state, status }) => state === "up" && status !== undefined);
  const [asked] = nodes;
  if (up.length < atLeast) return `${nameOf(asked!)} sees ${up.length} nodes that are up, itself included, and not ${atLeast}`;
  const other = up.filter(({ status }) => status!.hash !== asked!.status?.hash).map(nameOf);
  return other.length > 0 ? `${listed(other)} holds other data than ${nameOf(asked!)}: look again in a moment` : undefined;
}

/** How many nodes were started after the key was written, or after the last of its values that is gone. */
export function startedSince(view: ClusterView, { writes, gone }: Why): ClusterNode[] {
  const writtenMs = Math.max(...[...writes, ...gone].map(({ time }) => (time === undefined ? -Infinity : Date.parse(time))));
  return view.nodes.filter((node) => (view.startedMs(node) ?? -Infinity) > writtenMs);
}
