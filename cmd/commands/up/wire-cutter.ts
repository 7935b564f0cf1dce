/**
 * Lets `concord up` cut the wires between its nodes. It is loaded into each of them before the node itself (child.ts), and into no other process:
 * `concord serve` by itself has nothing of it.
 *
 * A wire is cut at both ends, since each node opens connections of its own. Those that are open break, and no new ones come about: to the node this is a
 * network that has no way to its peer. No message is looked at, and the node's own code has no part in it.
 */
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";

/** From `concord up`, whenever a wire is cut or joined: the ports that this node cannot reach. */
export interface CutPorts {
  readonly cutPorts: readonly number[];
}

const sockets = new Set<Socket>();
let cutPorts: ReadonlySet<number> = new Set();

const breakOff = (socket: Socket): void => void socket.destroy(Object.assign(new Error("the wire is cut"), { code: "EHOSTUNREACH" }));

subscribe("net.client.socket", (message) => {
  const { socket } = message as { readonly socket: Socket };
  sockets.add(socket);
  socket.once("close", () => sockets.delete(socket));
  // The attempt is still being made while this is told.
  socket.on("connectionAttempt", (_address: string, port: number) => cutPorts.has(port) && process.nextTick(breakOff, socket));
});

process.on("message", (message: Partial<CutPorts>) => {
  if (message.cutPorts === undefined) return;
  cutPorts = new Set(message.cutPorts);
  for (const socket of sockets) if (cutPorts.has(socket.remotePort ?? 0)) breakOff(socket);
});
// The node decides when its process ends.
process.channel?.unref();
process.send?.({ takesCuts: true });
