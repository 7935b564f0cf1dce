/**
 * Node's HTTP/2 compatibility classes, adjusted where the app relies on HTTP/1.1 behaviour: the Host header, aborted bodies, and connection
 * headers, which HTTP/2 forbids.
 */
import {
  constants,
  Http2ServerRequest,
  Http2ServerResponse,
  type Http2Session,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import type { ReadableOptions } from "node:stream";
import { THIS_PROCESS } from "../../../core/interface/requester.ts";
import type { Meter, Routed, RouteMeter } from "../meter.ts";

/** The body bytes that each connection has received. */
const arrivals = new WeakMap<Http2Session | ServerHttp2Stream, { bytes: number }>();

/** So a body that has stalled on a busy connection still ends, after half an hour. */
const OTHERS_BYTES_MAX = 16 * 1024 * 1024;

/** What a client may send of one body in a round trip. With the default of 64 KiB, 4 MB would take 12 s at a round trip of 200 ms. */
export const STREAM_WINDOW_BYTES = 1024 * 1024;

export class Http2Request extends Http2ServerRequest {
  /** Body bytes received so far. */
  bytesReceived = 0;
  /** Called with the memory that each part of the body takes while nobody reads it. */
  onBuffered: ((bytes: number) => void) | undefined = undefined;
  readonly #arrivals: { bytes: number };
  readonly #arrivedBefore: number;

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, options: ReadableOptions, rawHeaders: readonly string[]) {
    const { ":authority": authority } = headers;
    if (authority !== undefined) headers.host = authority;
    // A request without a declared length may still have a body. HTTP/1.1 signals that with this header.
    if (!stream.endAfterHeaders && headers["content-length"] === undefined) headers["transfer-encoding"] = "chunked";
    super(stream, headers, options, rawHeaders);
    // A stream that was reset along with its headers has no session any more.
    this.#arrivals = arrivals.getOrInsert(stream.session ?? stream, { bytes: 0 });
    this.#arrivedBefore = this.#arrivals.bytes;
    // Node would report an aborted body as complete.
    stream.on("aborted", () => this.destroy());
  }

  /** Body bytes of all requests of its connection, since it began. They share the link, so a body that waits its turn has not stalled. */
  get connectionBytes(): number {
    return Math.min(this.#arrivals.bytes - this.#arrivedBefore, this.bytesReceived + OTHERS_BYTES_MAX);
  }

  /** Size of the URL and the headers. */
  get headersBytes(): number {
    return this.rawHeaders.reduce((sum, text) => sum + text.length, 0);
  }

  override push(chunk: unknown, encoding?: BufferEncoding): boolean {
    const bytes = chunk instanceof Uint8Array ? chunk.length : 0;
    this.bytesReceived += bytes;
    this.#arrivals.bytes += bytes;
    const hasRoom = super.push(chunk, encoding);
    // Behind a full buffer, the stream fills its own and takes one more flow-control window, without telling us.
    const toCome = Number(this.headers["content-length"] ?? Infinity) - this.bytesReceived;
    this.onBuffered?.(hasRoom || bytes === 0 ? bytes : bytes + Math.min(toCome, this.readableHighWaterMark + STREAM_WINDOW_BYTES));
    return hasRoom;
  }
}

/** How long a client may keep sending an unread body after the response. */
const UPLOAD_GRACE_MS = 500;

export class Http2Response extends Http2ServerResponse<Http2Request> implements Routed {
  meter: Meter | undefined = undefined;
  route: RouteMeter | undefined = undefined;
  startedMs = 0;
  client = THIS_PROCESS;
  /** A streaming call, whose client may stay silent indefinitely. */
  isStreamingCall = false;
  /** See `Pausable`. */
  mayPause = false;

  constructor(stream: ServerHttp2Stream) {
    super(stream);
    stream.once("finish", () => this.#stopUpload(stream));
  }

  /** Does nothing for a handler that finishes after its deadline or after its client has left. */
  override writeHead(status: number, ...given: readonly unknown[]): this {
    if (this.headersSent || this.stream.closed) return this;
    const { connection: _connection, ...headers } = (given.at(-1) ?? {}) as OutgoingHttpHeaders;
    return super.writeHead(status, headers);
  }

  /** Resets the stream of a client that keeps sending after the response. */
  #stopUpload(stream: ServerHttp2Stream): void {
    if (stream.closed || stream.readableEnded) return;
    this.req.resume();
    const timer = setTimeout(() => stream.close(constants.NGHTTP2_NO_ERROR), UPLOAD_GRACE_MS).unref();
    stream.once("close", () => clearTimeout(timer));
  }
}

/** Node's types declare these properties, but the class lacks them. */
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
