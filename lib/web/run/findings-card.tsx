/** What is worth a look, each with a way to look closer. */
import { useState } from "preact/hooks";
import { jsonOf, type Ask, type Asker, type Refused } from "../request.ts";
import { hrefOf } from "../hooks.tsx";
import { Curl, Problem } from "../parts.tsx";
import type { Cluster } from "../status.ts";
import { plural, visible } from "../words.ts";
import { findingsIn } from "./findings.ts";

export function FindingsCard({ asker, cluster }: { readonly asker: Asker; readonly cluster: Cluster }) {
  const findings = findingsIn(cluster);
  return (
    <section class="card" aria-label="Worth a look">
      <h2>Worth a look</h2>
      {findings.length === 0 && <p class="ok">✓ Nothing. All is as it should be.</p>}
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
                Decide
              </a>
            )}
            {button?.does === "compare" && <Comparison asker={asker} peer={button.peer} />}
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

/** What POST /repair answers with dryRun. */
interface Compared {
  readonly atLeast: number;
  readonly keys?: { readonly here: Names; readonly peer: Names };
}

function Comparison({ asker, peer }: { readonly asker: Asker; readonly peer: string }) {
  const [found, setFound] = useState<Compared | Refused>();
  const [isBusy, setBusy] = useState(false);
  const ask: Ask = { method: "POST", path: `repair?peer=${encodeURIComponent(peer)}&dryRun=true` };
  const compare = (): void => {
    setBusy(true);
    void asker.ask(ask).then((reply) => {
      setFound(reply.ok ? (jsonOf(reply) as Compared) : reply);
      setBusy(false);
    });
  };
  return (
    <>
      <button type="button" disabled={isBusy} onClick={compare}>
        {isBusy ? "Comparing …" : "What differs"}
      </button>
      {found !== undefined && (
        <div class="compared" role="status">
          {"ok" in found ? <Problem of={found} /> : <Found of={found} />}
          <Curl asker={asker} ask={ask} />
        </div>
      )}
    </>
  );
}

const SHOWN_MAX = 12;

function Found({ of: { atLeast, keys } }: { readonly of: Compared }) {
  if (atLeast === 0) return <p>Nothing any more.</p>;
  if (keys === undefined) return <p>{plural(atLeast, "value")} or more: too many to name them.</p>;
  const rows = [
    ["comes to this node", keys.here.receives],
    ["goes from this node", keys.here.removes],
    ["comes to the other", keys.peer.receives],
    ["goes from the other", keys.peer.removes],
  ] as const;
  return (
    <dl>
      {rows.map(([what, names]) =>
        names.length === 0 ? null : (
          <div key={what}>
            <dt class="soft">{what}</dt>
            <dd class="mono">
              {names.slice(0, SHOWN_MAX).map(visible).join(", ")}
              {names.length > SHOWN_MAX && ` and ${names.length - SHOWN_MAX} more`}
            </dd>
          </div>
        ),
      )}
    </dl>
  );
}
