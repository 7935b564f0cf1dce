/**
 * Recovers a request body that the embedding program's server has already read.
 *
 * After middleware such as `express.json()` the stream has ended, and `request.body` holds the parsed result. This file builds a new
 * message from it; JSON whitespace may differ. Bodies that the parser may have changed are rejected with a hint: forms (the default type of
 * `curl -d`) and integers beyond JavaScript's precision.
 */
import { IncomingMessage } from "node:http";

/** Parsers put their result in `body`. Some platforms also keep the bytes in `rawBody`. */
interface Parsed {
  readonly body?: unknown;
  readonly rawBody?: unknown;
}

export type Reread = { readonly ok: true; readonly incoming: IncomingMessage } | { readonly ok: false; readonly problem: string };

export function isBodyConsumed({ readableDidRead }: IncomingMessage): boolean {
  return readableDidRead;
}

export function rebuildRequest(source: IncomingMessage): Reread {
  const { rawBody, body } = source as Parsed;
  if (rawBody instanceof Uint8Array) return { ok: true, incoming: withBody(source, rawBody) };
  const { "content-length": length = "0", "transfer-encoding": framing } = source.headers;
  if (length === "0" && framing === undefined) return { ok: true, incoming: withBody(source, new Uint8Array(0)) };
  if (body instanceof Uint8Array) return { ok: true, incoming: withBody(source, body) };
  if (typeof body === "string") return { ok: true, incoming: withBody(source, Buffer.from(body)) };
  if (body === undefined) return failure("something in the program has read this request's body before the node");
  if (/^application\/x-www-form-urlencoded/i.test(source.headers["content-type"] ?? "")) {
    return failure("the program's form parser has read this request's body before the node: send it with Content-Type: application/json");
  }
  let text: string;
  try {
    text = JSON.stringify(body, checkNumber);
  } catch (error) {
    return failure(`the program's parser has read this request's body before the node, and ${(error as Error).message}`);
  }
  return { ok: true, incoming: withBody(source, Buffer.from(text)) };
}

function failure(problem: string): Reread {
  return { ok: false, problem: `${problem}; or mount the node before the body parser` };
}

/** Throws for a number that the parser may have rounded. */
function checkNumber(_name: string, value: unknown): unknown {
  if (Number.isInteger(value) && !Number.isSafeInteger(value)) throw new Error("a number in it has more digits than JavaScript keeps");
  return value;
}

/** The new body may have another length than the original, and is no longer compressed. */
function withBody(source: IncomingMessage, bytes: Uint8Array): IncomingMessage {
  const incoming = new IncomingMessage(source.socket);
  const { "transfer-encoding": _chunked, "content-encoding": _compressed, ...headers } = source.headers;
  const { method, url, httpVersion, httpVersionMajor, httpVersionMinor, rawHeaders } = source;
  Object.assign(incoming, { method, url, httpVersion, httpVersionMajor, httpVersionMinor, rawHeaders });
  incoming.headers = { ...headers, "content-length": String(bytes.length) };
  // Otherwise Node would treat the end of this stream as an aborted connection.
  incoming.complete = true;
  if (bytes.length > 0) incoming.push(bytes);
  incoming.push(null);
  return incoming;
}
