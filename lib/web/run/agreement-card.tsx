/** With whom the node agreed over the last hour: a band for each peer, whose parts differ by pattern as well as by colour. */
import { nameOf, type Cluster, type Span } from "../status.ts";
import { clockTime, duration } from "../words.ts";

/** Of a cluster that has just begun one would see nothing on the scale of an hour. */
const SHORTEST_MS = 300_000;

/** What is shorter is not written into its part. */
const NAMED_PERCENT = 7;

const MEANINGS = { same: "same data", other: "other data", away: "away", unknown: "not compared yet" };

export function AgreementCard({ cluster: { nodes, nowMs } }: { readonly cluster: Cluster }) {
  const [asked] = nodes;
  const history = asked?.status?.history;
  if (history === undefined || history.peers.length === 0) return null;
  const placeOf = (peer: string): number => nodes.findIndex(({ address }) => address === peer);
  const peers = history.peers.toSorted((a, b) => placeOf(a.peer) - placeOf(b.peer));
  const fromMs = Math.min(history.fromMs, nowMs - SHORTEST_MS);
  const percent = (ms: number): number => ((ms - fromMs) / (nowMs - fromMs)) * 100;
  return (
    <section class="card wide-card" aria-label="Who agreed with whom">
      <h2>Who agreed with {nameOf(asked!)}</h2>
      <div class="lanes">
        {peers.map(({ peer, name, spans }) => (
          <div key={peer}>
            <strong>{nameOf({ name, address: peer })}</strong>
            <div class="lane" role="img" aria-label={saidOf(spans, nowMs)}>
              {spans.map(({ fromMs: begin, is }, at) => {
                const end = spans[at + 1]?.fromMs ?? nowMs;
                const width = percent(end) - percent(begin);
                return (
                  <span key={begin} class={is} style={{ left: `${percent(begin)}%`, width: `${width}%` }}>
                    {is === "away" && width > NAMED_PERCENT && duration(end - begin)}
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
            <i class={is} /> {MEANINGS[is]}
          </span>
        ))}
      </p>
    </section>
  );
}

/** The last changes in words. */
function saidOf(spans: readonly Span[], nowMs: number): string {
  const last = spans.slice(-4).filter(({ is }) => is !== "unknown");
  return last.map(({ fromMs, is }) => `${MEANINGS[is]} from ${clockTime(fromMs, nowMs)}`).join(", ");
}
