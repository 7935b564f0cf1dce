/**
 * An in-process network, for tests. Messages are encoded and decoded, so nodes share no objects and codec bugs show up.
 * Delivery is immediate, ordered and lossless. The simulator has its own network.
 */
import { decodeFrame, encodeFrame } from "../../lib/core/wire/frame.ts";
import type { Message } from "../../lib/core/wire/message.ts";
import type { Transport } from "../../lib/core/wire/transport.ts";
import { type PeerProblem, unreachable } from "../../lib/core/interface/problems.ts";

/** The callbacks into a node. */
export interface Receiver {
  receive(from: string, message: Message, reply: (message: Message | undefined) => void): void;
  unreachable(to: string, problem: PeerProblem): void;
}

export interface MemoryNetwork {
  /** The transport of the node at this address. */
  transport(address: string): Transport;
  attach(address: string, receiver: Receiver): void;
  detach(address: string): void;
  /** Frames and bytes delivered, in both directions. */
  readonly traffic: { frames: number; bytes: number };
}

/** `resolve` finds the node that a request to an address reaches. */
export function createMemoryNetwork(resolve = (address: string) => address): MemoryNetwork {
  const receivers = new Map<string, Receiver>();
  const traffic = { frames: 0, bytes: 0 };

  const copyThroughCodec = (message: Message): Message => {
    const frame = encodeFrame(message);
    traffic.frames++;
    traffic.bytes += frame.length;
    const decoded = decodeFrame(frame);
    if (!decoded.ok) throw new Error(`a frame that cannot be read back: ${decoded.problem}`);
    return decoded.message;
  };

  const send = (from: string, to: string, message: Message): void => {
    const copy = copyThroughCodec(message);
    queueMicrotask(() => {
      const receiver = receivers.get(resolve(to));
      if (receiver === undefined) return receivers.get(from)?.unreachable(to, unreachable("nobody listens there"));
      receiver.receive(from, copy, (reply) => {
        if (reply === undefined) return;
        const replyCopy = copyThroughCodec(reply);
        queueMicrotask(() => receivers.get(from)?.receive(to, replyCopy, () => undefined));
      });
    });
  };

  return {
    traffic,
    transport: (address) => ({ send: (to, message) => send(address, to, message) }),
    attach: (address, receiver) => {
      receivers.set(address, receiver);
    },
    detach: (address) => {
      receivers.delete(address);
    },
  };
}
