/** The etcd group that holds the agreed keys, as the queried node sees it. */
import type { Cluster } from "../../client/doctor/cluster-status.ts";
import { groupSummary, memberState } from "../../client/doctor/verdict.ts";

export function GroupCard({ cluster }: { readonly cluster: Cluster }) {
  const group = cluster.nodes[0]?.status?.agreement;
  if (group === undefined) return null;
  return (
    <section class="card wide-card" aria-label="Agreed keys">
      <h2>Agreed keys</h2>
      <p class={group.hasMajority ? "ok" : "bad"}>{groupSummary(group)}</p>
      {group.members.length > 0 && (
        <table>
          <thead>
            <tr>
              <th>etcd member</th>
              <th>role</th>
              <th>state</th>
            </tr>
          </thead>
          <tbody>
            {group.members.map((member) => (
              <tr key={member.url}>
                <td>
                  <strong>{member.name}</strong> <span class="soft small">{member.url.replace(/^https?:\/\//, "")}</span>
                </td>
                <td>{member.role}</td>
                <td class={member.isUp === false ? "bad" : "ok"}>{memberState(member)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
