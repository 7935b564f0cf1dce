/** How many clients a node takes (`--max-clients`), and how many it has. All its ports share these limits, and the open files. */
import type { ClientKind, SlotsView } from "../../core/interface/node-report.ts";
import { MEMORY_BYTES } from "../../runtime/memory.ts";
import { connectionsMaxOf, RAISE_LIMIT, rarely, readOpenFilesMax } from "./open-files.ts";

const CLIENTS_MAX = 10_000;

/** Node's heap is small in a small container. A client of each kind takes about half of this. */
const HEAP_BYTES_PER_CLIENT = 64 * 1024;
const CLIENTS_MIN = 900;

/** A busy HTTP/2 connection has at least two requests (http2/stream-pool.ts). A small heap allows a thousand. */
const HTTP2_CONNECTIONS_MAX = Math.max(1_000, Math.floor(MEMORY_BYTES / (128 * 1024)) - 1_024);

/** The share of connections that stays free for peers, health checks and refusals. */
const RESERVED_SHARE = 1 / 32;

/** Counts a refusal, and returns the reason for the client. */
export type Refuse = () => string;

/** Call once for a request that the limits apply to. Undefined lets it start. A promise makes it wait for the decision. */
export type Admit = () => Refuse | undefined | Promise<Refuse | undefined>;

/** The limit on one kind of client. */
export class Slots {
  readonly max: number;
  open = 0;
  #refused = 0;
  #refusedMs: number | undefined;
  readonly #explain: () => string;
  readonly #warn: (text: string) => void;

  constructor(max: number, explain: () => string, warn: (text: string) => void = () => undefined) {
    this.max = max;
    this.#explain = explain;
    this.#warn = rarely(warn);
  }

  readonly refuse: Refuse = () => {
    const reason = this.#explain();
    this.#refusedMs = performance.now();
    this.#warn(`refused a client, ${++this.#refused} since the start: ${reason}`);
    return reason;
  };

  view(): SlotsView {
    const refusedAgoMs = this.#refusedMs && Math.round(performance.now() - this.#refusedMs);
    return { open: this.open, max: this.max, refused: this.#refused, refusedAgoMs };
  }
}

export class Capacity {
  warn: (text: string) => void = () => undefined;
  readonly slots: Readonly<Record<ClientKind, Slots>>;
  /** They count as HTTP connections too, whose limit is the lower one unless the heap is small. */
  readonly http2Connections = new Slots(
    HTTP2_CONNECTIONS_MAX,
    () => `this node's memory allows only ${HTTP2_CONNECTIONS_MAX} HTTP/2 connections; give it more, or use another node`,
    (text) => this.warn(text),
  );
  readonly openFilesMax: number;
  /** More connections are closed without a reply. */
  readonly connectionsMax: number;
  /** Open connections, and those of them that have shown their protocol. */
  connections = 0;
  detected = 0;
  readonly #detectedMax: number;

  constructor(clientsMax = defaultClientsMax(), openFilesMax = readOpenFilesMax()) {
    this.openFilesMax = openFilesMax;
    this.connectionsMax = Math.min(connectionsMaxOf(openFilesMax), Math.max(2_000, 3 * clientsMax));
    this.#detectedMax = Math.floor(this.connectionsMax * (1 - RESERVED_SHARE));
    const max = Math.min(clientsMax, this.#detectedMax);
    const slotsFor = (count: number, what: string): Slots => {
      const explain = (): string =>
        max < clientsMax || this.detected > this.#detectedMax
          ? `the limit of ${openFilesMax} open files allows no more ${what}; ${RAISE_LIMIT}`
          : `the limit of ${count} ${what} is reached; raise --max-clients, or use another node`;
      return new Slots(count, explain, (text) => this.warn(text));
    };
    this.slots = {
      redisClients: slotsFor(max, "Redis clients"),
      httpConnections: slotsFor(max, "HTTP connections"),
      http2Requests: slotsFor(max, "HTTP/2 requests"),
      // Half, so that watchers cannot lock out other clients.
      watches: slotsFor(Math.ceil(max / 2), "watches"),
    };
  }

  /** Whether there are too many connections of this kind. With `more`, whether there would be. */
  isExceeded(kind: "redisClients" | "httpConnections", more = 0): boolean {
    const { open, max } = this.slots[kind];
    return open + more > max || this.detected > this.#detectedMax;
  }

  view(): Record<ClientKind, SlotsView> {
    return Object.fromEntries(Object.entries(this.slots).map(([kind, slots]) => [kind, slots.view()])) as Record<ClientKind, SlotsView>;
  }
}

function defaultClientsMax(): number {
  return Math.max(CLIENTS_MIN, Math.min(CLIENTS_MAX, Math.floor(MEMORY_BYTES / HEAP_BYTES_PER_CLIENT)));
}
