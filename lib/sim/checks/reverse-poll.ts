/**
 * Visits (node/visits.ts) in a simulated network: what stands between a node and its transport in production stands here too, in the plans in
 * which some nodes cannot connect to others.
 */
import { rowOf, type Message } from "../../core/wire/message.ts";
import type { Clock } from "../../core/ports.ts";
import type { Transport } from "../../core/wire/transport.ts";
import type { Node } from "../../cluster/node/node.ts";
import { Visits } from "../../cluster/node/reverse-poll.ts";
import type { Replica } from "../../cluster/replica/replica.ts";

/** What a visit has brought: what the peer had to say, or undefined for nothing. */
export type Heard = (said: Message | undefined | "failed") => void;

/** Who visits, and only while it is awake. */
interface Visiting {
  readonly name: string;
  readonly clock: Clock;
  whenAwake(happen: () => void): void;
}

interface VisitsDeps {
  readonly machine: Visiting;
  readonly network: { visit(from: string, to: string, message: Message, waits: boolean, heard: Heard): void };
  readonly transport: Transport;
  readonly replica: Replica;
  readonly node: () => Node;
  /** Runs nothing that a crash has overtaken. */
  readonly later: (afterMs: number, run: () => void) => void;
}

/** Whoever talks to a node that has them. */
interface Talking {
  readonly node: Node;
  readonly visits: Visits | undefined;
}

export function createVisits({ machine, network, transport, replica, node, later }: VisitsDeps): Visits {
  return new Visits({
    address: machine.name,
    transport,
    visit: (to, message, waits, heard) => network.visit(machine.name, to, message, waits, (said) => later(0, () => heard(said))),
    node: {
      receive: (from, message, reply) => node().receive(from, message, reply),
      unreachable: (to, why) => node().unreachable(to, why),
    },
    membership: replica.membership,
    clock: machine.clock,
    later,
  });
}

/** A request of a peer that connects, or the reply to one of this node. */
export function hearMessage(
  { node, visits }: Talking,
  from: string,
  message: Message,
  reply: (message: Message | undefined) => void,
): void {
  if (visits === undefined) node.receive(from, message, reply);
  else if (rowOf(message.kind).answer === undefined) visits.receive(from, message);
  else visits.request(from, message, reply);
}

export function hearVisit({ visits }: Talking, from: string, message: Message, answer: Heard): void {
  if (message.kind === "ping") visits?.wait(message, answer);
  else answer(visits?.take(message) === true ? undefined : "failed");
}
