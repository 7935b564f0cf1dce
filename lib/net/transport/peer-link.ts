/** The connections to one peer, and the one way to send it an HTTP request: signed, with progress reports, and with a limited response. */
import { Pool, type Dispatcher } from "undici";
import { ConcordError } from "../../core/errors.ts";
import { STREAM_HEADER } from "../../core/wire/stream.ts";
import { CLOCK_HEADER } from "../../core/wire/transport.ts";
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { SigningSession, type SignedResponse } from "../auth/signing-session.ts";
import type { TlsTexts } from "../auth/tls-files.ts";
import { connectorOf } from "./connector.ts";
import { inChunks, type IdleTimeout } from "./idle-timeout.ts";

export interface LinkOptions {
  /** Returns the current signing keys. Without it, requests are not signed. */
  readonly keys: (() => ClusterKeys) | undefined;
  /** Without it, https uses the system's CAs and http is allowed. */
  readonly tls: TlsTexts | undefined;
  /** The node's `--timeout`. */
  readonly timeoutMs: number;
  /** A peer that has sent something within this time gets longer to connect (connector.ts). */
  readonly recentMs: number;
  readonly keepAliveMs: number;
  readonly connectionsMax: number | null;
  readonly responseBytesMax: number;
}

export interface LinkRequest {
  readonly method: string;
  /** Relative to the peer's base URL. */
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array | undefined;
}

export interface LinkResponse extends SignedResponse {
  readonly offersStream?: boolean;
  /** The peer's clock, if it has refused this node's certificate for its dates. */
  readonly clockMs?: number | undefined;
}

/** Responses up to this size are read without progress reports. */
const SHORT_BYTES = 16 * 1024;

export class PeerLink {
  readonly pool: Pool;
  readonly session: SigningSession | undefined;
  /** The certificates that the pool was opened with. Renewed ones need a new link. */
  readonly tls: TlsTexts | undefined;
  /** Without a trailing slash. */
  readonly baseUrl: string;
  /** The monotonic time at which bytes last arrived from the peer. */
  lastReceivedMs = -Infinity;
  readonly #basePath: string;
  readonly #responseBytesMax: number;

  /** Throws `invalid`, because an address learned from a ping can be any string. */
  constructor(address: string, { keys, tls, timeoutMs, recentMs, keepAliveMs, connectionsMax, responseBytesMax }: LinkOptions) {
    if (!/^https?:/i.test(address) || !URL.canParse(address)) throw new ConcordError("invalid", "its address is not an HTTP URL");
    const url = new URL(address);
    if (tls !== undefined && url.protocol !== "https:")
      throw new ConcordError("invalid", "its address uses http://, but this node requires TLS");
    this.pool = new Pool(url.origin, {
      connections: connectionsMax,
      allowH2: false,
      connect: connectorOf(tls, timeoutMs, () => performance.now() - this.lastReceivedMs < recentMs),
      // undici's timeouts would ignore the progress of a large upload, so idle-timeout.ts is used instead.
      headersTimeout: 0,
      bodyTimeout: 0,
      keepAliveTimeout: keepAliveMs,
      keepAliveMaxTimeout: keepAliveMs,
    });
    this.session = keys && new SigningSession(keys);
    this.tls = tls;
    this.#basePath = url.pathname.replace(/\/$/, "");
    this.baseUrl = url.origin + this.#basePath;
    this.#responseBytesMax = responseBytesMax;
  }

  /** Calls `send` once without a cluster key. With one, it may first send an empty request, and signs again after a 401. */
  signed(request: LinkRequest, send: (request: LinkRequest) => Promise<LinkResponse>): Promise<LinkResponse> {
    if (this.session === undefined) return send(request);
    const { headers } = request;
    const line = { method: request.method, path: request.path, from: headers["from"] ?? "" };
    return this.session.exchange(line, request.body, ({ method, path }, body, authorization) =>
      send({ method, path, body, headers: { ...headers, authorization } }),
    );
  }

  async send({ method, path, headers, body }: LinkRequest, timeout: IdleTimeout): Promise<LinkResponse> {
    const { signal } = timeout;
    const response = await this.pool.request({ method, path: this.#basePath + path, signal, ...inChunks(headers, body, timeout) });
    this.lastReceivedMs = performance.now();
    const clock = response.headers[CLOCK_HEADER];
    return {
      status: response.statusCode,
      isBusy: response.headers["retry-after"] !== undefined,
      seal: String(response.headers["authentication-info"] ?? ""),
      offersStream: response.headers[STREAM_HEADER] !== undefined,
      clockMs: clock === undefined ? undefined : Number(clock),
      body: await this.#readBody(response, timeout),
    };
  }

  async #readBody({ headers, body }: Dispatcher.ResponseData, timeout: IdleTimeout): Promise<Uint8Array> {
    // The HTTP parser enforces the length.
    if (Number(headers["content-length"]) <= SHORT_BYTES) return body.bytes();
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of body as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      timeout.onProgress(true, chunk.length);
      // Leaving the loop destroys the connection.
      if (bytes > this.#responseBytesMax) throw new ConcordError("peer-failed", "its answer is too large");
      chunks.push(chunk);
    }
    return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
  }
}
