/**
 * A TCP proxy in front of a node that injects network faults: resets, loss in one or both directions, delay and low bandwidth.
 *
 * Bytes stay in order within a connection. When a fault ends, all connections are reset, because they may have lost bytes.
 */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Teardown } from "../support/teardown.ts";

export type NetworkFault =
  | { readonly kind: "reset" }
  | { readonly kind: "silent" }
  | { readonly kind: "drop responses" }
  | { readonly kind: "drop requests" }
  | { readonly kind: "delay"; readonly delayMs: number }
  | { readonly kind: "trickle"; readonly bytesPerInterval: number }
  /** Resets each connection after this many response bytes. */
  | { readonly kind: "reset midway"; readonly bytes: number };

export interface FaultyProxy {
  readonly url: string;
  /** The bytes forwarded to the node. */
  readonly bytesIn: number;
  begin(fault: NetworkFault): void;
  end(): void;
}

/** The pause between two pieces of a trickle. */
const INTERVAL_MS = 20;

export async function openFaultyProxy(t: Teardown, port: number): Promise<FaultyProxy> {
  const sockets = new Set<Socket>();
  let fault: NetworkFault | undefined;
  let bytesIn = 0;
  const keep = (socket: Socket): void => {
    socket.setNoDelay(true);
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("close", () => sockets.delete(socket));
  };
  const server = createServer((caller) => {
    keep(caller);
    if (fault?.kind === "reset") return void caller.resetAndDestroy();
    const node = connect({ port, host: "127.0.0.1" });
    keep(node);
    let responseBytes = 0;
    const up = createPipe(node);
    const down = createPipe(caller);
    caller.on("data", (chunk: Buffer) => {
      if (fault?.kind === "silent" || fault?.kind === "drop requests") return;
      bytesIn += chunk.length;
      up(chunk, fault);
    });
    node.on("data", (chunk: Buffer) => {
      if (fault?.kind === "silent" || fault?.kind === "drop responses") return;
      responseBytes += chunk.length;
      if (fault?.kind === "reset midway" && responseBytes > fault.bytes) return void caller.resetAndDestroy();
      down(chunk, fault);
    });
    caller.once("close", () => node.destroy());
    node.once("close", () => {
      if (fault?.kind !== "silent") caller.destroy();
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return {
    url: `http://localhost:${(server.address() as AddressInfo).port}`,
    get bytesIn() {
      return bytesIn;
    },
    begin(next) {
      fault = next;
      if (next.kind === "reset") for (const socket of sockets) socket.resetAndDestroy();
    },
    end() {
      if (fault !== undefined) for (const socket of sockets) socket.resetAndDestroy();
      fault = undefined;
    },
  };
}

/** Forwards chunks in order, delayed or in small pieces if the fault requires it. */
function createPipe(to: Socket): (chunk: Buffer, fault: NetworkFault | undefined) => void {
  let last: Promise<void> = Promise.resolve();
  let waiting = 0;
  return (chunk, fault) => {
    if (waiting === 0 && fault?.kind !== "delay" && fault?.kind !== "trickle") return void to.write(chunk);
    waiting++;
    last = last.then(async () => {
      if (fault?.kind === "delay") await sleep(fault.delayMs);
      const pieceBytes = fault?.kind === "trickle" ? fault.bytesPerInterval : chunk.length;
      for (let at = 0; at < chunk.length && !to.destroyed; at += pieceBytes) {
        if (at > 0) await sleep(INTERVAL_MS);
        to.write(chunk.subarray(at, at + pieceBytes));
      }
      waiting--;
    });
  };
}
