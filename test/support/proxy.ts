/** A TCP proxy on loopback that counts bytes and injects network faults. Without a fault, it neither changes nor delays data. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Teardown } from "./teardown.ts";

export type NetworkFault =
  /** Resets the open connections, and each new one. */
  | { readonly kind: "refuse" }
  /** Resets the open connections, and then each one that sends a matching chunk. */
  | { readonly kind: "refuse requests"; readonly matching: RegExp }
  /** Loses all data, and hides that the target has closed a connection. */
  | { readonly kind: "silent" }
  /** Like `silent`, but resets the open connections first. */
  | { readonly kind: "hang" }
  /** Hangs, without a reset, after this many response bytes on all connections together. */
  | { readonly kind: "hang after"; readonly bytes: number }
  | { readonly kind: "drop requests" | "drop responses" }
  | { readonly kind: "delay"; readonly delayMs: number }
  /** Splits each chunk into pieces, in both directions. */
  | { readonly kind: "trickle"; readonly bytesPerInterval: number }
  /** Limits the responses of all connections together. */
  | { readonly kind: "bandwidth"; readonly bytesPerSecond: number }
  /** Breaks each connection after this many response bytes, until `times` connections are broken. */
  | { readonly kind: "reset midway" | "close midway"; readonly bytes: number; readonly times?: number };

/** `up` is towards the target. */
export type Direction = "up" | "down";

export interface Connection {
  /** Overrides the proxy's fault for this connection's further data. */
  fault?: NetworkFault;
}

/** Called for each new connection. The result observes the chunks that are forwarded. */
export type Tap = (connection: Connection) => (chunk: Buffer, direction: Direction) => void;

interface Link extends Connection {
  readonly caller: Socket;
  readonly target: Socket;
  responseBytes: number;
}

/** The pause between two pieces of a chunk. */
const INTERVAL_MS = 20;

export async function openProxy(t: Teardown, targetPort: number, options: { fault?: NetworkFault; tap?: Tap } = {}): Promise<TcpProxy> {
  const proxy = new TcpProxy(targetPort, options.tap);
  await proxy.listen();
  t.teardown(() => proxy.close());
  if (options.fault !== undefined) proxy.begin(options.fault);
  return proxy;
}

export class TcpProxy {
  port = 0;
  /** Where new connections go. */
  targetPort: number;
  /** The bytes forwarded, without TCP and IP headers, and the connections accepted and broken midway. */
  counts = { up: 0, down: 0, connections: 0, broken: 0 };
  readonly #tap: Tap | undefined;
  readonly #server = createServer({ allowHalfOpen: true, noDelay: true }, (caller) => this.#accept(caller));
  readonly #links = new Set<Link>();
  #fault: NetworkFault | undefined;
  /** The number of connections that share the bandwidth at this moment. */
  #sending = 0;

  constructor(targetPort: number, tap?: Tap) {
    this.targetPort = targetPort;
    this.#tap = tap;
  }

  get url(): string {
    return `http://localhost:${this.port}`;
  }

  /** The bytes forwarded in both directions. */
  get bytes(): number {
    return this.counts.up + this.counts.down;
  }

  get connections(): readonly Connection[] {
    return [...this.#links];
  }

  get isHanging(): boolean {
    return this.#fault?.kind === "hang";
  }

  resetCounts(): void {
    this.counts = { up: 0, down: 0, connections: 0, broken: 0 };
  }

  /** Replaces the current fault. */
  begin(fault: NetworkFault): void {
    this.#fault = fault;
    if (fault.kind === "refuse" || fault.kind === "refuse requests" || fault.kind === "hang") this.#resetAll();
  }

  /** Ends the fault, and resets the connections because they may have lost bytes. */
  end(): void {
    if (this.#fault !== undefined) this.#resetAll();
    this.#fault = undefined;
  }

  /** Closes the connections and the port, so that callers get ECONNREFUSED. `listen` opens the same port again. */
  async close(): Promise<void> {
    for (const { caller } of this.#links) caller.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(this.port, "127.0.0.1"), "listening");
    this.port = (this.#server.address() as AddressInfo).port;
  }

  #resetAll(): void {
    for (const { caller } of this.#links) reset(caller);
  }

  #accept(caller: Socket): void {
    caller.on("error", () => undefined);
    if (this.#fault?.kind === "refuse") return reset(caller);
    this.counts.connections++;
    const target = connect({ port: this.targetPort, host: "127.0.0.1", allowHalfOpen: true, noDelay: true }).on("error", () => undefined);
    const link: Link = { caller, target, responseBytes: 0 };
    const observe = this.#tap?.(link);
    this.#links.add(link);
    caller.once("close", () => {
      this.#links.delete(link);
      if (caller.readableEnded) target.destroySoon();
      else target.destroy();
    });
    // Without the proxy, nothing would be sent to a target that is down, so nothing is counted.
    target.once("connect", () => void this.#forward(link, "up", observe));
    void this.#forward(link, "down", observe);
  }

  /** Forwards one direction in order, and then its end. */
  async #forward(link: Link, direction: Direction, observe: ReturnType<Tap> | undefined): Promise<void> {
    const [from, to] = direction === "up" ? [link.caller, link.target] : [link.target, link.caller];
    const isEndHidden = (): boolean => direction === "down" && isSilent(link.fault ?? this.#fault);
    try {
      for await (const chunk of from.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        if (!this.#admit(link, direction, chunk)) continue;
        this.counts[direction] += chunk.length;
        observe?.(chunk, direction);
        await this.#send(to, chunk, direction, link.fault ?? this.#fault);
      }
      if (!isEndHidden()) to.end();
    } catch (error) {
      if (!from.destroyed) throw error;
      if (!isEndHidden()) to.destroy();
    }
  }

  /** Applies the faults that lose data. Returns false if the chunk is lost. */
  #admit(link: Link, direction: Direction, chunk: Buffer): boolean {
    const fault = link.fault ?? this.#fault;
    if (isSilent(fault) || link.caller.destroyed) return false;
    if (direction === "up") {
      if (fault?.kind === "refuse requests" && fault.matching.test(chunk.toString("latin1"))) reset(link.caller);
      return fault?.kind !== "drop requests" && !link.caller.destroyed;
    }
    link.responseBytes += chunk.length;
    switch (fault?.kind) {
      case "hang after":
        this.#fault = chunk.length < fault.bytes ? { ...fault, bytes: fault.bytes - chunk.length } : { kind: "hang" };
        return !this.isHanging;
      case "reset midway":
      case "close midway":
        if (link.responseBytes <= fault.bytes || this.counts.broken === fault.times) return true;
        this.counts.broken++;
        if (fault.kind === "reset midway") reset(link.caller);
        else link.caller.destroy();
        return false;
      default:
        return fault?.kind !== "drop responses";
    }
  }

  /** Applies the faults that slow data down. */
  async #send(to: Socket, chunk: Buffer, direction: Direction, fault: NetworkFault | undefined): Promise<void> {
    if (fault?.kind === "trickle") return writeInPieces(to, chunk, () => fault.bytesPerInterval);
    if (fault?.kind === "bandwidth" && direction === "down") {
      this.#sending++;
      await sleep(INTERVAL_MS);
      await writeInPieces(to, chunk, () => Math.ceil((fault.bytesPerSecond * INTERVAL_MS) / 1_000 / this.#sending));
      return void this.#sending--;
    }
    if (fault?.kind === "delay") await sleep(fault.delayMs);
    await new Promise((resolve) => to.write(chunk, resolve));
  }
}

function isSilent(fault: NetworkFault | undefined): boolean {
  return fault?.kind === "silent" || fault?.kind === "hang";
}

/** Node.js cannot reset a socket that it is shutting down. */
function reset(socket: Socket): void {
  if (socket.writableEnded || socket.destroyed) socket.destroy();
  else socket.resetAndDestroy();
}

async function writeInPieces(to: Socket, chunk: Buffer, pieceBytes: () => number): Promise<void> {
  for (let at = 0; at < chunk.length && !to.destroyed;) {
    if (at > 0) await sleep(INTERVAL_MS);
    to.write(chunk.subarray(at, (at += pieceBytes())));
  }
}
