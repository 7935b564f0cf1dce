/** A low-level HTTP client. It sends the path unchanged, and allows a body with GET. */
import { request, type IncomingHttpHeaders } from "node:http";
import { connect, type Socket } from "node:net";

export interface TestResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly bytes: Buffer;
  readonly json: any; // eslint-disable-line @typescript-eslint/no-explicit-any -- tests inspect responses of any shape
}

export interface TestRequestOptions {
  readonly body?: string | Uint8Array | undefined;
  readonly headers?: Record<string, string>;
}

export function send(url: string, method: string, path: string, { body, headers = {} }: TestRequestOptions = {}): Promise<TestResponse> {
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const length = body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
    const outgoing = request({ hostname, port, method, path, headers: { ...length, ...headers }, agent: false }, (incoming) => {
      const chunks: Buffer[] = [];
      incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
      incoming.on("error", reject);
      incoming.on("end", () => {
        const bytes = Buffer.concat(chunks);
        const text = bytes.toString();
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, text, bytes, json: parsed(text) });
      });
    });
    outgoing.on("error", reject);
    outgoing.end(body);
  });
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Sends raw text, and collects the response until the server closes the connection. */
export function sendRaw(url: string, text: string): Promise<{ readonly text: string }> {
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const socket = connect(Number(port), hostname, () => void socket.write(text));
    let received = "";
    socket.on("data", (chunk: Buffer) => (received += chunk.toString("latin1")));
    socket.on("error", reject);
    socket.on("close", () => resolve({ text: received }));
  });
}

/** Resolves when the node has ended a request whose headers never end. Any older connection is then past the same deadline. */
export async function untilHeadersTimeOut(socket: Socket): Promise<void> {
  socket.on("error", () => undefined).write("GET /ping HTTP/1.1\r\nhost: localhost\r\n");
  await new Promise((resolve) => socket.resume().once("close", resolve));
}
