/** Requests to the student's nodes, and their answers. */
import { once } from "node:events";
import { request, type IncomingMessage, type OutgoingHttpHeaders } from "node:http";

export interface Request {
  readonly method: string;
  readonly path: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: Buffer;
}

export interface Answer {
  readonly status: number;
  readonly headers: OutgoingHttpHeaders;
  readonly body: Buffer;
}

const BODY_BYTES_MAX = 4 << 20;
const SHOWN_CHARS_MAX = 120;

/** These describe one connection, so a proxy must not pass them on. */
const HOP_HEADERS = new Set(["connection", "keep-alive", "transfer-encoding", "content-length", "upgrade", "expect"]);

export const PING: Request = { method: "GET", path: "/ping" };
export const HASH: Request = { method: "GET", path: "/store/hash" };

export function post(path: string, text: string): Request {
  return { method: "POST", path, headers: { "content-type": "application/json" }, body: Buffer.from(text) };
}

export function readOf(key: string): Request {
  return { method: "GET", path: `/store/key?key=${encodeURIComponent(key)}` };
}

export function deletionOf(key: string): Request {
  return { ...readOf(key), method: "DELETE" };
}

/** Each request has its own connection, so none outlives a restart. Rejects if there is no whole answer. */
export async function send(port: number, { method, path, headers, body }: Request, signal: AbortSignal): Promise<Answer> {
  const length = body === undefined || body.length === 0 ? {} : { "content-length": body.length };
  const sent = request({ host: "127.0.0.1", port, method, path, headers: { ...headers, ...length }, agent: false, signal }).end(body);
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  sent.on("error", () => undefined);
  return { status: response.statusCode!, ...(await contentOf(response)) };
}

export async function contentOf(message: IncomingMessage): Promise<Pick<Answer, "headers" | "body">> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of message as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > BODY_BYTES_MAX) throw new Error("a body of more than 4 MiB");
  }
  const headers = Object.entries(message.headers).filter(([name]) => !HOP_HEADERS.has(name));
  return { headers: Object.fromEntries(headers), body: Buffer.concat(chunks) };
}

/** Undefined if the body is no JSON. */
export function jsonIn({ body }: Request | Answer): unknown {
  try {
    return JSON.parse(String(body));
  } catch {
    return undefined;
  }
}

/** A property of the body's JSON. */
export function fieldIn(message: Request | Answer, name: string): unknown {
  return (jsonIn(message) as Record<string, unknown> | null | undefined)?.[name];
}

export function requestText({ method, path, body }: Request, charsMax = SHOWN_CHARS_MAX): string {
  return `${method} ${path} ${bodyText(body, charsMax)}`.trimEnd();
}

export function answerText({ status, body }: Answer, charsMax = SHOWN_CHARS_MAX): string {
  return `${status} ${bodyText(body, charsMax)}`.trimEnd();
}

export function shortened(text: string, charsMax = SHOWN_CHARS_MAX): string {
  return text.length > charsMax ? `${text.slice(0, charsMax)}…` : text;
}

function bodyText(body: Buffer | undefined, charsMax: number): string {
  if (body?.includes(0) === true) return `(${body.length} bytes)`;
  return shortened((body?.toString() ?? "").replace(/\s*\n\s*/g, " ").trim(), charsMax);
}
