/** A command for a node that runs elsewhere: typed here, sent in the Redis protocol, and shown as its answer comes. */
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { ConcordError } from "../../core/errors.ts";
import { showAnswer, wordsOf } from "../commands/cli-syntax.ts";

export interface Elsewhere {
  /** The node's base URL. */
  readonly url: string;
  readonly token?: string | undefined;
  /** The certificate of its CA. */
  readonly ca?: string | undefined;
}

/** Without a byte from the node. */
const SILENT_MS_MAX = 30_000;

/** Resolves with what is to be shown. Rejects with ConcordError: `peer-failed` when the node does not answer in this protocol. */
export async function runElsewhere({ url, token, ca }: Elsewhere, line: string): Promise<string> {
  const words = wordsOf(line);
  if (words === undefined) return "Error: a quote stays open";
  const { protocol, hostname, port, pathname } = new URL(url);
  if (pathname !== "/") throw refused(url, "it is mounted in another server, which speaks HTTP alone");
  const isSecure = protocol === "https:";
  const to = { host: hostname.replace(/^\[|\]$/g, ""), port: port === "" ? (isSecure ? 443 : 80) : Number(port) };
  const socket = isSecure ? connectTls({ ...to, servername: to.host, ...(ca === undefined ? {} : { ca }) }) : connect(to);
  const commands = [...(token === undefined ? [] : [[Buffer.from("AUTH"), Buffer.from(token)]]), words];
  socket.setTimeout(SILENT_MS_MAX, () => socket.destroy(new Error(`it was silent for ${SILENT_MS_MAX / 1000} s`)));
  socket.write(Buffer.concat(commands.map(encodeCommand)));
  let received = Buffer.alloc(0);
  try {
    for await (const packet of socket as AsyncIterable<Buffer>) {
      received = Buffer.concat([received, packet]);
      if (received.toString("latin1", 0, 5) === "HTTP/") break;
      const shown = lastOf(received, commands.length);
      if (shown !== undefined) return shown;
    }
  } catch (error) {
    throw refused(url, error instanceof Error ? error.message : String(error));
  } finally {
    socket.destroy();
  }
  throw refused(url, "it does not speak the Redis protocol, as a node of an older release or a proxy");
}

function refused(url: string, why: string): ConcordError {
  return new ConcordError("peer-failed", `${url} did not take the command: ${why}`);
}

/** What the last of so many answers shows, or the first that is a refusal. */
function lastOf(received: Buffer, answers: number): string | undefined {
  let at = 0;
  for (let left = answers; ; left--) {
    const shown = showAnswer(received, at);
    if (shown === undefined || left === 1 || received[at] === 0x2d) return shown?.text;
    at = shown.end;
  }
}

function encodeCommand(words: readonly Buffer[]): Buffer {
  const parts = words.map((word) => Buffer.concat([Buffer.from(`$${word.length}\r\n`), word, Buffer.from("\r\n")]));
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...parts]);
}
