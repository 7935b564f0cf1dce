/** Holds the current topology for the SENTINEL commands, and publishes its changes to this node's subscribers. */
import { EventEmitter, once } from "node:events";
import type { VotersStatus } from "../../../core/interface/voters.ts";
import type { Channels, Subscriber } from "../../commands/pubsub/channels.ts";
import { EVENT_CHANNELS, eventsBetween } from "./events.ts";
import type { Instance, Topology } from "./topology.ts";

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

/**
 * ioredis ends for good if `+switch-master` arrives while it asks a Sentinel. It asks when it has lost its connection, so after a crash the
 * event waits until such clients have their answers and have dropped their old subscriptions. The delay avoids the usual pauses between
 * a client's attempts. The clients of a silent primary need the event, so it then only lets the held answers go first.
 */
const AFTER_EXIT_MS = 2_300;
const AFTER_SILENCE_MS = 250;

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
  /** Sends the delayed event, if there is one. */
  #sendDelayed: (() => void) | undefined;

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
      const messageFor = ({ localAddress }: Subscriber): string => eventsFor(localAddress)[at]![1];
      if (channel !== "+switch-master") this.#channels.announce(channel, messageFor);
      else
        this.#announceSwitch(
          messageFor,
          after.replicas.find(({ id }) => id === before.master.id),
        );
    }
    if (!isUnsettled(after)) this.#changes.emit("settled");
  }

  /** Only the subscribers that listen to nothing else, as ioredis does, get it late. */
  #announceSwitch(messageFor: (subscriber: Subscriber) => string, former: Instance | undefined): void {
    this.#sendDelayed?.();
    if (former?.isUp !== false) return this.#channels.announce("+switch-master", messageFor);
    const late = new Set<Subscriber>();
    this.#channels.announce("+switch-master", (one, byPattern) => {
      if (!byPattern && one.subscriptions?.count === 1) {
        late.add(one);
        return undefined;
      }
      return messageFor(one);
    });
    const timer = setTimeout(() => this.#sendDelayed?.(), former.hasExited === true ? AFTER_EXIT_MS : AFTER_SILENCE_MS).unref();
    this.#sendDelayed = () => {
      clearTimeout(timer);
      this.#sendDelayed = undefined;
      this.#channels.announce("+switch-master", (one) => (late.delete(one) ? messageFor(one) : undefined));
    };
  }
}
