/** The card for one node: its state, its keys, the writes that it has seen, and its action buttons. */
import { ConfirmButton, HashBadge } from "../components.tsx";
import type { Fingerprint } from "../fingerprint.ts";
import { count, visible } from "../format.ts";
import { dotsOf, isCutOff, linksOf, type ClusterSnapshot, type NodeSnapshot, type ShownKey } from "./cluster.ts";
import type { Action } from "./guesses.ts";

export interface NodeCardProps {
  readonly node: NodeSnapshot;
  /** The same node one step ago. */
  readonly before: NodeSnapshot | undefined;
  readonly cluster: ClusterSnapshot;
  readonly print: Fingerprint | undefined;
  /** The classes that the card shares with the node's picture. */
  readonly look: string;
  /** The card's position and size, if it stands beside the links. */
  readonly box: Readonly<Record<string, string>> | undefined;
  /** How many keys fit on the card. */
  readonly keysMax: number;
  /** The keys that differ between nodes. */
  readonly odd: ReadonlySet<string>;
  readonly onAction: (action: Action) => void;
}

export function NodeCard({ node, before, cluster, print, look, box, keysMax, odd, onAction }: NodeCardProps) {
  const { name, letter, state, keys = 0, seen } = node;
  const all = linesOf(node.shown ?? [], before?.shown ?? [], { keysMax, odd });
  const hasCount = keys > keysMax && keysMax > 1;
  const lines = all.slice(0, hasCount ? keysMax - 1 : keysMax);
  const hidden = keys - lines.filter(({ is }) => is !== "gone").length;
  return (
    <section class={`card node ${look}`} aria-label={name} style={box}>
      <div class="title">
        <h2>{name}</h2>
        <small title={`The IDs of its writes are ${letter}1, ${letter}2 and so on`}>{letter}</small>
        {print !== undefined && <HashBadge print={print} isOld={state !== "up"} />}
        {state !== "up" && <span class="tag down">{state}</span>}
        {isCutOff(cluster, name) && <span class="tag down">cut off</span>}
        <p class="seen" title={`The IDs of the writes that it has seen: ${seen || "none"}`}>
          seen <b>{seen || "nothing"}</b>
        </p>
      </div>
      <ul>
        {lines.map((line) => (
          <KeyLine key={line.key} line={line} />
        ))}
        {all.length === 0 && <li class="soft">empty</li>}
        {hasCount && <li class="soft">… {count(hidden)} more keys</li>}
      </ul>
      <Actions node={node} cluster={cluster} onAction={onAction} />
    </section>
  );
}

function KeyLine({ line: { key, values, is } }: { readonly line: Line }) {
  const isConflict = values.length > 1 && is !== "gone";
  return (
    <li class={isConflict ? "conflict" : is} title={`${visible(key)} = ${values.map(({ text }) => text ?? "…").join(" | ")}`}>
      {is === "gone" && <span class="unseen">deleted:</span>}
      <span class="key">{visible(key)}</span>
      {values.map(({ text, dot }, at) => (
        <>
          {at === 0 ? "=" : "|"}
          <span>{text ?? "…"}</span>
          <small>{dot}</small>
        </>
      ))}
      {isConflict && <b>{values.length === 2 ? "conflict" : "!"}</b>}
    </li>
  );
}

function Actions({ node: { name, state, ours }, cluster, onAction }: Pick<NodeCardProps, "node" | "cluster" | "onAction">) {
  const links = linksOf(cluster, name);
  const isAlone = isCutOff(cluster, name);
  const wires = links.filter((link) => isAlone || link.state !== "cut").map((link) => link.name);
  const linksLabel = isAlone ? "Rejoin" : "Isolate";
  return (
    <div class="actions">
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
      {links.length > 1 && (
        <button type="button" aria-label={`${linksLabel} ${name}`} onClick={() => onAction({ wires, does: isAlone ? "join" : "cut" })}>
          {linksLabel}
        </button>
      )}
    </div>
  );
}

interface Line extends ShownKey {
  readonly is: "" | "new" | "gone";
}

/** If not all keys fit, changed keys come first, then conflicts and keys that differ between nodes. */
function linesOf(now: readonly ShownKey[], before: readonly ShownKey[], { keysMax, odd }: Pick<NodeCardProps, "keysMax" | "odd">): Line[] {
  const old = new Map(before.map((shown) => [shown.key, dotsOf(shown)]));
  const held = now.map((shown): Line => ({ ...shown, is: old.get(shown.key) === dotsOf(shown) ? "" : "new" }));
  const gone = before.filter(({ key }) => !now.some((shown) => shown.key === key)).map((shown): Line => ({ ...shown, is: "gone" }));
  const lines = [...held, ...gone].sort((a, b) => (a.key < b.key ? -1 : 1));
  if (lines.length <= keysMax) return lines;
  const rankOf = ({ key, values, is }: Line): number => (is === "" ? 3 : 0) + (values.length > 1 ? 0 : odd.has(key) ? 1 : 2);
  return lines.sort((a, b) => rankOf(a) - rankOf(b));
}
