/** The card for one node: its hash, keys, version vector and action buttons. */
import { ConfirmButton, HashBadge } from "../components.tsx";
import type { Fingerprint } from "../fingerprint.ts";
import { count, visible } from "../format.ts";
import type { Action } from "./guesses.ts";
import type { Point } from "./layout.ts";
import { dotsOf, type NodeSnapshot, type ShownKey } from "./story.ts";

export interface NodeCardProps {
  readonly node: NodeSnapshot;
  /** The same node one step ago. */
  readonly before: NodeSnapshot | undefined;
  readonly print: Fingerprint | undefined;
  /** The position in the ring layout. */
  readonly spot: Point | undefined;
  /** How many keys fit on the card. */
  readonly keysMax: number;
  /** The keys that differ between nodes. */
  readonly odd: ReadonlySet<string>;
  readonly onAction: (action: Action) => void;
}

export function NodeCard({ node, before, print, spot, keysMax, odd, onAction }: NodeCardProps) {
  const { name, letter, state, ours, keys = 0, seen } = node;
  const lines = linesOf(node.shown ?? [], before?.shown ?? [], { keysMax, odd });
  return (
    <section class={`card node ${state}`} aria-label={name} style={spot && { "--x": spot.x, "--y": spot.y }}>
      <h2>
        {name} <small title="Prefix of its write IDs">{letter}</small>
        <span class={state === "up" ? "ok" : "bad"}>{state}</span>
      </h2>
      <HashBadge print={print} isOld={state !== "up"} />
      <ul>
        {lines.slice(0, keys > keysMax ? keysMax - 1 : keysMax).map(({ key, values, is }) => (
          <li key={key} class={is} title={`${visible(key)} ${values.map(({ text }) => text ?? "…").join(" | ")}`}>
            <span>
              {is === "new" && <span aria-label="new">+</span>}
              {is === "gone" && <span aria-label="deleted">−</span>}
              {visible(key)}
            </span>
            {values.map(({ text, dot }, at) => (
              <span key={dot}>
                <span>
                  {at > 0 && "| "}
                  {text ?? "…"}
                </span>
                <small>{dot}</small>
              </span>
            ))}
          </li>
        ))}
        {lines.length === 0 && <li class="soft">empty</li>}
        {keys > keysMax && <li class="soft">… {count(keys)} keys</li>}
      </ul>
      <p class="soft small">
        has seen <span>{seen ? "the writes " : "no write yet"}</span>
        <b>{seen}</b>
      </p>
      <div class="deeds">
        {state === "up" && (
          <>
            <button type="button" disabled={!ours} aria-label={`Stop ${name}`} onClick={() => onAction({ node: name, does: "stop" })}>
              Stop
            </button>
            <button type="button" disabled={!ours} aria-label={`Pause ${name}`} onClick={() => onAction({ node: name, does: "pause" })}>
              Pause
            </button>
            <ConfirmButton question="Really?" onClick={() => onAction({ node: name, does: "wipe" })}>
              Wipe disk
            </ConfirmButton>
          </>
        )}
        {(state === "stopped" || state === "paused") && (
          <button type="button" class="do" aria-label={`Start ${name}`} onClick={() => onAction({ node: name, does: "start" })}>
            {state === "paused" ? "Resume" : "Start"}
          </button>
        )}
      </div>
    </section>
  );
}

interface Line extends ShownKey {
  readonly is: "" | "new" | "gone";
}

/** If not all keys fit, changed keys come first, then keys that differ between nodes. */
function linesOf(now: readonly ShownKey[], before: readonly ShownKey[], { keysMax, odd }: Pick<NodeCardProps, "keysMax" | "odd">): Line[] {
  const old = new Map(before.map((shown) => [shown.key, dotsOf(shown)]));
  const held = now.map((shown): Line => ({ ...shown, is: old.get(shown.key) === dotsOf(shown) ? "" : "new" }));
  const gone = before.filter(({ key }) => !now.some((shown) => shown.key === key)).map((shown): Line => ({ ...shown, is: "gone" }));
  const lines = [...held, ...gone].sort((a, b) => (a.key < b.key ? -1 : 1));
  if (lines.length <= keysMax) return lines;
  const rankOf = ({ key, is }: Line): number => (is !== "" ? 0 : odd.has(key) ? 1 : 2);
  return lines.sort((a, b) => rankOf(a) - rankOf(b));
}
