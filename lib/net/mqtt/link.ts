/**
 * A node's link to an MQTT broker (`--mqtt`). It carries two kinds of traffic:
 *
 * - Messages between Concord nodes, as a transport in addition to HTTP (peers.ts). Nodes discover each other through the broker. A node
 *   that joins late or was down catches up through anti-entropy, so the broker does not need to store anything.
 * - Writes to and from external stores, on the topic `kvstore/replication` (bridge/bridge.ts).
 *
 * The two use separate connections. External writes must not be lost, so they use a persistent session and are acknowledged only when
 * durable. Messages between nodes must not queue behind them.
 *
 * A broker outage does not stop the node. It appears in the log and the status, and the link reconnects.
 */
import type { ClusterKeys } from "../auth/cluster-key.ts";
import type { TlsTexts } from "../auth/tls-files.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import type { DigestKey } from "../../core/data/digest.ts";
import type { Kv } from "../../core/interface/kv.ts";
import type { BrokerView } from "../../core/interface/status.ts";
import type { Policies } from "../../core/policy/names.ts";
import type { Log, StorageReader } from "../../core/ports.ts";
import type { Transport } from "../../core/wire/transport.ts";
import { readBrokerAddress, type BrokerAddress } from "./broker-address.ts";
import { openConnection, type Connection } from "./connection.ts";
import { startBroker, type EmbeddedBroker } from "./embedded-broker.ts";
import { LocalValues } from "./bridge/local-values.ts";
import { openReceivedVersions } from "./bridge/received-file.ts";
import { Bridge, type BridgeDeps } from "./bridge/bridge.ts";
import { PendingKeys } from "./bridge/pending-keys.ts";
import { loadClient, type ConnectMqtt } from "./packages.ts";
import { createBrokerPeers, type BrokerPeersDeps, type ServedNode } from "./peers.ts";
import { addressOf, type BrokerNode } from "./presence.ts";

/** Prepared before the node starts. */
export interface BrokerAccess {
  readonly address: BrokerAddress;
  readonly connect: ConnectMqtt;
  readonly embedded: EmbeddedBroker | undefined;
}

/** Rejects with `invalid` for a bad URL, a missing package, or a port that is in use. */
export async function openBrokerAccess(given: string): Promise<BrokerAccess> {
  const address = readBrokerAddress(given);
  const connect = await loadClient(address.isEmbedded);
  return { address, connect, embedded: address.isEmbedded ? await startBroker(address) : undefined };
}

export interface BrokerLinkDeps {
  readonly access: BrokerAccess;
  readonly log: Log;
  /** Ids are in their internal format: eight characters, one per byte. */
  readonly self: { readonly id: string; readonly instance: string; readonly name: string };
  readonly node: ServedNode;
  readonly gate: BrokerPeersDeps["gate"];
  readonly kv: Pick<Kv, "watch" | "write" | "list" | "get" | "siblings">;
  readonly confirmed: BridgeDeps["confirmed"];
  /** While this is true, changes wait, because this node's copy may show writes that will be discarded. */
  readonly mayHaveDiverged: () => boolean;
  /** While this is true, messages wait too, because the node may have half of a collection, or lack the value that a message replaces. */
  readonly isFilling: () => boolean;
  /** Larger collections are not published. */
  readonly collectionBytesMax: number;
  readonly storage: Pick<StorageReader, "get">;
  readonly policies: Policies;
  readonly digestKey: DigestKey;
  /** Undefined keeps everything in memory. */
  readonly folder: string | undefined;
  /** False: nothing is read from or published to `kvstore/replication`. */
  readonly hasBridge: boolean;
  readonly keys: (() => ClusterKeys) | undefined;
  readonly tls: () => Partial<TlsTexts>;
  readonly pingEveryMs: number;
  readonly timeoutMs: number;
  readonly nowMs: () => number;
}

export interface BrokerLink extends Transport {
  /** A push or a publish is in progress. */
  readonly isBusy: boolean;
  /** The other nodes have had time to announce themselves, or the broker is down. */
  readonly isDiscoveryDone: boolean;
  view(): BrokerView;
  /** Call once, after the node has been created. */
  begin(): void;
  /** Announces that this node is leaving, and closes all connections. */
  close(): Promise<void>;
}

/**
 * Other nodes reply to a hello at once. Discovery counts timer ticks instead of elapsed time, because a paused process receives nothing.
 */
const DISCOVERY_TICKS = 5;
const DISCOVERY_TICK_MS = 100;

const TICK_MS = 1_000;

/** Rejections are logged at most once a minute, because any publisher can cause them. */
const LOG_INTERVAL_MS = 60_000;

export function createBrokerLink(deps: BrokerLinkDeps): BrokerLink {
  const { access, log, self, node, nowMs, pingEveryMs, timeoutMs } = deps;
  const { address: broker } = access;
  let state: BrokerView["state"] = "connecting";
  let sinceMs = nowMs();
  let whyDown: string | undefined;
  let isDiscovered = false;
  let loggedMs = -Infinity;
  let helloMs = 0;
  let timer: NodeJS.Timeout | undefined;
  let bridge: Bridge | undefined;
  const waiting = new PendingKeys(deps.folder, nowMs());
  let own: Connection;
  let subscriber: Connection | undefined;
  let publisher: Connection | undefined;

  const change = (to: typeof state, why?: string): void => {
    state = to;
    sinceMs = nowMs();
    whyDown = why;
    if (to === "up") log.write("info", `Broker ${broker.shown} is up`);
    else log.write("warn", `Broker ${broker.shown} is down: ${why}`);
  };
  const onRefused = (from: string, problem: string): void => {
    if (performance.now() - loggedMs < LOG_INTERVAL_MS) return;
    loggedMs = performance.now();
    log.write("warn", `${from}: rejected a message: ${problem}`);
  };
  const identity = (): BrokerNode => ({
    id: formatIncarnation(self.id),
    instance: formatIncarnation(self.instance),
    name: self.name,
    sinceMs,
  });
  const discover = (ticks: number, upSinceMs: number): void => {
    if (state !== "up" || sinceMs !== upSinceMs) return;
    if (ticks === 0) isDiscovered = true;
    else setTimeout(() => discover(ticks - 1, upSinceMs), DISCOVERY_TICK_MS).unref();
  };
  const peers = createBrokerPeers({
    ...{ node, gate: deps.gate, keys: deps.keys, timeoutMs, onRefused, prefix: broker.prefix, self: identity },
    silenceMs: Math.max(timeoutMs, 3 * pingEveryMs),
    connection: () => own,
    address: () => addressOf(identity()),
  });
  const isActiveBridge = (): boolean | undefined => {
    if (state !== "up" || !isDiscovered) return undefined;
    const me = identity();
    return peers.presentNodes().every((other) => me.sinceMs < other.sinceMs || (me.sinceMs === other.sinceMs && me.id < other.id));
  };
  const announce = (): void => {
    helloMs = performance.now();
    peers.announce();
  };
  const tick = (): void => {
    if (state === "up" && performance.now() - helloMs >= pingEveryMs - TICK_MS / 2) announce();
    bridge?.tick();
  };

  const shared = { connect: access.connect, broker, tls: deps.tls };
  const openOwn = (): Connection =>
    openConnection({
      ...{ ...shared, isPersistent: false, clientId: () => `concord-${identity().instance}` },
      ...{
        topics: () => peers.topics(),
        getWill: () => peers.will(),
        onMessage: (topic, payload) => {
          void peers.receive(topic, payload);
        },
      },
      onUp() {
        change("up");
        announce();
        discover(DISCOVERY_TICKS, sinceMs);
      },
      onDown(why) {
        change("down", why);
        isDiscovered = false;
        peers.onDown(why);
      },
    });
  const topic = `${broker.prefix}kvstore/replication`;
  const onBridgeDown = (why: string): void => {
    if (state === "up") log.write("warn", `Broker ${broker.shown}: no connection for ${topic}: ${why}`);
  };
  const openSubscriber = (): Connection =>
    openConnection({
      // An in-memory node gets a new id at each start, so its persistent session would never be resumed.
      ...{ ...shared, isPersistent: deps.folder !== undefined, clientId: () => `concord-${identity().id}-kv` },
      ...{ topics: () => ({ [topic]: 1 }), prefersVersion5: true, onUp: () => undefined },
      onMessage: (_, payload, isRetained) => bridge?.receive(payload, isRetained),
      onDown: onBridgeDown,
    });
  // Separate and in MQTT 3.1.1: in MQTT 5, mosquitto 2.0.11 answers an oversized message with an invalid PUBACK, which ends the connection.
  const openPublisher = (): Connection =>
    openConnection({
      ...{ ...shared, isPersistent: false, clientId: () => `concord-${identity().instance}-out`, topics: () => ({}) },
      ...{ onUp: () => undefined, onMessage: () => undefined, onDown: onBridgeDown },
    });

  return {
    get isBusy() {
      return peers.pushesInFlight > 0 || bridge?.isBusy === true;
    },
    get isDiscoveryDone() {
      // A new session misses what is published before it has subscribed.
      return (isDiscovered && subscriber?.isUp !== false) || state === "down";
    },
    send: (to, message) => peers.send(to, message),
    view: () => ({
      ...{
        broker: broker.shown,
        state,
        sinceMs,
        why: whyDown,
        speaks: deps.hasBridge && isActiveBridge() === true,
        waiting: !deps.hasBridge || isActiveBridge() === false ? 0 : waiting.size,
      },
      ...(bridge?.counts ?? { published: 0, taken: 0, refused: 0 }),
    }),
    begin() {
      own = openOwn();
      timer = setInterval(tick, TICK_MS).unref();
      if (!deps.hasBridge) return;
      bridge = new Bridge({
        ...{ kv: deps.kv, confirmed: deps.confirmed, localValues: new LocalValues(deps), waiting, nowMs },
        isActiveBridge: () => (isActiveBridge() === false || !deps.isFilling() ? isActiveBridge() : undefined),
        received: openReceivedVersions(deps.folder, (problem) =>
          log.write("warn", `cannot save the versions received on ${topic}: ${problem}`),
        ),
        canPublish: () => subscriber!.isUp && publisher!.isUp && !deps.mayHaveDiverged(),
        publish: (text) => publisher!.publish(topic, text, 1),
        onRejected: (problem) => onRefused(topic, problem),
      });
      subscriber = openSubscriber();
      publisher = openPublisher();
    },
    async close() {
      clearInterval(timer);
      bridge?.close();
      const { topic: willTopic, payload } = peers.will();
      if (own.isUp) await own.publish(willTopic, payload, 0).catch(() => undefined);
      peers.close();
      await Promise.all([own.close(), subscriber?.close(), publisher?.close()]);
      await access.embedded?.close();
    },
  };
}
