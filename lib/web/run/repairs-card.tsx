/** Lists the repairs of the last hour on all nodes, with their causes. Running repairs come first. */
import { nameOf, type Cluster } from "../../client/doctor/cluster-status.ts";
import type { PastRepair } from "../../core/interface/node-report.ts";
import { fineDurationText } from "../../core/durations.ts";
import { clockTime, count, size } from "../../client/doctor/wording.ts";

const SHOWN_MAX = 20;

interface Row {
  readonly id: string;
  readonly when: string;
  readonly to: string;
  readonly from: string;
  readonly received: number;
  readonly removed: number | undefined;
  readonly bytes: number;
  readonly took: string;
  readonly why: string;
}

export function RepairsCard({ cluster }: { readonly cluster: Cluster }) {
  const rows = rowsOf(cluster);
  return (
    <section class="card wide-card" aria-label="Repairs">
      <h2>Repairs in the last hour</h2>
      {rows.length === 0 ? (
        <p class="soft">None. All writes were replicated directly.</p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>when</th>
              <th>to</th>
              <th>from</th>
              <th class="figure">received</th>
              <th class="figure">removed</th>
              <th class="figure">size</th>
              <th class="figure">took</th>
              <th>why</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ id, when, to, from, received, removed, bytes, took, why }) => (
              <tr key={id}>
                <td>
                  <strong>{when}</strong>
                </td>
                <td data-name="to">{to}</td>
                <td data-name="from">{from}</td>
                <td class="figure" data-name="received">
                  {count(received)}
                </td>
                <td class="figure" data-name="removed">
                  {removed === undefined ? "" : count(removed)}
                </td>
                <td class="figure" data-name="size">
                  {size(bytes)}
                </td>
                <td class="figure" data-name="took">
                  {took}
                </td>
                <td>{why}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}

function rowsOf({ nodes, nowMs }: Cluster): Row[] {
  const nameAt = (peer: string): string => nameOf(nodes.find(({ address }) => address === peer) ?? { name: "", address: peer });
  const running = nodes.flatMap(({ name: to, status }): Row[] => {
    const repairing = status?.repairing;
    if (repairing === undefined) return [];
    const { peer, sinceMs, entriesIn: received, bytesIn: bytes } = repairing;
    return [
      {
        id: to,
        when: "now",
        to,
        from: nameAt(peer),
        received,
        removed: undefined,
        bytes,
        took: `${fineDurationText(nowMs - sinceMs)} …`,
        why: "in progress",
      },
    ];
  });
  const ended = nodes
    .flatMap(({ name: to, status }) => (status?.history?.repairs ?? []).map((repair) => ({ to, repair })))
    .sort((a, b) => b.repair.endedMs - a.repair.endedMs)
    .slice(0, SHOWN_MAX)
    .map(({ to, repair }): Row => {
      const { peer, name, endedMs, entriesIn: received, dropped: removed, bytesIn: bytes, tookMs } = repair;
      const when = clockTime(endedMs, nowMs);
      const from = nameOf({ name, address: peer });
      return { id: `${to} ${endedMs}`, when, to, from, received, removed, bytes, took: fineDurationText(tookMs), why: reasonOf(repair) };
    });
  return [...running, ...ended];
}

function reasonOf({ cause, awayMs = 0 }: PastRepair): string {
  if (cause === "away") return `the nodes were out of contact for ${fineDurationText(awayMs)}`;
  return cause === "start" ? "the node had just started" : "a push was lost or delayed";
}
