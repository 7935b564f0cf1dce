/**
 * Draws the nodes, the links between them and the messages in flight.
 *
 * CSS positions the cards, and the links are drawn from their measured positions. Messages are animated in CSS, and their effect is shown
 * when they arrive. With reduced motion, a message stays still on its link.
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { remPx } from "../hooks.tsx";
import { fingerprintsOf } from "../fingerprint.ts";
import type { Action } from "./guesses.ts";
import { edgeTowards, layoutOf, placeButtons, ringOf, type Place, type Wire } from "./layout.ts";
import { NodeCard } from "./node-card.tsx";
import { WireList } from "./wire-list.tsx";
import { differingKeys, type Message, type Step } from "./story.ts";

/** The duration of a message's animation. It must match style.css. */
const FLIGHT_MS = 1_100;

/** In a window shorter than this, the cards are more compact so that all of them fit. */
const LOW_REM = 44;

/** A sideways offset that keeps messages in opposite directions apart. */
const OFFSET_PX = 15;

export interface StageProps {
  readonly step: Step;
  readonly before: Step | undefined;
  readonly quiet: readonly Message[];
  /** Whether this is the latest step. Only then are live pings shown. */
  readonly isNow: boolean;
  readonly onAction: (action: Action) => void;
}

export function Stage({ step, before, quiet, isNow, onAction }: StageProps) {
  const stage = useRef<HTMLDivElement>(null);
  const places = usePlaces(stage, step);
  const shown = useArrived(step) ? step.after : step.before;
  const prints = fingerprintsOf(shown.nodes.map(({ hash }) => hash));
  const names = shown.nodes.map(({ name }) => name);
  const odd = differingKeys(shown);
  const fresh = useFresh(quiet);
  const wireOf = (one: string, other: string): Wire | undefined => {
    const [a, b] = [places[names.indexOf(one)], places[names.indexOf(other)]];
    return a === undefined || b === undefined ? undefined : [edgeTowards(a, b), edgeTowards(b, a)];
  };
  const layout = layoutOf(names.length);
  const isLow = layout === "rows" && innerHeight < LOW_REM * remPx();
  const spots = layout === "ring" ? ringOf(names.length) : [];
  const wires = layout === "crowd" ? [] : wiresOf(shown, wireOf);
  const buttons = placeButtons(
    wires.map(({ ends }) => ends),
    places,
    { w: 1.6 * remPx(), h: remPx() },
  );
  return (
    <div ref={stage} class={`stage ${layout} of-${names.length} ${names.length > 3 ? "many" : ""} ${isLow ? "low" : ""}`}>
      <svg aria-hidden="true">
        {wires.map(({ name, state, ends: [from, to] }) => (
          <line key={name} class={state} x1={from.x} y1={from.y} x2={to.x} y2={to.y} />
        ))}
      </svg>
      {shown.nodes.map((node, at) => (
        <NodeCard
          key={node.name}
          node={node}
          before={before?.after.nodes[at]}
          print={node.hash === undefined ? undefined : prints.get(node.hash)}
          spot={spots[at]}
          keysMax={layout !== "rows" ? 3 : isLow ? 4 : 5}
          odd={odd}
          onAction={onAction}
        />
      ))}
      {wires.map(({ name, isCut, between: [one, other] }, at) => (
        <button
          key={name}
          type="button"
          class="wire"
          style={{ left: `${buttons[at]!.x}px`, top: `${buttons[at]!.y}px` }}
          aria-label={`${isCut ? "Join" : "Cut"} the link between ${one} and ${other}`}
          onClick={() => onAction({ wire: name, does: isCut ? "join" : "cut" })}
        >
          {isCut ? "Join" : "Cut"}
          <span>
            {" "}
            {one} – {other}
          </span>
        </button>
      ))}
      {layout === "crowd" && <WireList cluster={shown} onAction={onAction} />}
      {[...step.messages, ...(isNow ? fresh : [])].map((message) => (
        <Flight
          // The key includes the step, so that returning to a step replays its animation.
          key={message.label === "=" ? message.id : `${step.id} ${message.id}`}
          message={message}
          // Delay a response if its request is in the same step.
          waits={message.isAnswer && step.kind !== "answer"}
          ends={wireOf(message.from, message.to)}
        />
      ))}
    </div>
  );
}

interface DrawnWire {
  readonly name: string;
  readonly between: readonly [string, string];
  readonly ends: Wire;
  readonly isCut: boolean;
  readonly state: "off" | "equal" | "unequal";
}

/** Returns the links whose ends have been measured. */
function wiresOf({ nodes, wires }: Step["after"], wireOf: (one: string, other: string) => Wire | undefined): DrawnWire[] {
  return Object.entries(wires).flatMap(([name, { cut }]) => {
    const [one, other] = nodes.filter((node) => name.split("-").includes(node.name));
    const ends = wireOf(one!.name, other!.name);
    if (ends === undefined) return [];
    const isOn = one!.state === "up" && other!.state === "up" && !cut;
    const state = !isOn ? "off" : one!.hash === other!.hash ? "equal" : "unequal";
    return [{ name, between: [one!.name, other!.name], ends, isCut: cut, state }];
  });
}

interface FlightProps {
  readonly message: Message;
  readonly waits: boolean;
  readonly ends: Wire | undefined;
}

function Flight({ message, waits, ends }: FlightProps) {
  if (ends === undefined) return null;
  const { kind, label, arrives } = message;
  const [{ x, y }, to] = ends;
  const [dx, dy] = [to.x - x, to.y - y];
  const offset = OFFSET_PX / (Math.hypot(dx, dy) || 1);
  const style = { left: `${x - dy * offset}px`, top: `${y + dx * offset}px`, "--dx": `${dx}px`, "--dy": `${dy}px` };
  return (
    <span class={`message ${kind} ${arrives ? "" : "lost"} ${waits ? "answer" : ""}`} style={style} aria-hidden="true">
      {label}
      {!arrives && " ✕"}
    </span>
  );
}

/** Returns the messages that have just arrived, so that a re-render does not replay old ones. */
function useFresh(messages: readonly Message[]): readonly Message[] {
  const receivedAt = useRef<ReadonlyMap<string, number>>(new Map(messages.map(({ id }) => [id, -Infinity])));
  const nowMs = performance.now();
  receivedAt.current = new Map(messages.map(({ id }) => [id, receivedAt.current.get(id) ?? nowMs]));
  return messages.filter(({ id }) => nowMs - receivedAt.current.get(id)! < FLIGHT_MS);
}

/** Whether the step's message animation has finished. */
function useArrived(step: Step): boolean {
  const [arrived, setArrived] = useState("");
  const flies = step.messages.length > 0 && !matchMedia("(prefers-reduced-motion: reduce)").matches;
  useEffect(() => {
    const timer = setTimeout(() => setArrived(step.id), FLIGHT_MS);
    return () => clearTimeout(timer);
  }, [step.id]);
  return !flies || arrived === step.id;
}

/** Measures the cards after each layout change. */
function usePlaces(stage: { readonly current: HTMLDivElement | null }, step: Step): readonly Place[] {
  const [places, setPlaces] = useState<readonly Place[]>([]);
  const measure = (): void => {
    // The observer may fire once more after the view is unmounted.
    if (stage.current === null) return;
    const origin = stage.current.getBoundingClientRect();
    const next = [...stage.current.querySelectorAll(".node")].map((card): Place => {
      const { left, top, width, height } = card.getBoundingClientRect();
      return { x: left - origin.left + width / 2, y: top - origin.top + height / 2, w: width / 2, h: height / 2 };
    });
    setPlaces((before) => (JSON.stringify(before) === JSON.stringify(next) ? before : next));
  };
  useLayoutEffect(measure, [step]);
  useEffect(() => {
    const observer = new ResizeObserver(measure);
    observer.observe(stage.current!);
    for (const card of stage.current!.querySelectorAll(".node")) observer.observe(card);
    return () => observer.disconnect();
  }, []);
  return places;
}
