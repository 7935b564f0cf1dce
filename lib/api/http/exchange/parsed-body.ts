/**
 * Reads a body that the program's own server has read before the node.
 *
 * Servers often parse bodies for all their routes (`app.use(express.json())`). Then the stream is at its end, and `request.body` has what
 * the parser made of it. We build a message with the same body again. JSON may be spaced differently afterwards. What a parser has changed
 * for good is refused, with a hint what to do: forms (curl's -d claims to send one), and whole numbers with more digits than JavaScript
 * keeps.
 */
import { IncomingMessage } from "node:http";

/** Where parsers leave what they have read; `rawBody` where the platform or the program keeps the bytes as well. */
interface Parsed {
  readonly body?: unknown;
  readonly rawBody?: unknown;
}

export type Reread = { readonly ok: true; readonly incoming: IncomingMessage } | { readonly ok: false; readonly problem: string };

export function isReadBefore({ readableDidRead }: IncomingMessage): boolean {
  return readableDidRead;
}

export function readAgain(source: IncomingMessage): Reread {
  const { rawBody, body } = source as Parsed;
  if (rawBody instanceof Uint8Array) return { ok: true, incoming: withBody(source, rawBody) };
  const { "content-length": length = "0", "transfer-encoding": framing } = source.headers;
  if (length === "0" && framing === undefined) return { ok: true, incoming: withBody(source, new Uint8Array(0)) };
  if (body instanceof Uint8Array) return { ok: true, incoming: withBody(source, body) };
  if (typeof body === "string") return { ok: true, incoming: withBody(source, Buffer.from(body)) };
  if (body === undefined) return refuse("something in the program has read this request's body before the node");
  if (/^application\/x-www-form-urlencoded/i.test(source.headers["content-type"] ?? "")) {
    return refuse(
      "the program's parser for forms has read this request's body before the node: send it with Content-Type: application/json",
    );
  }
  let text: string;
  try {
    text = JSON.stringify(body, checkNumber);
  } catch (error) {
    return refuse(`the program's parser has read this request's body before the node, and ${(error as Error).message}`);
  }
  return { ok: true, incoming: withBody(source, Buffer.from(text)) };
}

function refuse(problem: string): Reread {
  return { ok: false, problem: `${problem}; or mount the node before what reads bodies` };
}

/** Throws for a number that the parser may have rounded. */
function checkNumber(_name: string, value: unknown): unknown {
  if (Number.isInteger(value) && !Number.isSafeInteger(value)) throw new Error("a number in it has more digits than JavaScript keeps");
  return value;
}

/** Its length is another than was sent, and what was compressed is not any more. */
function withBody(source: IncomingMessage, bytes: Uint8Array): IncomingMessage {
  const incoming = new IncomingMessage(source.socket);
  const { "transfer-encoding": _chunked, "content-encoding": _compressed, ...headers } = source.headers;
  const { method, url, httpVersion, httpVersionMajor, httpVersionMinor, rawHeaders } = source;
  Object.assign(incoming, { method, url, httpVersion, httpVersionMajor, httpVersionMinor, rawHeaders });
  incoming.headers = { ...headers, "content-length": String(bytes.length) };
  // Otherwise its end would be taken for that of the connection.
  incoming.complete = true;
  if (bytes.length > 0) incoming.push(bytes);
  incoming.push(null);
  return incoming;
}
