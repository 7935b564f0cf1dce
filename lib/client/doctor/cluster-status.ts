/** The body of GET /v1/cluster, with what doctor and the page add to it. */
import type { ClusterReport, ReportedNode } from "../../core/interface/cluster-report.ts";
import type { NodeReport } from "../../core/interface/node-report.ts";
import type { AttentionCode, DownCause } from "../../core/interface/problems.ts";
import type { PeerFacts } from "../../core/interface/status.ts";

export interface ClusterNode extends ReportedNode {
  /** Set by doctor: the node is down for the queried node, but answers the operator. */
  readonly isCutOff?: boolean;
  /** Set by the page: the node is down for the queried node, but up for the node with this name. */
  readonly upFor?: string | undefined;
  /** Set by doctor: the node tells the operator that it is the primary. */
  readonly isPrimary?: boolean;
}

export interface Cluster extends ClusterReport {
  readonly nodes: readonly ClusterNode[];
}

/** Undefined unless the node is down for a known reason. */
export function causeOf({ state, cause }: Partial<PeerFacts> & { readonly state: string }): DownCause | undefined {
  return state === "down" ? cause : undefined;
}

export function attentionIn(status: NodeReport | undefined): { readonly code: AttentionCode; readonly text: string }[] {
  return (status?.attention ?? []).map((text, at) => ({ code: status!.attentionCodes?.[at] ?? "other", text }));
}

/** Tells a cut link from a node that is down, by the reports of the other nodes. */
export function withCutLinks(cluster: Cluster): Cluster {
  const upFor = ({ name }: ClusterNode): string | undefined =>
    cluster.nodes.slice(1).find(({ status }) => status?.peers?.some((peer) => peer.name === name && peer.status === "alive"))?.name;
  return { ...cluster, nodes: cluster.nodes.map((node) => (node.state === "down" ? { ...node, upFor: upFor(node) } : node)) };
}

/** Falls back to the address, because a node that has never responded has no known name. */
export function nameOf({ name, address }: Pick<ClusterNode, "name" | "address">): string {
  return name === "" ? address : name;
}
