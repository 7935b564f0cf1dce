/** Holds the current topology for the SENTINEL commands, and publishes its changes to this node's subscribers. */
import { EventEmitter, once } from "node:events";
import type { VotersStatus } from "../../../core/interface/voters.ts";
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
  /** Undefined unless voters are in effect. */
  readonly voters: () => VotersStatus | undefined;
}

/** About as long as a takeover after a crash. A client that asks meanwhile gets the next primary instead of an error. */
const MASTER_WAIT_MS = 1_000;

/** A node that is cut off expects no primary, so its clients should ask elsewhere at once. */
function isUnsettled({ isChanging, whyCutOff }: Topology): boolean {
  return isChanging && whyCutOff === undefined;
}

export class Sentinel {
  readonly name: string;
  readonly failoverMs: number;
  readonly handOver: SentinelDeps["handOver"];
  readonly voters: SentinelDeps["voters"];
  readonly #channels: SentinelDeps["channels"];
  readonly #changes = new EventEmitter().setMaxListeners(0);
  #topology: Topology;

  constructor({ name, failoverMs, channels, handOver, voters }: SentinelDeps, topology: Topology) {
    this.name = name;
    this.failoverMs = failoverMs;
    this.handOver = handOver;
    this.voters = voters;
    this.#channels = channels;
    this.#topology = topology;
    channels.reserve(EVENT_CHANNELS);
  }

  get topology(): Topology {
    return this.#topology;
  }

  /** The topology, after a short wait if no primary is known. */
  async settled(): Promise<Topology> {
    if (isUnsettled(this.#topology))
      await once(this.#changes, "settled", { signal: AbortSignal.timeout(MASTER_WAIT_MS) }).catch(() => undefined);
    return this.#topology;
  }

  update(after: Topology): void {
    const before = this.#topology;
    this.#topology = after;
    const eventsFor = (localAddress: string | undefined) => eventsBetween(before, after, this.name, localAddress);
    // A subscriber's address changes only the hosts in the messages.
    for (const [at, [channel]] of eventsFor(undefined).entries()) {
      this.#channels.announce(channel, ({ localAddress }) => eventsFor(localAddress)[at]![1]);
    }
    if (!isUnsettled(after)) this.#changes.emit("settled");
  }
}
