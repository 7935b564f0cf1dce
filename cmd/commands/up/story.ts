/**
 * What has happened in a local cluster, as one list of events in order, and how the cluster was before and after each: what the page needs to go
 * back and forth in it.
 *
 * Each event may have a change of the state. The state before the oldest event is kept, so that from there the state at any later event can be made. Pings
 * between nodes that agree are most of what happens and tell nothing new: they are forgotten first.
 */
import type { EventLog, LoggedEvent } from "../../../lib/api/http/exchange/event-log.ts";
import { renderEvent } from "../../../lib/api/http/exchange/event-log.ts";

/** One node, for the page. What it holds is as it was last heard, and missing before that. */
export interface NodeView {
  readonly name: string;
  /** Under it this server hands requests on to the node. */
  readonly api: string;
  readonly url: string;
  readonly state: string;
  /** False when somebody else has started it: it can be looked at, and not stopped. */
  readonly ours: boolean;
  readonly folder: string | undefined;
  /** What its writes are called. */
  readonly letter: string;
  readonly hash?: string;
  readonly keys?: number;
  readonly values?: number;
  readonly seen?: string;
  readonly shown?: unknown;
}

export interface ClusterView {
  readonly nodes: readonly NodeView[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

export interface Change {
  readonly nodes?: Readonly<Record<string, Partial<NodeView>>>;
  readonly wires?: ClusterView["wires"];
}

export interface Happening {
  readonly name: string;
  readonly data: object;
  readonly change?: Change | undefined;
  /** Of no interest when it is over. */
  readonly isQuiet?: boolean | undefined;
}

interface StoryEvent extends LoggedEvent, Pick<Happening, "change" | "isQuiet"> {}

export interface Story {
  readonly now: ClusterView;
  readonly log: EventLog<StoryEvent>;
  add(happening: Happening): void;
  /** For a new reader: the state before the oldest event, and all events since. */
  begin(): string;
  /** Nobody looks: it begins anew with the state as it is. */
  forget(): void;
}

const EVENTS_MAX = 2_000;
const BYTES_MAX = 8 * 1024 * 1024;
/** Some seconds of pings, for a page that has just been opened. */
const QUIET_MAX = 30;

export function createStory(beginning: ClusterView): Story {
  const epoch = Date.now().toString(36);
  const listeners = new Set<(event: StoryEvent) => void>();
  let before = beginning;
  let now = beginning;
  let events: StoryEvent[] = [];
  let quiet = 0;
  let bytes = 0;
  let last = 0;

  const drop = (at: number): void => {
    const [event] = events.splice(at, 1);
    if (event === undefined) return;
    before = after(before, event.change);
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
        const [of, number] = id.split("-");
        const isKnown = of === epoch && Number(number) <= last && Number(number) >= (events[0]?.number ?? last + 1) - 1;
        return isKnown ? events.filter((event) => event.number > Number(number)) : undefined;
      },
      listen(listener) {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
    },
    add({ name, data, change, isQuiet }) {
      const number = ++last;
      now = after(now, change);
      const told = { ...data, ...(isQuiet === true && { quiet: true }), ...(change !== undefined && { change }) };
      const event = { number, change, isQuiet, bytes: Buffer.from(renderEvent(`${epoch}-${number}`, name, JSON.stringify(told)), "utf8") };
      events.push(event);
      bytes += event.bytes.length;
      // They change nothing, so any of them can go.
      if (isQuiet === true && ++quiet > QUIET_MAX) drop(events.findIndex((one) => one.isQuiet === true));
      while (events.length > EVENTS_MAX || bytes > BYTES_MAX) drop(0);
      for (const listener of listeners) listener(event);
    },
    begin() {
      const state = JSON.stringify({ state: before });
      return `event: begin\ndata: ${state}\n\n${events.map((event) => Buffer.from(event.bytes).toString("utf8")).join("")}`;
    },
    forget() {
      [before, events, quiet, bytes] = [now, [], 0, 0];
      last++;
    },
  };
}

function after(state: ClusterView, { nodes = {}, wires = {} }: Change = {}): ClusterView {
  return { nodes: state.nodes.map((node) => ({ ...node, ...nodes[node.name] })), wires: { ...state.wires, ...wires } };
}
