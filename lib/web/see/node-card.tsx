/** The card for one node: its state, its keys, the writes that it has seen, and its action buttons. */
import { ConfirmButton, HashBadge } from "../components.tsx";
import type { Fingerprint } from "../fingerprint.ts";
import { plural, visible } from "../format.ts";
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
  /** How many lines fit on the card. */
  readonly rowsMax: number;
  /** The keys that differ between nodes. */
  readonly odd: ReadonlySet<string>;
  readonly oddPartitions: ReadonlySet<number>;
  readonly onAction: (action: Action) => void;
}

export function NodeCard({ node, before, cluster, print, look, box, rowsMax, odd, oddPartitions, onAction }: NodeCardProps) {
  const { name, letter, state, seen, agreement, copies } = node;
  const keys = (node.keys ?? 0) + (node.shownAgreed?.length ?? 0);
  const all = linesOf(keysOf(node), comparableKeys(before, node), { rowsMax, odd });
  const leftOutOf = (shown: readonly Line[]): number => keys - shown.filter(({ is }) => is !== "gone").length;
  const hasCount = rowsMax > 1 && leftOutOf(fitting(all, rowsMax, rowsMax)) > 0;
  const lines = fitting(all, hasCount ? rowsMax - 1 : rowsMax, rowsMax);
  return (
    <section class={`card node ${look}`} aria-label={name} style={box}>
      <div class="title">
        <h2>{name}</h2>
        {copies === undefined && <small title={`The IDs of its writes are ${letter}1, ${letter}2 and so on`}>{letter}</small>}
        {copies === undefined && print !== undefined && <HashBadge print={print} isOld={state !== "up"} />}
        {copies !== undefined && node.zone !== undefined && (
          <span class="tag zone" title={`In zone ${node.zone}`}>
            {node.zone}
          </span>
        )}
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
          <KeyLine key={line.key} line={line} form={formOf(line, rowsMax)} />
        ))}
        {all.length === 0 && <li class="soft">empty</li>}
        {hasCount && <li class="soft">… {plural(leftOutOf(lines), "more key")}</li>}
      </ul>
      <Actions node={node} cluster={cluster} onAction={onAction} />
    </section>
  );
}

/** A conflict that is too long for one row is `stacked`, with a row for each value. A low card shows it `bare`, without the IDs. */
type Form = "inline" | "stacked" | "bare";

/** The characters that a row has left beside the label "conflict". */
const CONFLICT_CHARS_MAX = 18;

function formOf({ key, values, is }: Line, rowsMax: number): Form {
  const chars = values.reduce((sum, { text = "…", dot }) => sum + text.length + dot.length + 2, key.length);
  if (values.length < 2 || is === "gone" || chars <= CONFLICT_CHARS_MAX) return "inline";
  // One row is for the key, and one for the count of the other keys.
  return values.length + 2 <= rowsMax ? "stacked" : "bare";
}

/** The first lines, as many as fit into `rows` on a card of `rowsMax`. */
function fitting(lines: readonly Line[], rows: number, rowsMax: number): Line[] {
  let used = 0;
  return lines.filter((line) => {
    used += formOf(line, rowsMax) === "stacked" ? 1 + line.values.length : 1;
    return used <= rows;
  });
}

function KeyLine({ line: { key, values, is, partition, isAgreed }, form }: { readonly line: Line; readonly form: Form }) {
  const isConflict = values.length > 1 && is !== "gone";
  const hasDots = partition === undefined && !isAgreed && form !== "bare";
  const shownValues = values.map(({ text, dot }, at) => (
    <>
      {at === 0 ? "=" : "|"}
      <span class="text">{text ?? "…"}</span>
      {hasDots && <small>{dot}</small>}
    </>
  ));
  return (
    <li class={`${isConflict ? "conflict" : is} ${form}`} title={`${visible(key)} = ${values.map(({ text }) => text ?? "…").join(" | ")}`}>
      <p>
        {is === "gone" && <span class="unseen">deleted:</span>}
        <span class="key">{visible(key)}</span>
        {form !== "stacked" && shownValues}
        {partition !== undefined && form !== "bare" && <small title={`In partition ${partition}`}>p{partition}</small>}
        {isAgreed && <i class="agreed">agreed</i>}
        {isConflict && <b>{form === "bare" ? "!" : "conflict"}</b>}
      </p>
      {form === "stacked" && shownValues.map((value, at) => <p key={at}>{value}</p>)}
    </li>
  );
}

function Actions({ node: { name, state, ours }, cluster, onAction }: Pick<NodeCardProps, "node" | "cluster" | "onAction">) {
  const links = linksOf(cluster, name);
  const isAlone = isCutOff(cluster, name);
  const wires = links.filter((link) => isAlone || link.state !== "cut").map((link) => link.name);
  const startLabel = state === "paused" ? "Resume" : "Start";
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
        <button type="button" class="do" aria-label={`${startLabel} ${name}`} onClick={() => onAction({ node: name, does: "start" })}>
          {startLabel}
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
function linesOf(now: readonly CardKey[], before: readonly CardKey[], { rowsMax, odd }: Pick<NodeCardProps, "rowsMax" | "odd">): Line[] {
  const old = new Map(before.map((shown) => [shown.key, dotsOf(shown)]));
  const held = now.map((shown): Line => ({ ...shown, is: old.get(shown.key) === dotsOf(shown) ? "" : "new" }));
  const gone = before.filter(({ key }) => !now.some((shown) => shown.key === key)).map((shown): Line => ({ ...shown, is: "gone" }));
  const lines = [...held, ...gone].sort((a, b) => (a.key < b.key ? -1 : 1));
  if (fitting(lines, rowsMax, rowsMax).length === lines.length) return lines;
  const rankOf = ({ key, values, is }: Line): number => (is === "" ? 3 : 0) + (values.length > 1 ? 0 : odd.has(key) ? 1 : 2);
  return lines.sort((a, b) => rankOf(a) - rankOf(b));
}
