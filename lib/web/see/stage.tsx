/**
 * Draws the nodes, the links between them and the messages in flight.
 *
 * layout.ts computes all positions from the size of the stage. Messages are animated in CSS, and their effect is shown when they arrive.
 * With reduced motion, a message stays still on its link.
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { HashBadge } from "../components.tsx";
import { remPx } from "../hooks.tsx";
import { fingerprintsOf, type Fingerprint } from "../fingerprint.ts";
import {
  differingKeys,
  differingPartitions,
  isCutOff,
  isRing,
  linksIn,
  type ClusterSnapshot,
  type Link,
  type NodeSnapshot,
} from "./cluster.ts";
import type { Action } from "./guesses.ts";
import { along, buttonBeside, heightMinOf, layoutOf, lengthOf, lineBetween, routesOf } from "./layout.ts";
import type { Layout, Line, Place, Point } from "./layout.ts";
import { NodeCard } from "./node-card.tsx";
import { PartitionRing } from "./partitions.tsx";
import { WireList } from "./wire-list.tsx";
import type { Message, Step } from "./story.ts";

/** The duration of a message's animation. It must match style.css. */
const FLIGHT_MS = 1_500;

/** With more nodes the links cross, so their buttons are listed below the stage. */
const BUTTONS_NODES_MAX = 3;

export interface StageProps {
  readonly step: Step;
  readonly before: Step | undefined;
  readonly now: ClusterSnapshot;
  readonly quiet: readonly Message[];
  /** Whether this is the latest step. Only then are live pings shown. */
  readonly isNow: boolean;
  readonly onAction: (action: Action) => void;
}

export function Stage({ step, before, now, quiet, isNow, onAction }: StageProps) {
  const stage = useRef<HTMLDivElement>(null);
  const { width, height } = useSize(stage);
  const hasArrived = useArrived(step);
  const shown = hasArrived ? step.after : step.before;
  const { nodes } = shown;
  const prints = fingerprintsOf(nodes.map(({ hash }) => hash || undefined));
  const odd = differingKeys(shown);
  const oddPartitions = differingPartitions(nodes);
  const fresh = useFresh(quiet, isNow && hasArrived);
  const layout = layoutOf(nodes.length, width, height, isRing(shown));
  const { hubs, cards } = layout;
  const isBeside = cards.length > 0;
  const hasButtons = isBeside && nodes.length <= BUTTONS_NODES_MAX;
  const links = linksIn(shown).map((link) => ({ link, line: lineBetween(hubs[link.ends[0]]!, hubs[link.ends[1]]!) }));
  const toggle = ({ name, state }: Link): void => onAction({ wires: [name], does: state === "cut" ? "join" : "cut" });
  const looks = nodes.map((node) => `${node.state === "up" ? "" : "off"} ${isCutOff(shown, node.name) ? "cut-off" : ""}`);
  const names = nodes.map(({ name }) => name);
  return (
    <>
      <div
        ref={stage}
        class={`stage ${nodes.length > 4 ? "many" : ""}`}
        style={{ minHeight: `${heightMinOf(nodes.length, width, isRing(shown))}rem` }}
      >
        <svg viewBox={`0 0 ${width} ${height}`} aria-hidden="true">
          {cards.map((card, at) => (
            <path key={at} class={`neck ${looks[at]}`} d={`M${card.x} ${card.y - 0.6}H${hubs[at]!.x}v1.2H${card.x}`} />
          ))}
          {links.map(({ link, line }) => (
            <DrawnLink key={link.name} link={link} line={line} onClick={() => toggle(link)} />
          ))}
        </svg>
        <Pings messages={[...step.messages.filter(({ kind }) => kind === "ping"), ...fresh]} names={names} layout={layout} />
        {nodes.map((node, at) => (
          <div key={node.name} class={`hub ${looks[at]}`} style={boxOf(hubs[at]!)} aria-hidden="true">
            <Picture node={node} print={prints.get(node.hash ?? "")} odd={oddPartitions} />
            {!isBeside && <b>{node.name}</b>}
          </div>
        ))}
        {hasButtons &&
          links.map(({ link, line }) => (
            <LinkButton key={link.name} link={link} at={buttonBeside(line, layout)} onClick={() => toggle(link)} />
          ))}
        {/* The key replays the animation on returning to a step. */}
        <Flights key={step.id} step={step} names={names} layout={layout} />
      </div>
      <div class={`nodes ${isBeside ? "beside" : ""}`} style={{ "--row": `${layout.lineHeight}rem` }}>
        {nodes.map((node, at) => (
          <NodeCard
            key={node.name}
            node={node}
            before={before?.after.nodes[at]}
            stateNow={now.nodes[at]!.state}
            cluster={shown}
            print={prints.get(node.hash ?? "")}
            look={looks[at]!}
            box={cards[at] && boxOf(cards[at])}
            rowsMax={layout.lines}
            odd={odd}
            oddPartitions={oddPartitions}
            onAction={onAction}
          />
        ))}
      </div>
      {!hasButtons && nodes.length > 1 && <WireList cluster={shown} onAction={onAction} />}
    </>
  );
}

function Picture({
  node,
  print,
  odd,
}: {
  readonly node: NodeSnapshot;
  readonly print: Fingerprint | undefined;
  readonly odd: ReadonlySet<number>;
}) {
  if (node.partitions !== undefined) return <PartitionRing node={node} odd={odd} />;
  return print === undefined ? <span class="hash" /> : <HashBadge print={print} isOld={node.state !== "up"} />;
}

function boxOf({ x, y, w, h }: Place): Readonly<Record<string, string>> {
  return { left: `${x - w}rem`, top: `${y - h}rem`, width: `${2 * w}rem`, height: `${2 * h}rem` };
}

/** Half the gap in a cut link, in rem. */
const GAP = 1.3;

/** A click on a link is a shortcut for its button. */
function DrawnLink({ link, line, onClick }: { readonly link: Link; readonly line: Line; readonly onClick: () => void }) {
  const at = (share: number): string => {
    const { x, y } = along(line, share);
    return `${x} ${y}`;
  };
  const gap = Math.min(0.3, GAP / lengthOf(line));
  const whole = `M${at(0)}L${at(1)}`;
  return (
    <g class={`link ${link.state}`} onClick={onClick}>
      <title>{labelOf(link)}</title>
      <path class="reach" d={whole} />
      <path class="cable" d={link.state === "cut" ? `M${at(0.5 - gap)}L${at(0)}M${at(0.5 + gap)}L${at(1)}` : whole} />
      {link.state === "cut" && <path class="cross" d={`M${at(0.5)}m-.5-.5l1 1m0-1l-1 1`} />}
    </g>
  );
}

function labelOf({ state, between: [one, other] }: Link): string {
  return `${state === "cut" ? "Join" : "Cut"} the link between ${one} and ${other}`;
}

function LinkButton({ link, at, onClick }: { readonly link: Link; readonly at: Point; readonly onClick: () => void }) {
  return (
    <button type="button" class="wire" style={{ left: `${at.x}rem`, top: `${at.y}rem` }} title={labelOf(link)} onClick={onClick}>
      {link.state === "cut" ? "Join" : "Cut"} {link.ends[0] + 1}–{link.ends[1] + 1}
    </button>
  );
}

interface TrafficProps {
  readonly names: readonly string[];
  readonly layout: Layout;
}

function Flights({ step, names, layout }: TrafficProps & { readonly step: Step }) {
  // Acknowledgements travel after the other messages have arrived, so the two groups do not compete for space.
  const groups = [
    step.messages.filter(({ kind }) => kind !== "ping" && kind !== "ack"),
    step.messages.filter(({ kind }) => kind === "ack"),
  ];
  const flights = groups.flatMap((messages) => {
    const trips = tripsOf(messages, names);
    return routesOf(trips, layout).map(({ start, end, rest }, at) => {
      const { id, kind, label, arrives } = trips[at]!;
      const style = { ...pointOf("from", start), ...pointOf("to", end), ...(rest && pointOf("rest", rest)) };
      return (
        <span key={id} class={`message ${kind} ${arrives ? "" : "lost"} ${rest ? "" : "crowded"}`} style={style} aria-hidden="true">
          {label}
        </span>
      );
    });
  });
  return <>{flights}</>;
}

function Pings({ messages, names, layout: { hubs } }: TrafficProps & { readonly messages: readonly Message[] }) {
  const pings = tripsOf(messages, names).map(({ id, from, to, arrives }) => {
    const line = lineBetween(hubs[from]!, hubs[to]!);
    return <i key={id} class="ping" style={{ ...pointOf("from", line[0]), ...pointOf("to", along(line, arrives ? 1 : 0.45)) }} />;
  });
  return <>{pings}</>;
}

/** Leaves out messages to nodes that `concord up` did not start. */
function tripsOf(messages: readonly Message[], names: readonly string[]) {
  const trips = messages.map((message) => ({ ...message, from: names.indexOf(message.from), to: names.indexOf(message.to) }));
  return trips.filter(({ from, to }) => from >= 0 && to >= 0);
}

function pointOf(name: string, { x, y }: Point): Readonly<Record<string, string>> {
  return { [`--${name}`]: `${x}rem ${y}rem` };
}

/** Returns the pings that have just arrived. Those that arrive while `isShown` is false are never shown. */
function useFresh(messages: readonly Message[], isShown: boolean): readonly Message[] {
  const receivedAt = useRef<ReadonlyMap<string, number>>(new Map(messages.map(({ id }) => [id, -Infinity])));
  const nowMs = performance.now();
  receivedAt.current = new Map(messages.map(({ id }) => [id, isShown ? (receivedAt.current.get(id) ?? nowMs) : -Infinity]));
  return messages.filter(({ id }) => nowMs - receivedAt.current.get(id)! < FLIGHT_MS);
}

/** Whether the step's message animation has finished. */
function useArrived(step: Step): boolean {
  const [arrived, setArrived] = useState("");
  const flies = step.messages.some(({ kind }) => kind !== "ping") && !matchMedia("(prefers-reduced-motion: reduce)").matches;
  useEffect(() => {
    setArrived("");
    const timer = setTimeout(() => setArrived(step.id), FLIGHT_MS);
    return () => clearTimeout(timer);
  }, [step.id, flies]);
  return !flies || arrived === step.id;
}

/** The size of the stage in rem. */
function useSize(stage: { readonly current: HTMLDivElement | null }): { readonly width: number; readonly height: number } {
  const [size, setSize] = useState({ width: 80, height: 30 });
  useLayoutEffect(() => {
    const element = stage.current!;
    const measure = (): void => setSize({ width: element.clientWidth / remPx(), height: element.clientHeight / remPx() });
    measure();
    // The new size changes the stage's minimum height, which must not happen inside the observer's callback.
    const observer = new ResizeObserver(() => requestAnimationFrame(() => element.isConnected && measure()));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return size;
}
