/** Sends a typed command line to a remote node over the Redis protocol, and formats the reply. */
import { connect, isIP } from "node:net";
import { connect as connectTls } from "node:tls";
import { ConcordError } from "../../core/errors.ts";
import { formatEncodedReply, wordsOf } from "../commands/cli-syntax.ts";

export interface RemoteNode {
  /** The node's base URL. */
  readonly url: string;
  readonly token?: string | undefined;
  /** The certificate of its CA. */
  readonly ca?: string | undefined;
}

const IDLE_TIMEOUT_MS = 30_000;

/** Resolves with the formatted reply. Rejects with `peer-failed` if the node does not reply in the Redis protocol. */
export async function runRemoteCommand({ url, token, ca }: RemoteNode, line: string): Promise<string> {
  const words = wordsOf(line);
  if (words === undefined) return "Error: unbalanced quotes";
  const { protocol, hostname, port, pathname } = new URL(url);
  if (pathname !== "/") throw commandFailed(url, "it is mounted in another server, which only serves HTTP");
  const isSecure = protocol === "https:";
  const to = { host: hostname.replace(/^\[|\]$/g, ""), port: port === "" ? (isSecure ? 443 : 80) : Number(port) };
  // TLS forbids an IP address as the server name. The certificate is still checked against the host.
  const name = isIP(to.host) === 0 ? { servername: to.host } : {};
  const socket = isSecure ? connectTls({ ...to, ...name, ...(ca === undefined ? {} : { ca }) }) : connect(to);
  const commands = [...(token === undefined ? [] : [[Buffer.from("AUTH"), Buffer.from(token)]]), words];
  socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy(new Error(`no reply for ${IDLE_TIMEOUT_MS / 1000} s`)));
  socket.write(Buffer.concat(commands.map(encodeCommand)));
  let received = Buffer.alloc(0);
  try {
    for await (const packet of socket as AsyncIterable<Buffer>) {
      received = Buffer.concat([received, packet]);
      if (received.toString("latin1", 0, 5) === "HTTP/") break;
      const formatted = lastReply(received, commands.length);
      if (formatted !== undefined) return formatted;
    }
  } catch (error) {
    throw commandFailed(url, error instanceof Error ? error.message : String(error));
  } finally {
    socket.destroy();
  }
  throw commandFailed(url, "it does not support the Redis protocol; it may be a proxy");
}

function commandFailed(url: string, why: string): ConcordError {
  return new ConcordError("peer-failed", `${url} did not accept the command: ${why}`);
}

/** Formats the last of `replies` replies, or the first error among them. */
function lastReply(received: Buffer, replies: number): string | undefined {
  let at = 0;
  for (let left = replies; ; left--) {
    const formatted = formatEncodedReply(received, at);
    if (formatted === undefined || left === 1 || received[at] === 0x2d) return formatted?.text;
    at = formatted.end;
  }
}

function encodeCommand(words: readonly Buffer[]): Buffer {
  const parts = words.map((word) => Buffer.concat([Buffer.from(`$${word.length}\r\n`), word, Buffer.from("\r\n")]));
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...parts]);
}
