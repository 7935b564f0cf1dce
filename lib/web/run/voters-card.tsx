/** The voters, as the primary sees them, or else the queried node. */
import type { Cluster } from "../../client/doctor/cluster-status.ts";
import { primaryReportOf } from "../../client/doctor/primary-findings.ts";
import { pendingText, troubleOf, votersSummary } from "../../client/doctor/voter-findings.ts";

const STATES = { counts: ["ok", "counts"], joining: ["warn", "catching up"], down: ["bad", "out of reach"] };

export function VotersCard({ cluster }: { readonly cluster: Cluster }) {
  const report = primaryReportOf(cluster);
  if (report?.voters === undefined) return null;
  const { voters } = report;
  const { isInEffect, members, spare, pending } = voters;
  return (
    <section class="card wide-card" aria-label="Voters">
      <h2>Voters</h2>
      {isInEffect && <p class={spare > 0 ? "ok" : spare === 0 ? "warn" : "bad"}>{votersSummary(voters, report)}</p>}
      {pending !== undefined && <p class="warn">{pendingText(pending)}</p>}
      {isInEffect && (
        <table>
          <thead>
            <tr>
              <th>voter</th>
              <th>state</th>
            </tr>
          </thead>
          <tbody>
            {members.map((voter) => (
              <tr key={voter.name}>
                <td>
                  <strong>{voter.name}</strong>
                </td>
                <td class={troubleOf(voter) === "" ? STATES[voter.state][0] : "warn"}>{STATES[voter.state][1] + troubleOf(voter)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
