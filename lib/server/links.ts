/**
 * Everything between a node and its peers: messages over HTTP, the base protocol for peers that know no other, visits to and from those of
 * which only one side can connect, and a broker. For the node it is one transport.
 */
import type { PeerInbox } from "../api/http/peer/peer.ts";
import type { TakePairs } from "../api/http/store/store.ts";
import type { Kv } from "../core/interface/kv.ts";
import type { Clock, Log } from "../core/ports.ts";
import type { MemberView } from "../core/interface/status.ts";
import type { Transport } from "../core/wire/transport.ts";
import { isAtBroker, type BrokerLink } from "../net/mqtt/link.ts";
import type { Node } from "../cluster/node/node.ts";
import { Visits } from "../cluster/node/reverse-poll.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import { createBaseMemory } from "../net/transport/base-memory.ts";
import { createBasePeers } from "../net/transport/base-peer.ts";
import { createHttpTransport, type HttpTransport, type HttpTransportOptions } from "../net/transport/http.ts";
import { createHttpVisit } from "../net/transport/reverse-poll.ts";

export interface LinksDeps extends HttpTransportOptions {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  /** They are made with the transport in hand, so they come later: before the first message. */
  readonly node: () => Node;
  readonly kv: () => Kv;
  /** Undefined without one. */
  readonly broker: BrokerLink | undefined;
}

export interface Links {
  /** What the node sends with. */
  readonly transport: Transport;
  /** What peers' requests are given to. */
  readonly inbox: PeerInbox;
  readonly takePairs: TakePairs;
  /** Something is being brought to a peer. */
  readonly isBusy: boolean;
  /** Something for this peer was lost. */
  forget(peer: string): void;
  /** Which side connects when only one can. The peer as the node calls it. */
  sideOf(peer: string): MemberView["connects"];
  /** Asks a peer something that is no message between nodes. */
  readonly request: HttpTransport["request"];
  /** To be called once, when the node and what clients see of it are there. */
  begin(): void;
  /** Peers that wait here are let go, and nothing new is begun. */
  leave(): void;
  /** What is on its way is given up. */
  close(): Promise<void>;
}

export function createLinks({ replica, clock, log, node, kv, broker, ...options }: LinksDeps): Links {
  const http = createHttpTransport(options);
  const later = (afterMs: number, run: () => void): void => void setTimeout(run, afterMs).unref();
  const receive: Node["receive"] = (from, message, reply) => node().receive(from, message, reply);
  const unreachable: Node["unreachable"] = (to, why) => node().unreachable(to, why);
  const visits = new Visits({
    address: options.address,
    transport: http,
    visit: createHttpVisit(http, options.address),
    node: { receive, unreachable },
    membership: replica.membership,
    clock,
    later,
  });
  const open = () => {
    const memory = createBaseMemory(kv());
    const request: (typeof http)["request"] = (to, wanted) => http.request(to, wanted);
    const answered = (from: string): void => node().answeredBase(from);
    return { memory, basePeers: createBasePeers({ kv: kv(), memory, log, request, answered, receive, unreachable }) };
  };
  let base: ReturnType<typeof open>;
  return {
    transport: {
      send(to, message) {
        if (!isAtBroker(to)) visits.send(to, message);
        else if (broker === undefined) unreachable(to, "this node is at no broker");
        else broker.send(to, message);
      },
    },
    inbox: {
      get stopped() {
        return node().stopped;
      },
      get backlog() {
        return node().backlog;
      },
      receive: (from, message, reply) => visits.request(from, message, reply),
      visits,
    },
    takePairs: (pairs) => base.memory.take(pairs),
    get isBusy() {
      return http.pushesUnderWay > 0 || base.basePeers.isWorking || broker?.isBusy === true;
    },
    request: (to, wanted) => http.request(to, wanted),
    forget: (peer) => base.basePeers.forget(peer),
    sideOf: (peer) => visits.sideOf(replica.membership.find(peer)?.route ?? peer),
    begin() {
      base = open();
      http.attach({
        receive(from, message) {
          // A load balancer picks a node for each connection, and this connection leads back here.
          if (message.kind === "pong" && message.instance === replica.self.instance) http.disconnect(from);
          visits.receive(from, message);
        },
        unreachable: (to, why) => visits.unreachable(to, why),
        hungUp: (to) => node().hungUp(to),
        moving: (to, exchange, heard) => node().moving(to, exchange, heard),
        // Whatever answers at a visitor's address, it is not the visitor.
        speakBase: (to, message) => void (visits.sideOf(to) === "peer" || base.basePeers.speak(to, message)),
      });
      broker?.begin();
    },
    leave() {
      visits.close();
      base.basePeers.close();
    },
    async close() {
      await Promise.all([http.close(), broker?.close()]);
    },
  };
}
