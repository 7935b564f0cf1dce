/**
 * A slow link on loopback: a proxy whose connections share one bandwidth in each direction. The kernel accepts megabytes before they have
 * crossed, like the worst router. A new connection costs one more round trip, as a TCP handshake does.
 */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Direction } from "./proxy.ts";
import type { Teardown } from "./teardown.ts";

export interface LinkShape {
  readonly kilobits?: number;
  readonly roundTripMs?: number;
  /** Nothing moves during the last `forMs` of every `everyMs`. */
  readonly stalls?: { readonly forMs: number; readonly everyMs: number };
}

/** Connections take turns after this much of the link's time. */
const TURN_MS = 20;

export class SlowLink {
  port = 0;
  /** The bytes that have crossed, without TCP and IP headers. */
  counts = { up: 0, down: 0 };
  #shape: LinkShape = {};
  #shapedMs = 0;
  /** When each direction has carried what is queued. */
  readonly #freeMs = { up: 0, down: 0 };
  readonly #sockets = new Set<Socket>();
  #isCut = false;

  static async open(t: Teardown, targetPort: number, shape: LinkShape = {}): Promise<SlowLink> {
    const link = new SlowLink();
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (caller) => link.#accept(caller, targetPort));
    await once(server.listen(0, "127.0.0.1"), "listening");
    link.port = (server.address() as AddressInfo).port;
    link.open(shape);
    t.teardown(() => {
      link.cut();
      server.close();
    });
    return link;
  }

  get bytes(): number {
    return this.counts.up + this.counts.down;
  }

  /** Ends a cut, and starts counting anew. */
  open(shape: LinkShape): void {
    this.#shape = shape;
    this.#shapedMs = performance.now();
    this.#isCut = false;
    this.counts = { up: 0, down: 0 };
  }

  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(caller: Socket, port: number): void {
    if (this.#isCut) return void caller.on("error", () => undefined).resetAndDestroy();
    const target = connect({ port, host: "127.0.0.1", allowHalfOpen: true, noDelay: true });
    for (const socket of [caller, target]) {
      this.#sockets.add(socket);
      socket.on("error", () => undefined).once("close", () => this.#sockets.delete(socket));
    }
    void this.#carry(caller, target, "up", this.#shape.roundTripMs ?? 0);
    void this.#carry(target, caller, "down", 0);
  }

  async #carry(from: Socket, to: Socket, direction: Direction, afterMs: number): Promise<void> {
    let delivered: Promise<unknown> = Promise.resolve();
    const deliver = (action: () => void): void => {
      const { roundTripMs = 0 } = this.#shape;
      delivered = Promise.all([delivered, roundTripMs > 0 && sleep(roundTripMs / 2)]).then(action);
    };
    if (afterMs > 0) await sleep(afterMs);
    try {
      for await (const chunk of from.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        const turnBytes = Math.ceil(((this.#shape.kilobits ?? 1e7) / 8) * TURN_MS);
        for (let at = 0; at < chunk.length && !to.destroyed; at += turnBytes) {
          const piece = chunk.subarray(at, at + turnBytes);
          await this.#takeTurn(direction, piece.length);
          deliver(() => to.write(piece));
        }
        if (to.destroyed) from.destroy();
      }
      deliver(() => to.end());
    } catch {
      deliver(() => to.destroy());
    }
  }

  async #takeTurn(direction: Direction, bytes: number): Promise<void> {
    const { kilobits = Infinity, stalls = { forMs: 0, everyMs: 1 } } = this.#shape;
    let startMs = Math.max(performance.now() - TURN_MS, this.#freeMs[direction]);
    const leftMs = stalls.everyMs - ((startMs - this.#shapedMs) % stalls.everyMs);
    if (leftMs <= stalls.forMs) startMs += leftMs;
    this.#freeMs[direction] = startMs + (8 * bytes) / kilobits;
    const waitMs = this.#freeMs[direction] - performance.now();
    if (waitMs >= 1) await sleep(waitMs);
    this.counts[direction] += bytes;
  }
}
