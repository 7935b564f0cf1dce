/** The table of nodes. On a narrow screen, each row becomes a block with labelled figures. */
import { HashBadge } from "../components.tsx";
import { fingerprintsOf } from "../fingerprint.ts";
import { nameOf, type Cluster, type ClusterNode } from "../../client/doctor/cluster-status.ts";
import { primariesIn } from "../../client/doctor/primary-findings.ts";
import type { Rate } from "./rates.tsx";
import { isUp, mayBeCutOff } from "../../client/doctor/verdict.ts";
import { fineDurationText } from "../../core/durations.ts";
import { count, plural } from "../../client/doctor/wording.ts";

const STATES = { up: "up", slow: "slow", down: "down", unknown: "no response yet" };

export function NodesCard({ cluster, rates }: { readonly cluster: Cluster; readonly rates: ReadonlyMap<string, readonly Rate[]> }) {
  const { nodes } = cluster;
  const prints = fingerprintsOf(nodes.map(({ status }) => status?.hash));
  // The nodes of a ring hold different keys, so their data is not compared here.
  const isRing = nodes[0]?.status?.partitions !== undefined;
  const zones = nodes[0]?.status?.partitions?.zones ?? [];
  const keysName = isRing ? "keys here" : "keys";
  return (
    <section class="card" aria-label="Nodes">
      <h2>Nodes</h2>
      <table>
        <thead>
          <tr>
            <th>node</th>
            <th>data</th>
            <th>state</th>
            <th class="figure">{keysName}</th>
            <th class="figure">behind</th>
            <th class="figure">round trip</th>
            <th class="figure">writes</th>
          </tr>
        </thead>
        <tbody>
          {inOrder(nodes).map((node) => {
            const { address, asked, status } = node;
            const at = address.replace(/^https?:\/\//, "");
            // The last figures of an unreachable node are stale, so hide them.
            const { lagMs, roundTripMs }: Partial<ClusterNode> = isUp(node) ? node : {};
            const zone = zones.find((one) => one.nodes.includes(nameOf(node)));
            const rate = rates.get(address)?.at(-1);
            return (
              <tr key={`${node.name} ${address}`}>
                <td>
                  <strong>{nameOf(node)}</strong> <span class="soft small">{at !== node.name && at}</span>{" "}
                  {zone !== undefined && <span class="tag zone">{zone.name}</span>}{" "}
                  {node.isSpoke === true && <span class="tag">spoke</span>}
                  {primariesIn(cluster).includes(node) && <span class="tag leader">primary</span>}
                  {status?.primary?.whyCutOff !== undefined && <span class="tag down">refuses requests</span>}
                </td>
                <td>
                  {status === undefined ? (
                    dataOf(node)
                  ) : isRing ? (
                    plural(status.partitions?.here?.length ?? 0, "partition")
                  ) : (
                    <HashBadge print={prints.get(status.hash)} />
                  )}
                </td>
                <td class={node.state === "up" ? "ok" : node.state === "down" ? "bad" : "warn"}>{stateOf(node, cluster)}</td>
                <Figure name={keysName}>{status === undefined ? "–" : count(isRing ? (status.keysHere ?? 0) : status.keys)}</Figure>
                <Figure name="behind">{asked || lagMs === undefined ? "–" : lagMs === 0 ? "0 s" : fineDurationText(lagMs)}</Figure>
                <Figure name="round trip">{roundTripMs === undefined ? "–" : `${roundTripMs.toFixed(1)} ms`}</Figure>
                <Figure name="writes">
                  {status === undefined ? "–" : rate === undefined ? "…" : `${Math.round(rate.writes).toLocaleString("en")} /s`}
                </Figure>
              </tr>
            );
          })}
        </tbody>
      </table>
      {nodes.some(({ isSpoke }) => isSpoke) && (
        <p class="soft small">This node cannot dial a spoke, so only the spoke's own page has its keys and writes.</p>
      )}
    </section>
  );
}

/** Spokes come last, and by name, because they call in any order. */
function inOrder(nodes: readonly ClusterNode[]): ClusterNode[] {
  const spokes = nodes.filter(({ isSpoke }) => isSpoke).sort((a, b) => nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }));
  return [...nodes.filter(({ isSpoke }) => isSpoke !== true), ...spokes];
}

/** For a node without a status, in the words of `concord members`. */
function dataOf(node: ClusterNode): string {
  const { lagMs, isSpoke } = node;
  if (isSpoke !== true || lagMs === undefined) return "–";
  if (!isUp(node)) return `last in sync ${fineDurationText(lagMs)} ago`;
  return lagMs === 0 ? "in sync" : "differs";
}

function Figure({ name, children }: { readonly name: string; readonly children: string }) {
  return (
    <td class="figure" data-name={name}>
      {children}
    </td>
  );
}

/** Uptime is reported by the node itself, downtime by the queried node. */
function stateOf({ state, sinceMs, status, via, upFor }: ClusterNode, cluster: Cluster): string {
  if (via !== undefined) return `up via ${via}`;
  const word = state === "down" && (upFor !== undefined || mayBeCutOff(cluster)) ? "unreachable" : STATES[state];
  const forMs = state === "up" ? status?.uptimeMs : sinceMs === undefined ? undefined : cluster.nowMs - sinceMs;
  return forMs === undefined || state === "unknown" ? word : `${word} ${fineDurationText(forMs)}`;
}
