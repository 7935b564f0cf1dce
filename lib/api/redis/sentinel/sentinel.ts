/** Holds the current topology for the SENTINEL commands, and publishes its changes to this node's subscribers. */
import { EventEmitter, once } from "node:events";
import type { Channels } from "../../commands/pubsub/channels.ts";
import { EVENT_CHANNELS, eventsBetween } from "./events.ts";
import type { Topology } from "./topology.ts";

export interface SentinelDeps {
  /** The master's name. */
  readonly name: string;
  readonly failoverMs: number;
  readonly channels: Pick<Channels, "reserve" | "announce">;
  /** Makes another node the primary. Rejects with ConcordError. */
  readonly handOver: () => Promise<unknown>;
}

/** About as long as a takeover after a crash. A client that asks meanwhile gets the next primary instead of an error. */
const MASTER_WAIT_MS = 1_000;

export class Sentinel {
  readonly name: string;
  readonly failoverMs: number;
  readonly handOver: SentinelDeps["handOver"];
  readonly #channels: SentinelDeps["channels"];
  readonly #changes = new EventEmitter().setMaxListeners(0);
  #topology: Topology;

  constructor({ name, failoverMs, channels, handOver }: SentinelDeps, topology: Topology) {
    this.name = name;
    this.failoverMs = failoverMs;
    this.handOver = handOver;
    this.#channels = channels;
    this.#topology = topology;
    channels.reserve(EVENT_CHANNELS);
  }

  get topology(): Topology {
    return this.#topology;
  }

  /** The topology, after a short wait if no primary is known. */
  async settled(): Promise<Topology> {
    if (this.#topology.isChanging)
      await once(this.#changes, "settled", { signal: AbortSignal.timeout(MASTER_WAIT_MS) }).catch(() => undefined);
    return this.#topology;
  }

  update(after: Topology): void {
    const before = this.#topology;
    this.#topology = after;
    const eventsFor = (localAddress: string | undefined) => eventsBetween(before, after, this.name, localAddress);
    // A subscriber's address changes only the hosts in the messages.
    for (const [at, [channel]] of eventsFor(undefined).entries())
      this.#channels.announce(channel, ({ localAddress }) => eventsFor(localAddress)[at]![1]);
    if (!after.isChanging) this.#changes.emit("settled");
  }
}
