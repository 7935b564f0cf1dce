/**
 * Recognises Redis clients on the shared port by their first bytes (see lib/net/listener/protocol.ts).
 *
 * A web page cannot get through: a browser always starts with an HTTP request line, which is never treated as a command.
 */
import type { Socket } from "node:net";
import { COMMANDS } from "../commands/commands.ts";
import { SESSION_COMMANDS } from "./session.ts";

/** RESP commands are arrays, which start with "*". */
const STAR = 0x2a;

const NAMES: ReadonlySet<string> = new Set([...COMMANDS.keys(), ...SESSION_COMMANDS.map(({ name }) => name)]);

export function isRedis(first: Buffer): boolean {
  return first[0] === STAR || isInlineCommand(first);
}

/** A command as typed into telnet or nc. GET is also an HTTP method, so the rest of the line decides. */
export function isInlineCommand(first: Buffer): boolean {
  const end = first.indexOf("\n");
  const line = first.toString("latin1", 0, end < 0 ? first.length : end).trim();
  const [name = "", argument = ""] = line.split(/\s+/, 2);
  // Without its end, a line does not show an HTTP version.
  const isHttp = ((name === "GET" || end < 0) && /^(?:\/|https?:\/\/)/i.test(argument)) || / HTTP\/\d/.test(line);
  return !isHttp && NAMES.has(name.toUpperCase());
}

/** Rejects Redis clients while the data is being opened. Clients retry after LOADING. */
export function rejectWhileLoading(first: Buffer, socket: Socket): boolean {
  if (!isRedis(first)) return false;
  socket.end("-LOADING the data is being opened; try again\r\n", () => socket.destroy());
  return true;
}
