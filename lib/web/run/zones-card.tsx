/** The zones of a ring, and the partitions that the loss of each would take out, as the queried node sees them. */
import type { Cluster } from "../../client/doctor/cluster-status.ts";
import { count, listed, plural, rangesText } from "../../client/doctor/wording.ts";

export function ZonesCard({ cluster }: { readonly cluster: Cluster }) {
  const { zones, nodesWithoutZone = [], total = 0 } = cluster.nodes[0]?.status?.partitions ?? {};
  if (zones === undefined) return null;
  return (
    <section class="card wide-card" aria-label="Zones">
      <h2>Zones</h2>
      <table>
        <thead>
          <tr>
            <th>zone</th>
            <th>nodes</th>
            <th>partitions per node</th>
            <th>its loss takes out</th>
          </tr>
        </thead>
        <tbody>
          {zones.map(({ name, nodes, partitionsPerNode, atRisk }) => (
            <tr key={name}>
              <td>
                <strong>{name}</strong>
              </td>
              <td data-name="nodes">{nodes.join(", ")}</td>
              <td data-name="partitions per node">{partitionsPerNode}</td>
              <td data-name="its loss takes out" class={atRisk.length === 0 ? "ok" : "bad"}>
                {atRisk.length === 0 ? "no partition" : `${count(atRisk.length)} of ${plural(total, "partition")}: ${rangesText(atRisk)}`}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {nodesWithoutZone.length > 0 && <p class="soft">Without a zone: {listed(nodesWithoutZone)}.</p>}
    </section>
  );
}
