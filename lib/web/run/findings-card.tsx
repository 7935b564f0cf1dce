/** Lists the cluster's problems, with buttons to investigate them. */
import { useState } from "preact/hooks";
import { jsonOf, type ApiRequest, type ApiClient, type ApiFailure } from "../request.ts";
import { hrefOf } from "../hooks.tsx";
import { Curl, ErrorMessage } from "../components.tsx";
import type { Cluster } from "../../client/doctor/cluster-status.ts";
import { findingsIn } from "../../client/doctor/findings.ts";
import { plural, keyText } from "../../client/doctor/wording.ts";

export function FindingsCard({ client, cluster }: { readonly client: ApiClient; readonly cluster: Cluster }) {
  const findings = findingsIn(cluster);
  return (
    <section class="card wide-card" aria-label="Needs attention">
      <h2>Needs attention</h2>
      {findings.length === 0 && <p class="ok">✓ No problems found.</p>}
      <ul class="findings">
        {findings.map(({ what, isBad, text, button }) => (
          <li key={what.replace(/\d.*/, "")}>
            <div>
              <p class={isBad ? "bad" : "warn"}>
                <span aria-hidden="true">{isBad ? "✕" : "!"}</span> <strong>{what}</strong>
              </p>
              <p class="soft">{text}</p>
            </div>
            {button?.does === "several" && (
              <a class="button" href={hrefOf({ view: "several", item: undefined })}>
                Resolve
              </a>
            )}
            {button?.does === "compare" && <Comparison client={client} peer={button.peer} />}
          </li>
        ))}
      </ul>
    </section>
  );
}

interface Names {
  readonly receives: readonly string[];
  readonly removes: readonly string[];
}

/** The response to POST /repair?dryRun=true. */
interface Compared {
  readonly atLeast: number;
  readonly keys?: { readonly here: Names; readonly peer: Names };
}

function Comparison({ client, peer }: { readonly client: ApiClient; readonly peer: string }) {
  const [found, setFound] = useState<Compared | ApiFailure>();
  const [isBusy, setBusy] = useState(false);
  const request: ApiRequest = { method: "POST", path: `repair?peer=${encodeURIComponent(peer)}&dryRun=true` };
  const compare = (): void => {
    setBusy(true);
    void client.send(request).then((reply) => {
      setFound(reply.ok ? (jsonOf(reply) as Compared) : reply);
      setBusy(false);
    });
  };
  return (
    <>
      <button type="button" disabled={isBusy} onClick={compare}>
        {isBusy ? "Comparing …" : "Show differences"}
      </button>
      {found !== undefined && (
        <div class="compared" role="status">
          {"ok" in found ? <ErrorMessage of={found} /> : <Found of={found} />}
          <Curl client={client} request={request} />
        </div>
      )}
    </>
  );
}

const SHOWN_MAX = 12;

function Found({ of: { atLeast, keys } }: { readonly of: Compared }) {
  if (atLeast === 0) return <p>No differences remain.</p>;
  if (keys === undefined) return <p>{plural(atLeast, "value")} or more: too many to list.</p>;
  const rows = [
    ["this node would receive", keys.here.receives],
    ["this node would remove", keys.here.removes],
    ["the peer would receive", keys.peer.receives],
    ["the peer would remove", keys.peer.removes],
  ] as const;
  return (
    <dl>
      {rows.map(([what, names]) =>
        names.length === 0 ? null : (
          <div key={what}>
            <dt class="soft">{what}</dt>
            <dd class="mono">
              {names
                .slice(0, SHOWN_MAX)
                .map((name) => keyText(name))
                .join(", ")}
              {names.length > SHOWN_MAX && ` and ${names.length - SHOWN_MAX} more`}
            </dd>
          </div>
        ),
      )}
    </dl>
  );
}
