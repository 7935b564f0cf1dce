/**
 * Clients of Redis on the port of HTTP: their first bytes tell them apart.
 *
 * Node's parser of HTTP sees a connection first, and gives up at the first byte that HTTP/1.1 cannot begin with. What it gave up on is looked at here, with
 * or without TLS, and if it is a command, HTTP is told that the connection is over and the socket goes on as one of ours. So HTTP pays nothing for its
 * neighbour and keeps all of its limits; a connection that stays silent is its own, and closed by its deadline.
 *
 * No page in a browser gets through: what it sends begins with a request of HTTP, and the parser does not fail at the first line of that.
 */
import type { Socket } from "node:net";
import { takeFromHttp } from "../../net/listener/hand-off.ts";
import { COMMANDS } from "../commands/commands.ts";
import { SESSION_COMMANDS } from "./session.ts";

const STAR = 0x2a;

/** Lines that people type, or send with nc. */
const NAMES: ReadonlySet<string> = new Set([...COMMANDS.keys(), ...SESSION_COMMANDS.map(({ name }) => name)]);

/** The first packet of a connection, if it speaks the Redis protocol. `error`: what the parser of HTTP gave up with. */
export function firstOfRedis(error: Error, socket: Socket): Buffer | undefined {
  const { rawPacket: packet } = error as { readonly rawPacket?: Buffer };
  // Later on the connection is one of HTTP, whatever a body or a client may put there.
  if (packet === undefined || packet.length !== socket.bytesRead) return undefined;
  return packet[0] === STAR || isTyped(packet) ? packet : undefined;
}

function isTyped(packet: Buffer): boolean {
  const end = packet.indexOf(0x0a);
  const line = packet.toString("latin1", 0, end < 0 ? 0 : Math.min(end, 1024)).trimEnd();
  const [name = "", next = ""] = line.split(" ", 2);
  return NAMES.has(name.toUpperCase()) && !next.startsWith("/") && !/ HTTP\/\d/.test(line);
}

/** While the data is being opened. Clients know the word, and try again. */
export function refuseEarly(error: Error, socket: Socket): boolean {
  if (firstOfRedis(error, socket) === undefined) return false;
  takeFromHttp(socket);
  socket.on("error", () => socket.destroy());
  socket.end("-LOADING the data is being opened; try again\r\n", () => socket.destroy());
  return true;
}
