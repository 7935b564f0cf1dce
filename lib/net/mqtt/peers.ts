/**
 * The nodes at a broker, as one more way to peers: the messages are those that HTTP carries (core/wire/message.ts), and so are pings, pushes and repairs.
 *
 * A node at the broker has the address `mqtt:NAME/ID`. A peer that is known by an address of HTTP as well gets this one as a second way: if one fails, the
 * other is taken (peers/membership.ts).
 *
 *   concord/nodes             who is there (presence.ts)
 *   concord/to/INSTANCE       questions to one node, and answers to its own (exchanges.ts)
 */
import { FrameBudget } from "../../api/http/peer/frame-budget.ts";
import { incarnationIn } from "../../core/data/dot.ts";
import { decodeSteps, encodeSteps, inTurns } from "../../core/wire/frame.ts";
import { rowOf, type Message } from "../../core/wire/message.ts";
import type { Transport } from "../../core/wire/transport.ts";
import type { Connection } from "./connection.ts";
import { Exchanges, whyFailed, type ExchangesDeps, type Said } from "./exchanges.ts";
import { isAtBroker, Presence, type Guest, type PresenceDeps } from "./presence.ts";

/** The node, as far as it is needed here. */
export interface ServedNode {
  /** Why it takes nothing more; undefined while it does. */
  readonly stopped: Error | undefined;
  readonly backlog: { readonly isFull: boolean };
  receive(from: string, message: Message, reply?: (message: Message | undefined) => void): void;
  unreachable(to: string, why: string): void;
  moving(to: string, exchange: number, heard: boolean): void;
  /** Somebody is at the broker. Ids and instances as the node has them: eight characters, each a byte. */
  sighted(sighting: { readonly address: string; readonly name: string; readonly id: string; readonly instance: string }): void;
}

export interface BrokerPeersDeps extends Pick<ExchangesDeps, "keys" | "timeoutMs" | "onRefused">, Pick<PresenceDeps, "self" | "silenceMs"> {
  readonly node: () => ServedNode;
  readonly connection: () => Connection;
  /** Stands before the topics. */
  readonly prefix: string;
  readonly address: () => string;
}

export interface BrokerPeers extends Transport {
  /** Pushes that wait for their answer. */
  readonly pushesUnderWay: number;
  /** The topics that this node reads. */
  topics(): Readonly<Record<string, 0>>;
  /** What the broker says when this node is gone. */
  lastWords(): { readonly topic: string; readonly payload: string };
  take(topic: string, payload: Uint8Array): Promise<void>;
  sayHello(): void;
  /** The connection is gone. */
  onDown(why: string): void;
  guests(): readonly Guest[];
  close(): void;
}

/** Longer in a row than this, other work has its turn. */
const defer = setImmediate;

const NO_BODY = new Uint8Array(0);

export function createBrokerPeers(deps: BrokerPeersDeps): BrokerPeers {
  const { node, connection, prefix } = deps;
  const nodesTopic = `${prefix}concord/nodes`;
  const inboxOf = (instance: string): string => `${prefix}concord/to/${instance}`;
  const budget = new FrameBudget();
  /** Addresses at which somebody was. */
  const known = new Set<string>();
  let pushesUnderWay = 0;
  let isClosed = false;

  /** What is lost is asked for again by whoever misses the answer. */
  const publish = (topic: string, payload: string | Uint8Array): void =>
    void connection()
      .publish(topic, payload, 0)
      .catch(() => undefined);

  const presence: Presence = new Presence({
    ...deps,
    publish: (hello) => publish(nodesTopic, hello),
    onHere({ id, instance, name }, address) {
      known.add(address);
      node().sighted({ address, name, id: incarnationIn(id), instance: incarnationIn(instance) });
    },
    onLeft: (address) => node().unreachable(address, "it has left the broker"),
  });

  const answer = async (from: string, frame: Uint8Array): Promise<Said> => {
    if (!isAtBroker(from)) return { status: 400, body: Buffer.from("who asks here has an address at the broker") };
    const { stopped, backlog } = node();
    if (stopped !== undefined || backlog.isFull) return { status: 503, body: NO_BODY };
    let leave: (() => void) | undefined;
    try {
      leave = budget.enter(frame);
      const decoded = await inTurns(decodeSteps(frame), defer);
      if (!decoded.ok) return { status: 400, body: Buffer.from(decoded.problem) };
      const message = asFrom(from, decoded.message);
      if (rowOf(message.kind).answer === undefined) return { status: 400, body: Buffer.from(`a ${message.kind} that nobody asked for`) };
      const reply = await budget.hold(
        message,
        frame.length,
        () => new Promise<Message | undefined>((resolve) => node().receive(from, message, resolve)),
      );
      return reply === undefined ? { status: 204, body: NO_BODY } : { status: 200, body: await encoded(reply) };
    } catch (error) {
      // There is no room for it now.
      if (error instanceof Error && "status" in error) return { status: 503, body: NO_BODY };
      throw error;
    } finally {
      leave?.();
    }
  };

  const exchanges = new Exchanges({
    ...deps,
    self: () => ({ from: deps.address(), at: deps.self().instance }),
    publish: (instance, payload) => publish(inboxOf(instance), payload),
    answer,
  });

  const carry = async (to: string, message: Message): Promise<void> => {
    const instance = presence.instanceOf(to);
    if (instance === undefined) return node().unreachable(to, connection().isUp ? "it has left the broker" : "the broker is away");
    const said = await exchanges.ask(instance, await encoded(message), () => node().moving(to, message.exchange, true));
    if (said.status === 204 || said.status === 503) return;
    if (said.status !== 200)
      return node().unreachable(to, `it answered ${said.status}: ${Buffer.from(said.body).toString("utf8", 0, 200)}`);
    const decoded = await inTurns(decodeSteps(said.body), defer);
    if (!decoded.ok) return node().unreachable(to, `its answer cannot be read: ${decoded.problem}`);
    if (decoded.message.kind === rowOf(message.kind).answer) node().receive(to, asFrom(to, decoded.message));
  };

  return {
    get pushesUnderWay() {
      return pushesUnderWay;
    },
    send(to, message) {
      if (isClosed) return;
      const pushes = message.kind === "push" ? 1 : 0;
      pushesUnderWay += pushes;
      void Promise.resolve()
        .then(() => carry(to, message))
        .catch((error: unknown) => {
          const why = whyFailed(error);
          if (why !== undefined && !isClosed) node().unreachable(to, why);
        })
        .finally(() => (pushesUnderWay -= pushes));
    },
    topics: () => ({ [nodesTopic]: 0, [inboxOf(deps.self().instance)]: 0 }),
    lastWords: () => ({ topic: nodesTopic, payload: presence.lastWords() }),
    async take(topic, payload) {
      if (topic === nodesTopic) presence.take(payload, performance.now());
      else await exchanges.take(payload);
    },
    sayHello: () => presence.sayHello(),
    onDown(why) {
      presence.forgetAll();
      for (const address of known) node().unreachable(address, `the broker is down: ${why}`);
      known.clear();
    },
    guests: () => presence.guests(performance.now()),
    close() {
      isClosed = true;
      exchanges.close();
    },
  };
}

function encoded(message: Message): Promise<Uint8Array> {
  return inTurns(encodeSteps({ ...message, extras: message.extras ?? {} }), defer);
}

/** A ping, and the answer to it, tell an address of HTTP, which may be another node's as well: many call themselves localhost. */
function asFrom(address: string, message: Message): Message {
  return message.kind === "ping" || message.kind === "pong" ? { ...message, address } : message;
}
