/** A timeline for each peer that shows when it was in sync during the last hour. States differ in pattern as well as colour. */
import { nameOf, type Cluster } from "../../client/doctor/cluster-status.ts";
import type { SyncSpan } from "../../core/interface/node-report.ts";
import { fineDurationText } from "../../core/durations.ts";
import { clockTime } from "../../client/doctor/wording.ts";

/** The minimum time range. A one-hour scale would show nothing for a new cluster. */
const SHORTEST_MS = 300_000;

/** Narrower spans get no label. */
const LABEL_PERCENT_MIN = 7;

const LABELS = { same: "same data", other: "different data", away: "unreachable", unknown: "not compared yet" };

export function AgreementCard({ cluster: { nodes, nowMs } }: { readonly cluster: Cluster }) {
  const [queried] = nodes;
  const history = queried?.status?.history;
  if (history === undefined || history.peers.length === 0) return null;
  const placeOf = (peer: string): number => nodes.findIndex(({ address }) => address === peer);
  const peers = history.peers.toSorted((a, b) => placeOf(a.peer) - placeOf(b.peer));
  const fromMs = Math.min(history.fromMs, nowMs - SHORTEST_MS);
  const percent = (ms: number): number => ((ms - fromMs) / (nowMs - fromMs)) * 100;
  return (
    <section class="card wide-card" aria-label="Sync history">
      <h2>Sync history of {nameOf(queried!)}</h2>
      <div class="lanes">
        {peers.map(({ peer, name, spans }) => (
          <div key={peer}>
            <strong>{nameOf({ name, address: peer })}</strong>
            <div class="lane" role="img" aria-label={altTextOf(spans, nowMs)}>
              {spans.map(({ fromMs: begin, is }, at) => {
                const end = spans[at + 1]?.fromMs ?? nowMs;
                const width = percent(end) - percent(begin);
                return (
                  <span key={begin} class={is} style={{ left: `${percent(begin)}%`, width: `${width}%` }}>
                    {is === "away" && width > LABEL_PERCENT_MIN && fineDurationText(end - begin)}
                  </span>
                );
              })}
            </div>
          </div>
        ))}
        <div class="soft small" aria-hidden="true">
          <span />
          <p>
            {[0, 1 / 3, 2 / 3].map((share) => (
              <span key={share}>{clockTime(fromMs + share * (nowMs - fromMs), nowMs).slice(0, -3)}</span>
            ))}
            <span>now</span>
          </p>
        </div>
      </div>
      <p class="soft small legend" aria-hidden="true">
        {(["same", "other", "away"] as const).map((is) => (
          <span key={is}>
            <i class={is} /> {LABELS[is]}
          </span>
        ))}
      </p>
    </section>
  );
}

/** The latest changes as text, for screen readers. */
function altTextOf(spans: readonly SyncSpan[], nowMs: number): string {
  const last = spans.slice(-4).filter(({ is }) => is !== "unknown");
  return last.map(({ fromMs, is }) => `${LABELS[is]} from ${clockTime(fromMs, nowMs)}`).join(", ");
}
