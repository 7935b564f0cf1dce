/**
 * The peer transport over an MQTT broker. It carries the same messages as HTTP (lib/core/wire/message.ts).
 *
 * A node at the broker has the address `mqtt:NAME/ID`. For a peer that also has an HTTP address, membership fails over between the two.
 *
 *   concord/nodes             presence announcements (presence.ts)
 *   concord/to/INSTANCE       one node's inbox for requests and responses (exchanges.ts)
 */
import { FrameBudget } from "../http/frame-budget.ts";
import { incarnationIn } from "../../core/data/dot.ts";
import { runDeferred } from "../../core/steps.ts";
import { decodeSteps, encodeSteps } from "../../core/wire/frame.ts";
import { rowOf, type Message } from "../../core/wire/message.ts";
import type { Transport } from "../../core/wire/transport.ts";
import { isAtBroker } from "./broker-address.ts";
import type { Connection } from "./connection.ts";
import { Exchanges, failureReason, type ExchangesDeps, type ExchangeResponse } from "./exchanges.ts";
import { Presence, type BrokerNode, type PresenceDeps } from "./presence.ts";
import { type PeerProblem, unreachable, wrongAnswer } from "../../core/interface/problems.ts";

/** The part of the node that this transport uses. */
export interface ServedNode {
  /** Why the node has stopped; undefined while it runs. */
  readonly stopped: Error | undefined;
  readonly backlog: { readonly isFull: boolean };
  unreachable(to: string, problem: PeerProblem): void;
  moving(to: string, exchange: number, isResponding: boolean): void;
  /** A node was discovered at the broker. Ids are in their internal format: eight characters, one per byte. */
  discovered(discovery: { readonly address: string; readonly name: string; readonly id: string; readonly instance: string }): void;
}

export interface BrokerPeersDeps extends Pick<ExchangesDeps, "keys" | "timeoutMs" | "onRefused">, Pick<PresenceDeps, "self" | "silenceMs"> {
  readonly node: ServedNode;
  /** Passes messages on to the node. */
  readonly gate: { receive(from: string, message: Message, reply?: (message: Message | undefined) => void): void };
  readonly connection: () => Connection;
  /** The topic prefix. */
  readonly prefix: string;
  readonly address: () => string;
}

export interface BrokerPeers extends Transport {
  /** Pushes that are not acknowledged yet. */
  readonly pushesInFlight: number;
  /** The topics to subscribe to. */
  topics(): Readonly<Record<string, 0>>;
  /** The message that announces this node's departure. */
  will(): { readonly topic: string; readonly payload: string };
  receive(topic: string, payload: Uint8Array): Promise<void>;
  announce(): void;
  /** Call when the connection breaks. */
  onDown(why: string): void;
  presentNodes(): readonly BrokerNode[];
  close(): void;
}

/** Long encoding and decoding yield to other work. */
const defer = setImmediate;

const NO_BODY = new Uint8Array(0);

export function createBrokerPeers(deps: BrokerPeersDeps): BrokerPeers {
  const { node, gate, connection, prefix } = deps;
  const nodesTopic = `${prefix}concord/nodes`;
  const inboxOf = (instance: string): string => `${prefix}concord/to/${instance}`;
  const budget = new FrameBudget();
  /** The addresses discovered on the current connection. */
  const known = new Set<string>();
  let pushesUnderWay = 0;
  let isClosed = false;

  /** Errors are ignored: the initiator retries when it gets no response. */
  const publish = (topic: string, payload: string | Uint8Array): void => {
    connection()
      .publish(topic, payload, 0)
      .catch(() => undefined);
  };

  const presence: Presence = new Presence({
    ...deps,
    publish: (hello) => publish(nodesTopic, hello),
    onPresent({ id, instance, name }, address) {
      known.add(address);
      node.discovered({ address, name, id: incarnationIn(id), instance: incarnationIn(instance) });
    },
    onLeft: (address) => node.unreachable(address, LEFT),
  });

  const handleRequest = async (from: string, frame: Uint8Array): Promise<ExchangeResponse> => {
    if (!isAtBroker(from)) return { status: 400, body: Buffer.from("the sender must have an mqtt: address") };
    const { stopped, backlog } = node;
    if (stopped !== undefined || backlog.isFull) return { status: 503, body: NO_BODY };
    let release: (() => void) | undefined;
    try {
      release = budget.enter(frame);
      const decoded = await runDeferred(decodeSteps(frame), defer);
      if (!decoded.ok) return { status: 400, body: Buffer.from(decoded.problem) };
      const message = withSenderAddress(from, decoded.message);
      if (rowOf(message.kind).answer === undefined) return { status: 400, body: Buffer.from(`a ${message.kind} is not a request`) };
      const reply = await budget.hold(
        message,
        frame.length,
        () => new Promise<Message | undefined>((resolve) => gate.receive(from, message, resolve)),
      );
      return reply === undefined ? { status: 204, body: NO_BODY } : { status: 200, body: await encoded(reply) };
    } catch (error) {
      // The frame budget is exhausted.
      if (error instanceof Error && "status" in error) return { status: 503, body: NO_BODY };
      throw error;
    } finally {
      release?.();
    }
  };

  const exchanges = new Exchanges({
    ...deps,
    self: () => ({ from: deps.address(), at: deps.self().instance }),
    publish: (instance, payload) => publish(inboxOf(instance), payload),
    handleRequest,
  });

  const exchange = async (to: string, message: Message): Promise<void> => {
    const instance = presence.instanceOf(to);
    if (instance === undefined) return node.unreachable(to, connection().isUp ? LEFT : unreachable("the broker is down"));
    const response = await exchanges.request(instance, await encoded(message), () => node.moving(to, message.exchange, true));
    if (response.status === 204 || response.status === 503) return;
    if (response.status !== 200)
      return node.unreachable(
        to,
        wrongAnswer(`it responded with ${response.status}: ${Buffer.from(response.body).toString("utf8", 0, 200)}`),
      );
    const decoded = await runDeferred(decodeSteps(response.body), defer);
    if (!decoded.ok) return node.unreachable(to, wrongAnswer(`its response is invalid: ${decoded.problem}`));
    if (decoded.message.kind === rowOf(message.kind).answer) gate.receive(to, withSenderAddress(to, decoded.message));
  };

  return {
    get pushesInFlight() {
      return pushesUnderWay;
    },
    send(to, message) {
      if (isClosed) return;
      const pushes = message.kind === "push" ? 1 : 0;
      pushesUnderWay += pushes;
      void Promise.resolve()
        .then(() => exchange(to, message))
        .catch((error: unknown) => {
          const why = failureReason(error);
          if (why !== undefined && !isClosed) node.unreachable(to, unreachable(why));
        })
        .finally(() => (pushesUnderWay -= pushes));
    },
    topics: () => ({ [nodesTopic]: 0, [inboxOf(deps.self().instance)]: 0 }),
    will: () => ({ topic: nodesTopic, payload: presence.willPayload() }),
    async receive(topic, payload) {
      if (topic === nodesTopic) presence.receive(payload, performance.now());
      else await exchanges.receive(payload);
    },
    announce: () => presence.announce(),
    onDown(why) {
      presence.forgetAll();
      for (const address of known) node.unreachable(address, unreachable(`the broker is down: ${why}`));
      known.clear();
    },
    presentNodes: () => presence.presentNodes(performance.now()),
    close() {
      isClosed = true;
      exchanges.close();
    },
  };
}

function encoded(message: Message): Promise<Uint8Array> {
  return runDeferred(encodeSteps(message), defer);
}

/**
 * Replaces the HTTP address in a ping or pong with the broker address. The HTTP address may be ambiguous: many nodes call themselves
 * localhost.
 */
function withSenderAddress(address: string, message: Message): Message {
  return message.kind === "ping" || message.kind === "pong" ? { ...message, address } : message;
}

const LEFT: PeerProblem = { cause: "absent", why: "it has left the broker" };
