/** An HTTP/2 client that sends several requests on one connection. */
import { once } from "node:events";
import { connect, type ClientHttp2Session, type ClientHttp2Stream, type IncomingHttpHeaders } from "node:http2";
import type { TestResponse, TestRequestOptions } from "./http.ts";
import type { Teardown } from "./teardown.ts";

export interface Http2Client {
  readonly session: ClientHttp2Session;
  /** Rejects when the request or the connection breaks. */
  readonly request: (method: string, path: string, sent?: TestRequestOptions) => Promise<TestResponse>;
  /** Starts a request whose body the caller writes. */
  readonly open: (method: string, path: string, headers?: Record<string, string>) => ClientHttp2Stream;
}

/** With `ca`, connects over TLS and trusts that certificate. */
export async function connectHttp2(t: Teardown, url: string, ca?: string): Promise<Http2Client> {
  const session = connect(url, { ca, servername: "localhost" });
  session.on("error", () => undefined);
  t.teardown(() => session.destroy());
  await once(session, "connect");
  const open = (method: string, path: string, headers: Record<string, string> = {}): ClientHttp2Stream =>
    session.request({ ":method": method, ":path": path, ...headers }, { endStream: false });
  return {
    session,
    open,
    request(method, path, { body, headers } = {}) {
      const length: Record<string, string> = body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
      const stream = open(method, path, { ...length, ...headers });
      stream.end(body);
      return readResponse(stream);
    },
  };
}

export async function readResponse(stream: ClientHttp2Stream): Promise<TestResponse> {
  const responded = new Promise<IncomingHttpHeaders & { ":status"?: number }>((resolve, reject) => {
    stream.once("response", resolve).once("error", reject);
    stream.once("close", () => reject(new Error(`the request ended without a response, with code ${stream.rstCode}`)));
  });
  const chunks: Buffer[] = [];
  stream.on("data", (chunk: Buffer) => chunks.push(chunk));
  const ended = new Promise((resolve) => stream.once("close", resolve));
  const headers = await responded;
  await ended;
  const bytes = Buffer.concat(chunks);
  const text = bytes.toString();
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    json = undefined;
  }
  return { status: headers[":status"] ?? 0, headers, text, bytes, json };
}
