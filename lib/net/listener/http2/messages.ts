/**
 * Requests and answers of HTTP/2 in the form that those of HTTP/1.1 have, so that one app answers both.
 *
 * Node has such classes. Here they are made to agree with HTTP/1.1 also where it matters to us: a body that breaks off is no body, a large answer can be seen to move,
 * and headers that only concern a connection of HTTP/1.1 are left away.
 */
import { constants, Http2ServerRequest, Http2ServerResponse, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { ReadableOptions } from "node:stream";
import type { Meter, Routed, RouteMeter } from "../meter.ts";
import type { Place, Placed } from "../pipelining.ts";

export class Http2Request extends Http2ServerRequest {
  /** Of the body, so far. */
  bytesCome = 0;

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, options: ReadableOptions, rawHeaders: readonly string[]) {
    const { ":authority": authority } = headers;
    if (authority !== undefined) headers.host = authority;
    // Without a declared length there may be a body all the same. HTTP/1.1 says so with this header, which HTTP/2 does not have.
    if (!stream.endAfterHeaders && headers["content-length"] === undefined) headers["transfer-encoding"] = "chunked";
    super(stream, headers, options, authority === undefined ? rawHeaders : ["host", authority, ...rawHeaders]);
    // Node would say that a body ends where it was broken off.
    stream.on("aborted", () => this.destroy());
  }

  /** Of the URL and the headers. */
  get headersBytes(): number {
    return this.rawHeaders.reduce((sum, text) => sum + text.length, 0);
  }

  override push(chunk: unknown, encoding?: BufferEncoding): boolean {
    if (chunk instanceof Uint8Array) this.bytesCome += chunk.length;
    return super.push(chunk, encoding);
  }
}

/** How long, once it is answered, a client may go on sending a body that nobody reads. */
const REST_MS = 500;

/** Larger ones are written in pieces, so that one can see whether the client takes them (deadlines.ts). */
const PIECE_BYTES = 64 * 1024;

/** They concern the connection, and HTTP/2 forbids them. */
const OF_CONNECTIONS: ReadonlySet<string> = new Set(["connection", "keep-alive", "transfer-encoding", "upgrade"]);

type Written = (error?: Error | null) => void;

export class Http2Response extends Http2ServerResponse<Http2Request> implements Routed, Placed {
  meter: Meter | undefined = undefined;
  route: RouteMeter | undefined = undefined;
  place: Place | undefined = undefined;
  startedMs = 0;
  /** Its client may be silent for as long as it likes. */
  isConversation = false;

  constructor(stream: ServerHttp2Stream) {
    super(stream);
    // Node would hand over all that waits as one piece.
    Object.defineProperty(stream, "_writev", { value: null });
    stream.once("finish", () => this.#partWith(stream));
  }

  /** Whoever answers after the deadline finds that it was answered. */
  override writeHead(status: number, ...given: readonly unknown[]): this {
    if (this.headersSent) return this;
    const headers = given.at(-1) ?? {};
    const pairs = Array.isArray(headers) ? pairsOf(headers as readonly string[]) : Object.entries(headers as Record<string, string>);
    return super.writeHead(status, Object.fromEntries(pairs.filter(([name]) => !OF_CONNECTIONS.has(name.toLowerCase()))));
  }

  override write(chunk: string | Uint8Array, ...rest: readonly unknown[]): boolean {
    const written = rest.findLast((one) => typeof one === "function") as Written | undefined;
    const encoding = typeof rest[0] === "string" ? (rest[0] as BufferEncoding) : "utf8";
    const bytes = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
    let at = 0;
    for (; at + PIECE_BYTES < bytes.length; at += PIECE_BYTES) super.write(bytes.subarray(at, at + PIECE_BYTES));
    return super.write(at === 0 ? bytes : bytes.subarray(at), "utf8", written as (error: Error) => void);
  }

  /** A client that is answered and goes on sending is told to stop. */
  #partWith(stream: ServerHttp2Stream): void {
    if (stream.closed || stream.readableEnded) return;
    this.req.resume();
    const timer = setTimeout(() => stream.close(constants.NGHTTP2_NO_ERROR), REST_MS).unref();
    stream.once("close", () => clearTimeout(timer));
  }
}

/** Node's class says that it has them, and has not. */
Object.defineProperties(Http2Response.prototype, {
  closed: {
    get(this: Http2Response): boolean {
      return this.stream.closed || this.stream.destroyed;
    },
  },
  destroyed: {
    get(this: Http2Response): boolean {
      return this.stream.destroyed;
    },
  },
});

function pairsOf(list: readonly string[]): (readonly [name: string, value: string])[] {
  return list.flatMap((name, i) => (i % 2 === 0 ? [[name, list[i + 1]!] as const] : []));
}
