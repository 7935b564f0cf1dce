/** The card for one node: its state, its keys, the writes that it has seen, and its action buttons. */
import { ConfirmButton, HashBadge } from "../components.tsx";
import type { Fingerprint } from "../fingerprint.ts";
import { fromDifference } from "../format.ts";
import { isCutOff, linksOf, textsOf, valueText, type ClusterSnapshot, type NodeSnapshot } from "./cluster.ts";
import { leaderOf } from "./agreed.ts";
import { cardLinesOf, isConflict, type CardLine } from "./card-lines.ts";
import type { Action } from "./guesses.ts";
import { PartitionStrip } from "./partitions.tsx";
import { count, keyText, plural } from "../../client/doctor/wording.ts";

/** A card with a longer name gets smaller type, in which names have room for NAME_CHARS_MAX. */
const SHORT_NAME_CHARS = 12;
const NAME_CHARS_MAX = 22;

/** The characters of a row, in the usual and in the smaller type. */
const ROW_CHARS = 22;
const DENSE_ROW_CHARS = 30;

export interface NodeCardProps {
  readonly node: NodeSnapshot;
  /** The same node one step ago. */
  readonly before: NodeSnapshot | undefined;
  /** Its state at present, while the card may show the past. */
  readonly stateNow: NodeSnapshot["state"];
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

export function NodeCard({ node, before, stateNow, cluster, print, look, box, rowsMax, odd, oddPartitions, onAction }: NodeCardProps) {
  const { name, letter, state, seen, agreement, copies } = node;
  const { lines, leftOut, hidesConflicts } = cardLinesOf(node, before, rowsMax, odd);
  const names = [...lines, ...(node.shown ?? [])].map(({ key }) => key);
  const isDense = names.some((key) => keyText(key).length > SHORT_NAME_CHARS);
  const hasVotes = (node.spareVoters ?? 0) >= 0;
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
        {state === "up" && node.role === "primary" && hasVotes && <span class="tag leader">primary</span>}
        {leaderOf(cluster) === name && <span class="tag leader">leader</span>}
        {state === "up" && (agreement?.hasMajority === false || !hasVotes) && <span class="tag down">no majority</span>}
        {state !== "up" && <span class="tag down">{state}</span>}
        {state === "up" && stateNow !== "up" && <span class="tag down">now {stateNow}</span>}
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
      <ul class={isDense ? "dense" : ""}>
        {lines.map((line) => (
          <KeyLine
            key={line.key}
            line={line}
            names={names}
            others={textsOf(cluster, line.key)}
            rowChars={isDense ? DENSE_ROW_CHARS : ROW_CHARS}
          />
        ))}
        {lines.length === 0 && leftOut === 0 && <li class="soft">empty</li>}
        {rowsMax > 1 && leftOut > 0 && (
          <li class="soft">
            …{" "}
            {hidesConflicts ? (
              <>
                {count(leftOut)} more, <b>conflicts too</b>
              </>
            ) : (
              plural(leftOut, "more key")
            )}
          </li>
        )}
      </ul>
      <Actions node={node} cluster={cluster} onAction={onAction} />
    </section>
  );
}

interface KeyLineProps {
  readonly line: CardLine;
  readonly names: readonly string[];
  /** The key's values on all nodes. */
  readonly others: readonly string[];
  readonly rowChars: number;
}

function KeyLine({ line, names, others, rowChars }: KeyLineProps) {
  const { key, tag, values, is, form, partition, isAgreed } = line;
  const name = keyText(key, NAME_CHARS_MAX, names);
  const hasRoom = form === "stacked" || (form === "inline" && name.length <= SHORT_NAME_CHARS);
  const hasDots = hasRoom && partition === undefined && tag === undefined && !isAgreed;
  const valueChars = form === "stacked" ? rowChars - 6 : Math.floor((rowChars - name.length) / values.length) - (hasDots ? 3 : 0);
  const shownValues = values.map((value, at) => (
    <>
      {at === 0 ? "=" : "|"}
      <span class="text">{fromDifference(valueText(value), others, valueChars)}</span>
      {hasDots && <small>{value.dot}</small>}
    </>
  ));
  return (
    <li class={`${isConflict(line) ? "conflict" : is} ${form}`} title={`${keyText(key)} = ${values.map(valueText).join(" | ")}`}>
      <p>
        {is === "gone" && <span class="unseen">deleted:</span>}
        <span class="key">{name}</span>
        {form !== "stacked" && shownValues}
        {partition !== undefined && form !== "bare" && <small title={`In partition ${partition}`}>p{partition}</small>}
        {isAgreed && <i class="agreed">agreed</i>}
        {isConflict(line) && <b>{form === "bare" ? "!" : "conflict"}</b>}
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
