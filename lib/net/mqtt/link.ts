/**
 * A node's link to an MQTT broker (`--mqtt`), by which two things go:
 *
 * - The messages of our own nodes, as one more transport beside HTTP (peers.ts). Nodes that share nothing but the broker find each other there, and a node that
 *   comes late, or was away, repairs itself from the others as always. Nothing depends on a message that the broker had to keep.
 * - Writes to and from stores of other kinds, at the topic `kvstore/replication` (outside/speaker.ts).
 *
 * They use separate connections. What the others publish must not be lost, so the broker keeps it while this node is away, and hears that it has arrived when
 * it is on the disk; the messages of nodes are for now, and must not wait behind that.
 *
 * A broker that is away or refuses stops nobody: the log and the status say so, and it is tried again.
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
import { HeldValues } from "./bridge/held-values.ts";
import { openHeard } from "./bridge/received-file.ts";
import { Speaker } from "./bridge/bridge.ts";
import { WaitingKeys } from "./bridge/pending-keys.ts";
import { loadClient, type ConnectMqtt } from "./packages.ts";
import { createBrokerPeers, type ServedNode } from "./peers.ts";
import { addressOf, type Guest } from "./presence.ts";

export { isAtBroker } from "./presence.ts";

/** What has to be there before a node begins. */
export interface BrokerAccess {
  readonly address: BrokerAddress;
  readonly connect: ConnectMqtt;
  readonly embedded: EmbeddedBroker | undefined;
}

/** Rejects with `invalid`: the URL, a package that is missing, or a port that is taken. */
export async function openBrokerAccess(given: string): Promise<BrokerAccess> {
  const address = readBrokerAddress(given);
  const connect = await loadClient(address.isEmbedded);
  return { address, connect, embedded: address.isEmbedded ? await startBroker(address) : undefined };
}

export interface BrokerLinkDeps {
  readonly access: BrokerAccess;
  readonly log: Log;
  /** Ids as the node has them: eight characters, each a byte. */
  readonly self: { readonly id: string; readonly instance: string; readonly name: string };
  readonly node: () => ServedNode;
  readonly kv: () => Pick<Kv, "watch" | "write" | "list">;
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
  /** Something is being brought to a peer. */
  readonly isBusy: boolean;
  /** Those who are at the broker have had the time to say so, or it is down. */
  readonly hasLookedAround: boolean;
  view(): BrokerView;
  /** To be called once, when the node is there. */
  begin(): void;
  /** Says good-bye, and ends all connections. */
  close(): Promise<void>;
}

/** Others answer a hello at once. A process that stands still meanwhile does not hear them, so moments are counted, and not the time. */
const LOOK_MOMENTS = 5;
const MOMENT_MS = 100;

const TICK_MS = 1_000;

/** Of what is refused one line a minute: whoever may publish decides how often. */
const TELL_EVERY_MS = 60_000;

export function createBrokerLink(deps: BrokerLinkDeps): BrokerLink {
  const { access, log, self, node, nowMs, pingEveryMs, timeoutMs } = deps;
  const { address: broker } = access;
  let state: BrokerView["state"] = "connecting";
  let sinceMs = nowMs();
  let whyDown: string | undefined;
  let hasLookedAround = false;
  let toldMs = -Infinity;
  let helloMs = 0;
  let timer: NodeJS.Timeout | undefined;
  let speaker: Speaker | undefined;
  const waiting = new WaitingKeys(deps.folder, nowMs());
  let own: Connection;
  let subscriber: Connection | undefined;
  let publisher: Connection | undefined;

  const change = (to: typeof state, why?: string): void => {
    [state, sinceMs, whyDown] = [to, nowMs(), why];
    if (to === "up") log.write("info", `Broker ${broker.shown} is up`);
    else log.write("warn", `Broker ${broker.shown} is down: ${why}`);
  };
  const onRefused = (from: string, problem: string): void => {
    if (performance.now() - toldMs < TELL_EVERY_MS) return;
    toldMs = performance.now();
    log.write("warn", `${from}: what it sent was refused: ${problem}`);
  };
  const guest = (): Guest => ({ id: formatIncarnation(self.id), instance: formatIncarnation(self.instance), name: self.name, sinceMs });
  const lookAround = (moments: number, upSinceMs: number): void => {
    if (state !== "up" || sinceMs !== upSinceMs) return;
    if (moments === 0) hasLookedAround = true;
    else setTimeout(() => lookAround(moments - 1, upSinceMs), MOMENT_MS).unref();
  };
  const peers = createBrokerPeers({
    ...{ node, keys: deps.keys, timeoutMs, onRefused, prefix: broker.prefix, self: guest },
    silenceMs: Math.max(timeoutMs, 3 * pingEveryMs),
    connection: () => own,
    address: () => addressOf(guest()),
  });
  const isSpeaker = (): boolean | undefined => {
    if (state !== "up" || !hasLookedAround) return undefined;
    const me = guest();
    return peers.guests().every((other) => me.sinceMs < other.sinceMs || (me.sinceMs === other.sinceMs && me.id < other.id));
  };
  const sayHello = (): void => {
    helloMs = performance.now();
    peers.sayHello();
  };
  const tick = (): void => {
    if (state === "up" && performance.now() - helloMs >= pingEveryMs - TICK_MS / 2) sayHello();
    speaker?.tick();
  };

  const shared = { connect: access.connect, broker, tls: deps.tls };
  const openOwn = (): Connection =>
    openConnection({
      ...{ ...shared, isLasting: false, clientId: () => `concord-${guest().instance}` },
      ...{
        topics: () => peers.topics(),
        lastWords: () => peers.lastWords(),
        onMessage: (topic, payload) => void peers.take(topic, payload),
      },
      onUp() {
        change("up");
        sayHello();
        lookAround(LOOK_MOMENTS, sinceMs);
      },
      onDown(why) {
        change("down", why);
        hasLookedAround = false;
        peers.onDown(why);
      },
    });
  const topic = `${broker.prefix}kvstore/replication`;
  const onBridgeDown = (why: string): void => {
    if (state === "up") log.write("warn", `Broker ${broker.shown}: no connection for ${topic}: ${why}`);
  };
  const openSubscriber = (): Connection =>
    openConnection({
      // A node in memory has another id after each start, and nobody would fetch what the broker keeps for it.
      ...{ ...shared, isLasting: deps.folder !== undefined, clientId: () => `concord-${guest().id}-kv` },
      ...{ topics: () => ({ [topic]: 1 }), prefersVersion5: true, onUp: () => undefined },
      onMessage: (_, payload, isRetained) => speaker?.take(payload, isRetained),
      onDown: onBridgeDown,
    });
  // Separate and in MQTT 3.1.1: in MQTT 5, mosquitto 2.0.11 answers an oversized message with an invalid PUBACK, which ends the connection.
  const openPublisher = (): Connection =>
    openConnection({
      ...{ ...shared, isLasting: false, clientId: () => `concord-${guest().instance}-out`, topics: () => ({}) },
      ...{ onUp: () => undefined, onMessage: () => undefined, onDown: onBridgeDown },
    });

  return {
    get isBusy() {
      return peers.pushesUnderWay > 0 || speaker?.isBusy === true;
    },
    get hasLookedAround() {
      return hasLookedAround || state === "down";
    },
    send: (to, message) => peers.send(to, message),
    view: () => ({
      ...{
        broker: broker.shown,
        state,
        sinceMs,
        why: whyDown,
        speaks: deps.hasBridge && isSpeaker() === true,
        waiting: !deps.hasBridge || isSpeaker() === false ? 0 : waiting.size,
      },
      ...(speaker?.counts ?? { published: 0, taken: 0, refused: 0 }),
    }),
    begin() {
      own = openOwn();
      timer = setInterval(tick, TICK_MS).unref();
      if (!deps.hasBridge) return;
      speaker = new Speaker({
        ...{ kv: deps.kv(), held: new HeldValues(deps), waiting, isSpeaker, nowMs },
        heard: openHeard(deps.folder, (problem) => log.write("warn", `what was heard at ${topic} is not kept: ${problem}`)),
        canPublish: () => subscriber!.isUp && publisher!.isUp,
        publish: (text) => publisher!.publish(topic, text, 1),
        onRefused: (problem) => onRefused(topic, problem),
      });
      subscriber = openSubscriber();
      publisher = openPublisher();
    },
    async close() {
      clearInterval(timer);
      speaker?.close();
      const { topic: words, payload } = peers.lastWords();
      if (own.isUp) await own.publish(words, payload, 0).catch(() => undefined);
      peers.close();
      await Promise.all([own.close(), subscriber?.close(), publisher?.close()]);
      await access.embedded?.close();
    },
  };
}
