/**
 * The timeline of a local cluster: an ordered list of events that the page can step through in both directions.
 *
 * An event may carry a state change. The state before the oldest event is kept, so the state at any later event can be rebuilt. Pings
 * between nodes that agree are the most common and least informative events, so they are dropped first.
 */
import type { EventLog, LoggedEvent } from "../../../lib/api/http/io/event-log.ts";
import { renderEvent } from "../../../lib/api/http/io/event-log.ts";

/** One node as the page sees it. The optional fields come from its last report and are missing before the first. */
export interface NodeView {
  readonly name: string;
  /** The path prefix under which this server proxies requests to the node. */
  readonly api: string;
  readonly url: string;
  readonly state: string;
  /** False if the node was started outside `concord up`. It can then be viewed but not stopped. */
  readonly ours: boolean;
  readonly folder: string | undefined;
  readonly zone?: string | undefined;
  /** The letter in the short names of its dots (letters.ts). */
  readonly letter: string;
  readonly hash?: string;
  readonly keys?: number;
  readonly values?: number;
  readonly seen?: string;
  readonly shown?: unknown;
  readonly role?: string;
  /** The primary from which it awaits the answer to a write, or "". */
  readonly forwardsTo?: string;
  /** Only in a ring. */
  readonly partitions?: number;
  readonly copies?: readonly unknown[];
}

export interface ClusterView {
  readonly nodes: readonly NodeView[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

export interface Change {
  /** By name. Only a node that is added has its `name` here, and all other fields. */
  readonly nodes?: Readonly<Record<string, Partial<NodeView>>>;
  readonly wires?: ClusterView["wires"];
}

export interface TimelineEntry {
  readonly name: string;
  readonly data: object;
  readonly change?: Change | undefined;
  /** A routine event that may be dropped early. */
  readonly isQuiet?: boolean | undefined;
}

interface TimelineEvent extends LoggedEvent, Pick<TimelineEntry, "change" | "isQuiet"> {}

export interface Timeline {
  readonly now: ClusterView;
  readonly log: EventLog<TimelineEvent>;
  add(entry: TimelineEntry): void;
  /** The first data for a new reader: the state before the oldest event, followed by all events. */
  begin(): string;
  /** Drops all events and restarts from the current state. */
  forget(): void;
}

const EVENTS_MAX = 2_000;
const BYTES_MAX = 8 * 1024 * 1024;
/** A few seconds of pings, for a page that was just opened. */
const QUIET_MAX = 30;

export function createTimeline(initial: ClusterView): Timeline {
  const epoch = Date.now().toString(36);
  const listeners = new Set<(event: TimelineEvent) => void>();
  let before = initial;
  let now = initial;
  let events: TimelineEvent[] = [];
  let quiet = 0;
  let bytes = 0;
  let last = 0;

  const drop = (at: number): void => {
    const [event] = events.splice(at, 1);
    if (event === undefined) return;
    before = applyChange(before, event.change);
    bytes -= event.bytes.length;
    if (event.isQuiet === true) quiet--;
  };
  return {
    get now() {
      return now;
    },
    log: {
      get lastId() {
        return `${epoch}-${last}`;
      },
      get remembered() {
        return events;
      },
      since(id) {
        const [idEpoch, number] = id.split("-");
        const isKnown = idEpoch === epoch && Number(number) <= last && Number(number) >= (events[0]?.number ?? last + 1) - 1;
        return isKnown ? events.filter((event) => event.number > Number(number)) : undefined;
      },
      listen(listener) {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
    },
    add({ name, data, change, isQuiet }) {
      const number = ++last;
      now = applyChange(now, change);
      const payload = { ...data, ...(isQuiet === true && { quiet: true }), ...(change !== undefined && { change }) };
      const event = {
        number,
        change,
        isQuiet,
        bytes: Buffer.from(renderEvent(`${epoch}-${number}`, name, JSON.stringify(payload)), "utf8"),
      };
      events.push(event);
      bytes += event.bytes.length;
      // Quiet events carry no state change, so they can be dropped out of order.
      if (isQuiet === true && ++quiet > QUIET_MAX) drop(events.findIndex((one) => one.isQuiet === true));
      while (events.length > EVENTS_MAX || bytes > BYTES_MAX) drop(0);
      for (const listener of listeners) listener(event);
    },
    begin() {
      const state = JSON.stringify({ state: before });
      return `event: begin\ndata: ${state}\n\n${events.map((event) => Buffer.from(event.bytes).toString("utf8")).join("")}`;
    },
    forget() {
      before = now;
      events = [];
      quiet = 0;
      bytes = 0;
      last++;
    },
  };
}

function applyChange(state: ClusterView, { nodes = {}, wires = {} }: Change = {}): ClusterView {
  const added = Object.values(nodes).filter(({ name }) => name !== undefined) as NodeView[];
  return { nodes: [...state.nodes.map((node) => ({ ...node, ...nodes[node.name] })), ...added], wires: { ...state.wires, ...wires } };
}
