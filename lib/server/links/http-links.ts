/** A node's HTTP connections to its peers, with reverse polls where only one side can connect. links.ts passes their messages on. */
import type { Node } from "../../cluster/node/node.ts";
import { ReversePolling } from "../../cluster/node/reverse-poll.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import type { MemberView } from "../../core/interface/status.ts";
import type { Clock, Log } from "../../core/ports.ts";
import { createHttpTransport, type HttpTransport, type HttpTransportOptions } from "../../net/transport/http.ts";
import { createHttpReversePoll } from "../../net/transport/reverse-poll.ts";
import { ReleaseGate } from "./release-gate.ts";

/** The kinds of link that a node does without. */
export interface LinkLimits {
  /** The node neither starts nor answers reverse polls. */
  readonly neverPolls?: boolean;
  /** Why the node does not replicate over the base protocol. */
  readonly baseRefusal?: string;
}

export interface HttpLinks {
  readonly http: HttpTransport;
  readonly reversePolling: ReversePolling;
  /** All messages of peers reach the node through it, also those from a broker. */
  readonly releaseGate: ReleaseGate;
  readonly limits: LinkLimits;
  /** Which side opens the connection, if only one can. `peer` is the member's address on this node. */
  readonly sideOf: (peer: string) => MemberView["connects"];
  readonly request: HttpTransport["request"];
  close(): Promise<void>;
}

export function createHttpLinks(node: Node, clock: Clock, log: Log, options: HttpTransportOptions, limits: LinkLimits = {}): HttpLinks {
  const { membership, self } = node.replica;
  const http = createHttpTransport({ ...options, id: () => formatIncarnation(self.id) });
  const releaseGate = new ReleaseGate(node, log);
  const reversePolling = new ReversePolling({
    address: options.address,
    transport: http,
    poll: createHttpReversePoll(http, options.address),
    pingEveryMs: options.pingEveryMs,
    timeoutMs: options.timeoutMs,
    neverPolls: limits.neverPolls === true,
    node: { receive: releaseGate.receive.bind(releaseGate), unreachable: node.unreachable.bind(node), moving: node.moving.bind(node) },
    membership,
    clock,
    later: (afterMs, run) => {
      setTimeout(run, afterMs).unref();
    },
  });
  return {
    http,
    reversePolling,
    releaseGate,
    limits,
    sideOf: (peer) => reversePolling.sideOf(membership.find(peer)?.route ?? peer),
    request: (to, request) => http.request(to, request),
    close: () => http.close(),
  };
}
