/** The card for one node: its state, its keys, the writes that it has seen, and its action buttons. */
import { ConfirmButton, HashBadge } from "../components.tsx";
import type { Fingerprint } from "../fingerprint.ts";
import { count, visible } from "../format.ts";
import { dotsOf, isCutOff, isReady, linksOf, type ClusterSnapshot, type NodeSnapshot, type ShownKey } from "./cluster.ts";
import { leaderOf } from "./agreed.ts";
import type { Action } from "./guesses.ts";
import { PartitionStrip } from "./partitions.tsx";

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
  readonly oddPartitions: ReadonlySet<number>;
  readonly onAction: (action: Action) => void;
}

export function NodeCard({ node, before, cluster, print, look, box, keysMax, odd, oddPartitions, onAction }: NodeCardProps) {
  const { name, letter, state, seen, agreement, copies } = node;
  const keys = (node.keys ?? 0) + (node.shownAgreed?.length ?? 0);
  const all = linesOf(keysOf(node), comparableKeys(before, node), { keysMax, odd });
  const hasCount = keys > keysMax && keysMax > 1;
  const lines = all.slice(0, hasCount ? keysMax - 1 : keysMax);
  const hidden = keys - lines.filter(({ is }) => is !== "gone").length;
  return (
    <section class={`card node ${look}`} aria-label={name} style={box}>
      <div class="title">
        <h2>{name}</h2>
        {copies === undefined && <small title={`The IDs of its writes are ${letter}1, ${letter}2 and so on`}>{letter}</small>}
        {copies === undefined && print !== undefined && <HashBadge print={print} isOld={state !== "up"} />}
        {state === "up" && node.role === "primary" && <span class="tag leader">primary</span>}
        {leaderOf(cluster) === name && <span class="tag leader">leader</span>}
        {state === "up" && agreement?.hasMajority === false && <span class="tag down">no majority</span>}
        {state !== "up" && <span class="tag down">{state}</span>}
        {isCutOff(cluster, name) && <span class="tag down">cut off</span>}
        {copies === undefined ? (
          <p class="seen" title={`The IDs of the writes that it has seen: ${seen || "none"}`}>
            seen <b>{seen || "nothing"}</b>
          </p>
        ) : (
          <p class="seen">
            <b>{copies.filter((copy) => copy.state === "ready").length}</b> of {node.partitions} partitions
          </p>
        )}
      </div>
      {copies !== undefined && <PartitionStrip node={node} odd={oddPartitions} />}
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

function KeyLine({ line: { key, values, is, partition, isAgreed } }: { readonly line: Line }) {
  const isConflict = values.length > 1 && is !== "gone";
  return (
    <li class={isConflict ? "conflict" : is} title={`${visible(key)} = ${values.map(({ text }) => text ?? "…").join(" | ")}`}>
      {is === "gone" && <span class="unseen">deleted:</span>}
      <span class="key">{visible(key)}</span>
      {values.map(({ text, dot }, at) => (
        <>
          {at === 0 ? "=" : "|"}
          <span>{text ?? "…"}</span>
          {partition === undefined && !isAgreed && <small>{dot}</small>}
        </>
      ))}
      {partition !== undefined && <small title={`In partition ${partition}`}>p{partition}</small>}
      {isAgreed && <i class="agreed">agreed</i>}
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

interface CardKey extends ShownKey {
  readonly isAgreed?: true;
}

function keysOf(node: NodeSnapshot | undefined): CardKey[] {
  return [...(node?.shown ?? []), ...(node?.shownAgreed ?? []).map((one) => ({ ...one, isAgreed: true as const }))];
}

/** The keys of one step ago. A key that has moved away is not deleted, and one that enters or leaves the preview has not changed. */
function comparableKeys(before: NodeSnapshot | undefined, node: NodeSnapshot): CardKey[] {
  const isBeyond = ({ shown = [], keys = 0 }: NodeSnapshot, { key, isAgreed }: CardKey): boolean =>
    !isAgreed && keys > shown.length && key > (shown.at(-1)?.key ?? "");
  const kept = keysOf(before).filter((one) => !isBeyond(node, one) && (one.partition === undefined || isReady(node, one.partition)));
  return [...kept, ...keysOf(node).filter((one) => before !== undefined && isBeyond(before, one))];
}

interface Line extends CardKey {
  readonly is: "" | "new" | "gone";
}

/** If not all keys fit, changed keys come first, then conflicts and keys that differ between nodes. */
function linesOf(now: readonly CardKey[], before: readonly CardKey[], { keysMax, odd }: Pick<NodeCardProps, "keysMax" | "odd">): Line[] {
  const old = new Map(before.map((shown) => [shown.key, dotsOf(shown)]));
  const held = now.map((shown): Line => ({ ...shown, is: old.get(shown.key) === dotsOf(shown) ? "" : "new" }));
  const gone = before.filter(({ key }) => !now.some((shown) => shown.key === key)).map((shown): Line => ({ ...shown, is: "gone" }));
  const lines = [...held, ...gone].sort((a, b) => (a.key < b.key ? -1 : 1));
  if (lines.length <= keysMax) return lines;
  const rankOf = ({ key, values, is }: Line): number => (is === "" ? 3 : 0) + (values.length > 1 ? 0 : odd.has(key) ? 1 : 2);
  return lines.sort((a, b) => rankOf(a) - rankOf(b));
}
