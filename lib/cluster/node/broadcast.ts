/**
 * Takes what is published at this node to those who listen at other nodes (redis/channels.ts).
 *
 * To each peer one message is under way at a time: so what is published comes in its order, and what comes meanwhile goes together. Nobody keeps a
 * publication: it does not reach a peer that is down, nor one that takes so little that too much waits for it.
 */
import { MESSAGES, PUBLICATIONS_MAX, type Publication, type Publish, type PublishAck } from "../../core/wire/message.ts";
import type { Transport } from "../../core/wire/transport.ts";
import type { Member } from "../replica/replica.ts";

export interface BroadcastDeps {
  readonly transport: Transport;
  readonly members: () => readonly Pick<Member, "address" | "route" | "isUp" | "reads">[];
  readonly later: (run: () => void, afterMs: number) => { cancel(): void };
  /** From other nodes. The bytes are those of the message, and are not kept. */
  readonly onPublished: (publications: readonly Publication[]) => void;
  /** Too much waits for this peer: from now on until it has caught up it misses publications. */
  readonly onLost: (peer: string) => void;
  /** A number to begin with, so that an answer to this node as it was before a restart is none to a new message. */
  readonly firstExchange: number;
}

/** Of one message between nodes; a larger publication goes alone. */
const MESSAGE_BYTES_MAX = 1024 * 1024;

/** What may wait for one peer. */
export const WAITING_BYTES_MAX = 16 * 1024 * 1024;
const WAITING_MAX = 100_000;

/** A message that nobody answers for so long is lost, and the next one goes. */
export const LOST_AFTER_MS = 5_000;

/** Nodes that are remembered, to tell a message that has come twice. */
const SENDERS_MAX = 256;

interface Line {
  readonly waiting: Publication[];
  bytes: number;
  underWay: { readonly exchange: number; readonly timer: { cancel(): void } } | undefined;
  isLosing: boolean;
}

export class Broadcast {
  readonly #deps: BroadcastDeps;
  readonly #lines = new Map<string, Line>();
  readonly #lastFrom = new Map<string, number>();
  #exchange: number;

  constructor(deps: BroadcastDeps) {
    this.#deps = deps;
    this.#exchange = deps.firstExchange;
  }

  /** The bytes are not to be changed afterwards. */
  publish(publication: Publication): void {
    const peers = this.#deps.members().filter(({ isUp, reads }) => isUp && reads >= MESSAGES.publish.number);
    for (const address of this.#lines.keys()) if (!peers.some((peer) => peer.address === address)) this.#drop(address);
    const bytes = sizeOf(publication);
    for (const { address } of peers) {
      const line = this.#lineTo(address);
      const hasRoom = line.waiting.length === 0 || (line.bytes + bytes <= WAITING_BYTES_MAX && line.waiting.length < WAITING_MAX);
      if (hasRoom) {
        line.waiting.push(publication);
        line.bytes += bytes;
      } else if (!line.isLosing) this.#deps.onLost(address);
      line.isLosing = !hasRoom;
      this.#sendNext(address, line);
    }
  }

  /** Returns the answer. */
  receive(from: string, message: Publish | PublishAck): PublishAck | undefined {
    if (message.kind === "publish") {
      // HTTP sends once more what a connection that has just closed may have taken with it.
      if (this.#lastFrom.get(from) !== message.exchange) this.#deps.onPublished(message.publications);
      this.#lastFrom.delete(from);
      this.#lastFrom.set(from, message.exchange);
      if (this.#lastFrom.size > SENDERS_MAX) this.#lastFrom.delete(this.#lastFrom.keys().next().value!);
      return { kind: "publish-ack", exchange: message.exchange };
    }
    for (const [address, line] of this.#lines) if (line.underWay?.exchange === message.exchange) this.#goOn(address, line);
    return undefined;
  }

  #lineTo(address: string): Line {
    let line = this.#lines.get(address);
    if (line === undefined) this.#lines.set(address, (line = { waiting: [], bytes: 0, underWay: undefined, isLosing: false }));
    return line;
  }

  #drop(address: string): void {
    this.#lines.get(address)?.underWay?.timer.cancel();
    this.#lines.delete(address);
  }

  #goOn(address: string, line: Line): void {
    line.underWay?.timer.cancel();
    line.underWay = undefined;
    this.#sendNext(address, line);
  }

  #sendNext(address: string, line: Line): void {
    const peer = this.#deps.members().find((member) => member.address === address);
    if (line.underWay !== undefined || line.waiting.length === 0 || peer === undefined) return;
    let count = 0;
    let bytes = 0;
    while (count < line.waiting.length && count < PUBLICATIONS_MAX && (count === 0 || bytes < MESSAGE_BYTES_MAX)) {
      bytes += sizeOf(line.waiting[count++]!);
    }
    const publications = line.waiting.splice(0, count);
    line.bytes -= bytes;
    const exchange = (this.#exchange = (this.#exchange + 1) >>> 0);
    line.underWay = { exchange, timer: this.#deps.later(() => this.#goOn(address, line), LOST_AFTER_MS) };
    this.#deps.transport.send(peer.route, { kind: "publish", exchange, publications });
  }
}

/** With what it costs to keep it. */
function sizeOf({ channel, message }: Publication): number {
  return channel.length + message.length + 100;
}
