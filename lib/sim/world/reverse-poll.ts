/**
 * Connects the production code for reverse polls (lib/cluster/node/reverse-poll.ts) to the simulated network. Used in plans where some
 * nodes cannot connect to others.
 */
import { rowOf, type Message } from "../../core/wire/message.ts";
import type { Clock } from "../../core/ports.ts";
import type { Transport } from "../../core/wire/transport.ts";
import type { Node } from "../../cluster/node/node.ts";
import { ReversePolling } from "../../cluster/node/reverse-poll.ts";
import type { Replica } from "../../cluster/replica/replica.ts";

/** Receives the result of a reverse poll: the peer's message, or undefined if it had none. */
export type PollCallback = (polled: Message | undefined | "failed") => void;

/** The machine that polls. */
interface PollingMachine {
  readonly name: string;
  readonly clock: Clock;
  whenAwake(happen: () => void): void;
}

interface ReversePollDeps {
  readonly machine: PollingMachine;
  readonly network: { poll(from: string, to: string, message: Message, waits: boolean, onResult: PollCallback): void };
  readonly transport: Transport;
  readonly replica: Replica;
  readonly pingEveryMs: number;
  readonly node: () => Node;
  /** Schedules a callback, which is dropped if the node crashes first. */
  readonly later: (afterMs: number, run: () => void) => void;
}

/** The node that receives a message. */
interface Recipient {
  readonly node: Node;
  readonly reversePolling: ReversePolling | undefined;
}

export function createReversePolls({ machine, network, transport, replica, node, later, pingEveryMs }: ReversePollDeps): ReversePolling {
  return new ReversePolling({
    address: replica.self.address,
    transport,
    poll: (to, message, waits, onResult) => network.poll(machine.name, to, message, waits, (polled) => later(0, () => onResult(polled))),
    node: {
      receive: (from, message, reply) => node().receive(from, message, reply),
      unreachable: (to, problem) => node().unreachable(to, problem),
    },
    pingEveryMs,
    membership: replica.membership,
    clock: machine.clock,
    later,
  });
}

/** Delivers a peer's request, or the reply to a request of this node. */
export function receiveMessage(
  { node, reversePolling }: Recipient,
  from: string,
  message: Message,
  reply: (message: Message | undefined) => void,
): void {
  if (reversePolling === undefined) node.receive(from, message, reply);
  else if (rowOf(message.kind).answer === undefined) reversePolling.receive(from, message);
  else reversePolling.request(from, message, reply);
}

export function receiveReversePoll({ reversePolling }: Recipient, from: string, message: Message, answer: PollCallback): void {
  if (message.kind === "ping") reversePolling?.wait(message, answer);
  else answer(reversePolling?.acceptReply(message) === true ? undefined : "failed");
}
