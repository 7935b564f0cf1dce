/**
 * Takes a connection away from Node's HTTP/1.1, for one of the other protocols that are spoken on the same port.
 *
 * Node's parser sees every connection first, and gives up at the first byte that HTTP/1.1 cannot begin with. So HTTP/1.1 pays nothing for its neighbours and keeps
 * all of its limits; what the parser gave up on goes to whoever knows those first bytes.
 */
import type { Socket } from "node:net";

/** What HTTP listens for on a socket. */
const EVENTS_OF_HTTP = ["data", "end", "close", "drain", "timeout", "error"] as const;

/** Of the listeners that TLS has on its sockets those that end the session. */
const OF_TLS = /^onSocketClose/;

/** Those who serve HTTP here let go of it as of a connection that has closed. TLS is not told: it goes on. */
export function takeFromHttp(socket: Socket): void {
  const ofTls = socket.listeners("close").filter(({ name }) => OF_TLS.test(name)) as (() => void)[];
  for (const listener of ofTls) socket.off("close", listener);
  socket.emit("close", false);
  for (const event of EVENTS_OF_HTTP) socket.removeAllListeners(event);
  for (const listener of ofTls) socket.on("close", listener);
  socket.setTimeout(0);
}
