/**
 * The cluster state that exercise checks can inspect, fetched through one node. Nodes keep no history of what the student did, but each
 * write has a writer and a time, and each node has a start time. That is enough to verify that a goal was not reached by accident.
 */
import type { Client } from "../../../lib/client/sdk/client.ts";
import { nameOf, type Cluster, type ClusterNode } from "../../../lib/client/doctor/cluster-status.ts";
import type { Why } from "../why.ts";
import { listed } from "../../../lib/client/doctor/wording.ts";

export interface ClusterView {
  /** The queried node comes first. */
  readonly nodes: readonly ClusterNode[];
  /** The cluster's time just before the checks began. */
  readonly nowMs: number;
  readonly why: (key: string) => Promise<Why>;
  /** The same question, put to the node with this address. Each node knows only the replacements that it performed itself. */
  readonly whyAt: (address: string, key: string) => Promise<Why>;
  /** The key's value and its remaining TTL in seconds. */
  readonly read: (key: string) => Promise<{ readonly value: unknown; readonly ttl: number | undefined } | undefined>;
  readonly count: (prefix: string) => Promise<number>;
  /** The node's start time, comparable with write timestamps. Undefined if the node is unreachable. */
  readonly startedMs: (node: ClusterNode) => number | undefined;
}

/** Runs `use` with a client for another node. */
type WithNode = <T>(address: string, use: (client: Client) => Promise<T>) => Promise<T>;

export async function viewOf(client: Client, withNode: WithNode): Promise<ClusterView> {
  const getJson = async (path: string, from = client): Promise<unknown> => JSON.parse((await from.request("GET", path)).text);
  const why = (key: string, from = client) => getJson(`/v1/why/${encodeURIComponent(key)}`, from) as Promise<Why>;
  const { nowMs, nodes } = (await getJson("/v1/cluster?history=true")) as Cluster;
  return {
    nodes,
    nowMs,
    why,
    whyAt: (address, key) => withNode(address, (other) => why(key, other)),
    async read(key) {
      const found = await client.read(key);
      return found && { value: JSON.parse(found.text) as unknown, ttl: found.ttl };
    },
    count: async (prefix) => ((await getJson(`/v1/count?prefix=${encodeURIComponent(prefix)}`)) as { readonly count: number }).count,
    startedMs: ({ status }) => status && nowMs - status.uptimeMs,
  };
}

/** Describes what is still missing for a goal. Undefined if the goal is reached. */
export type Missing = string | undefined;

/** Reports the nodes that disagree with the queried node about the key. Check this first: until they agree, one node knows only a part. */
export function differing({ key, holders }: Why): Missing {
  const unreachable = holders.filter(({ holds }) => holds === "away" || holds === "unknown").map(({ name }) => name);
  if (unreachable.length > 0) return `${listed(unreachable)} cannot be reached: join the cut links and start the stopped nodes first`;
  const other = holders.filter(({ holds }) => holds !== "here" && holds !== "same").map(({ name }) => name);
  return other.length > 0 ? `${listed(other)} has a different value for ${key}: check again in a moment` : undefined;
}

/** Checks that at least `atLeast` nodes are up and that they have the same data. */
export function together({ nodes }: ClusterView, atLeast: number): Missing {
  const up = nodes.filter(({ state, status }) => state === "up" && status !== undefined);
  const [queried] = nodes;
  if (up.length < atLeast) return `${nameOf(queried!)} sees ${up.length} nodes up, including itself, but ${atLeast} are needed`;
  const other = up.filter(({ status }) => status!.hash !== queried!.status?.hash).map(nameOf);
  return other.length > 0 ? `${listed(other)} has different data from ${nameOf(queried!)}: check again in a moment` : undefined;
}

/** The nodes that started after the key's latest write, including writes that have since been removed. */
function startedSince(view: ClusterView, why: Why): ClusterNode[] {
  return view.nodes.filter((node) => (view.startedMs(node) ?? -Infinity) > writtenMs(why));
}

/** The nodes that were down during the key's latest write, and have started since. */
export function stoppedDuringWrite(view: ClusterView, why: Why): ClusterNode[] {
  const down = downDuringWrite(view, why);
  return startedSince(view, why).filter((node) => down.includes(node));
}

/**
 * A deletion has no time. But a start empties a node's list of removals, so a node that lists the key still had it when it started. A
 * repair that compares digests lists nothing, and only counts what it has dropped.
 */
export async function hasStartedWithDeleted(view: ClusterView, why: Why): Promise<boolean> {
  const started = startedSince(view, why);
  if (started.some(({ status }) => status?.history?.repairs.some(({ dropped }) => dropped > 0))) return true;
  const answers = await Promise.all(started.map(({ address }) => view.whyAt(address, why.key)));
  return answers.some(({ gone }) => gone.length > 0);
}

function writtenMs({ writes, gone }: Why): number {
  return Math.max(...[...writes, ...gone].map(({ time }) => (time === undefined ? -Infinity : Date.parse(time))));
}

/** The nodes that a peer saw as down during the key's latest write. A peer that has restarted since then no longer knows. */
export function downDuringWrite({ nodes }: ClusterView, why: Why): ClusterNode[] {
  const timeMs = writtenMs(why);
  const peers = nodes.flatMap(({ status }) => status?.history?.peers ?? []);
  const down = peers.filter(({ spans }) => spans.findLast(({ fromMs }) => fromMs <= timeMs)?.is === "away");
  return nodes.filter((node) => down.some(({ name }) => name === node.name));
}
