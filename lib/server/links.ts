/**
 * Combines all connections between a node and its peers into one transport: messages over HTTP, the base protocol for peers that support
 * nothing else, reverse polls where only one side can connect, and an MQTT broker.
 */
import type { PeerInbox } from "../api/http/peer/peer.ts";
import type { MergePairs } from "../api/http/store/store.ts";
import { ConcordError } from "../core/errors.ts";
import type { Keyspace } from "../core/routing/keyspace.ts";
import type { Clock, Log } from "../core/ports.ts";
import type { MemberView } from "../core/interface/status.ts";
import type { Ping } from "../core/wire/message.ts";
import type { Transport } from "../core/wire/transport.ts";
import { isAtBroker, type BrokerLink } from "../net/mqtt/link.ts";
import type { Node } from "../cluster/node/node.ts";
import { ReversePolling } from "../cluster/node/reverse-poll.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import { createBaseMemory } from "../net/transport/base-memory.ts";
import { createBasePeers } from "../net/transport/base-peer.ts";
import { createHttpTransport, type HttpTransport, type HttpTransportOptions } from "../net/transport/http.ts";
import { createHttpReversePoll } from "../net/transport/reverse-poll.ts";
import type { NodePart } from "./parts.ts";

export interface LinksDeps extends HttpTransportOptions {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  readonly limits?: LinkLimits | undefined;
}

/** The kinds of link that a node does without. */
export interface LinkLimits {
  /** The node neither starts nor answers reverse polls. */
  readonly neverPolls?: boolean;
  /** Why the node does not replicate over the base protocol. */
  readonly baseRefusal?: string;
}

/** What is built over the transport, and receives from it. */
export interface Receivers {
  readonly node: Node;
  readonly keyspace: Keyspace;
  /** Undefined if no broker is configured. */
  readonly broker: BrokerLink | undefined;
}

export interface Links extends NodePart {
  /** True while a broker may still reveal more nodes. */
  readonly isStarting: boolean;
  readonly transport: Transport;
  /** Receives the requests of peers. */
  readonly inbox: PeerInbox;
  readonly takePairs: MergePairs;
  /** True while data is being sent to a peer. */
  readonly isBusy: boolean;
  /** Which side opens the connection, if only one can. `peer` is the member's address on this node. */
  sideOf(peer: string): MemberView["connects"];
  /** Sends an HTTP request to a peer. */
  readonly request: HttpTransport["request"];
  /** Call once, before the first message. */
  connect(receivers: Receivers): void;
  /** Ends the pending reverse polls and stops starting new work. */
  leave(): void;
}

export function createLinks({ replica, clock, log, limits = {}, ...options }: LinksDeps): Links {
  const { neverPolls = false, baseRefusal } = limits;
  let node: Node;
  let broker: BrokerLink | undefined;
  const http = createHttpTransport(options);
  const later = (afterMs: number, run: () => void): void => void setTimeout(run, afterMs).unref();
  const receive: Node["receive"] = (from, message, reply) => node.receive(from, message, reply);
  const unreachable: Node["unreachable"] = (to, why) => node.unreachable(to, why);
  const reversePolling = new ReversePolling({
    address: options.address,
    transport: http,
    poll: createHttpReversePoll(http, options.address),
    neverPolls,
    node: { receive, unreachable },
    membership: replica.membership,
    clock,
    later,
  });
  const open = (keyspace: Keyspace) => {
    const memory = createBaseMemory(keyspace);
    const request: (typeof http)["request"] = (to, peerRequest) => http.request(to, peerRequest);
    const answered = (from: string): void => node.answeredBase(from);
    return { memory, basePeers: createBasePeers({ kv: keyspace.copy, memory, log, request, answered, receive, unreachable }) };
  };
  let base: ReturnType<typeof open>;
  return {
    transport: {
      send(to, message) {
        if (!isAtBroker(to)) reversePolling.send(to, message);
        else if (broker === undefined) unreachable(to, "this node is not connected to a broker");
        else broker.send(to, message);
      },
    },
    inbox: {
      get stopped() {
        return node.stopped;
      },
      get backlog() {
        return node.backlog;
      },
      receive(from, message, reply) {
        if (message.kind === "ping" && isUnexpected(replica, message.address, message)) http.disconnect(message.address);
        reversePolling.request(from, message, reply);
      },
      reversePolling: neverPolls ? undefined : reversePolling,
    },
    takePairs: (pairs) => (baseRefusal === undefined ? base.memory.merge(pairs) : Promise.reject(new ConcordError("invalid", baseRefusal))),
    get isBusy() {
      return http.pushesInFlight > 0 || base.basePeers.isWorking || broker?.isBusy === true;
    },
    request: (to, peerRequest) => http.request(to, peerRequest),
    get isStarting() {
      return broker?.isDiscoveryDone === false;
    },
    onEvent(event) {
      if (event.kind === "push-dropped") base.basePeers.forget(event.peer);
    },
    sideOf: (peer) => reversePolling.sideOf(replica.membership.find(peer)?.route ?? peer),
    connect(receivers) {
      ({ node, broker } = receivers);
      base = open(receivers.keyspace);
      http.attach({
        receive(from, message) {
          if (message.kind === "pong" && isUnexpected(replica, from, message)) http.disconnect(from);
          reversePolling.receive(from, message);
        },
        unreachable: (to, why) => reversePolling.unreachable(to, why),
        hungUp: (to) => node.hungUp(to),
        moving: (to, exchange, received) => node.moving(to, exchange, received),
        // A peer that uses reverse polls is unreachable, so the server at its address is something else.
        sendToBasePeer(to, message) {
          if (baseRefusal !== undefined) unreachable(to, `it is no Concord node, and ${baseRefusal}`);
          else if (reversePolling.sideOf(to) !== "peer") base.basePeers.send(to, message);
        },
      });
      broker?.begin();
    },
    leave() {
      reversePolling.close();
      base.basePeers.close();
    },
    async close() {
      await Promise.all([http.close(), broker?.close()]);
    },
  };
}

/**
 * Whether the open connections to the address may lead to the wrong node. Only a new connection resolves the name again, or lets a load
 * balancer pick another node.
 */
function isUnexpected({ self, membership, members }: Replica, address: string, { instance, extras }: Ping): boolean {
  const id = extras?.id;
  if (instance === self.instance || members.refused.some((node) => node.id === id)) return true;
  return id !== undefined && ![id, ""].includes(membership.find(address)?.id ?? "");
}
