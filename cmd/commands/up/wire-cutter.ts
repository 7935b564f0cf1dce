/**
 * Simulates network splits for `concord up`. It is preloaded into each child node (child.ts) and is not part of a normal `concord
 * serve`.
 *
 * A wire is cut at both ends, because each node opens its own connections. Open sockets are destroyed and new connections fail, so the node
 * sees an unreachable host. No messages are inspected, and the node's own code is not involved.
 */
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";

/** Sent by `concord up` whenever a wire is cut or joined: the ports that this node must not reach. */
export interface CutPorts {
  readonly cutPorts: readonly number[];
}

/** The port of each socket. `remotePort` is undefined while a connection is being opened, so such a socket would survive a cut. */
const ports = new Map<Socket, number>();
let cutPorts: ReadonlySet<number> = new Set();

const destroySocket = (socket: Socket): void => {
  socket.destroy(Object.assign(new Error("the wire is cut"), { code: "EHOSTUNREACH" }));
};

subscribe("net.client.socket", (message) => {
  const { socket } = message as { readonly socket: Socket };
  socket.once("close", () => ports.delete(socket));
  socket.on("connectionAttempt", (_address: string, port: number) => {
    ports.set(socket, port);
    // The event fires during the connection attempt, so destroy the socket on the next tick.
    if (cutPorts.has(port)) process.nextTick(destroySocket, socket);
  });
});

process.on("message", (message: Partial<CutPorts>) => {
  if (message.cutPorts === undefined) return;
  cutPorts = new Set(message.cutPorts);
  for (const [socket, port] of ports) if (cutPorts.has(port)) destroySocket(socket);
  process.send?.({ appliedCuts: true }, () => undefined);
});
// The channel must not keep the process alive.
process.channel?.unref();
process.send?.({ acceptsCuts: true });
