/**
 * Posts requests to a peer at most once, for requests that are not idempotent. Unlike http.ts it never resends after a broken connection,
 * and a failure says whether the peer may have acted. It has its own connections, so that clients cannot crowd out pings and pushes.
 */
import { Pool, type buildConnector } from "undici";
import type { ClusterKeys } from "../auth/cluster-key.ts";
import { SigningSession, type SignedResponse } from "../auth/signing-session.ts";
import type { TlsTexts } from "../auth/tls-files.ts";
import { PEER_TIMEOUT_MS } from "../../core/wire/slow-links.ts";
import { connectorOf } from "./connector.ts";
import { reasonOf, reasonOfResponse } from "./http-reason.ts";
import { IdleTimeout, inChunks } from "./idle-timeout.ts";

export interface OnceOptions {
  /** The base URL under which the peers know this node. */
  readonly address: string;
  readonly keys?: (() => ClusterKeys) | undefined;
  readonly tls?: (() => TlsTexts) | undefined;
  /** The largest response. */
  readonly bytesMax: number;
  readonly onPost?: () => void;
}

export class DeliveryError extends Error {
  /** False if the peer is known not to have acted on the request. */
  readonly mayHaveActed: boolean;

  constructor(message: string, mayHaveActed: boolean, cause?: unknown) {
    super(message, { cause });
    this.mayHaveActed = mayHaveActed;
  }
}

interface Link {
  readonly pool: Pool;
  readonly basePath: string;
  readonly session: SigningSession | undefined;
  readonly tls: TlsTexts | undefined;
}

/** Far below the server's idle timeout: a request that meets a closing connection has an unknown outcome. */
const KEEP_ALIVE_MS = 11_500;

export class OnceClient {
  readonly #options: OnceOptions;
  readonly #links = new Map<string, Link>();
  /** The errors of connections that were never made. */
  readonly #connectErrors = new WeakSet<object>();
  #isClosed = false;

  constructor(options: OnceOptions) {
    this.#options = options;
  }

  /** Resolves with the body of a 200 response. Rejects with DeliveryError, also after `idleMs` without progress. */
  async post(to: string, path: string, body: Uint8Array, idleMs: number): Promise<Uint8Array> {
    this.#options.onPost?.();
    const timeout = new IdleTimeout(idleMs);
    let mayHaveActed = false;
    try {
      const link = this.#linkTo(to);
      // A signing session first sends an empty request, and signs again after a 401.
      const send = (line: { readonly path: string }, sent: string | Uint8Array | undefined, authorization?: string) => {
        mayHaveActed = sent !== undefined;
        return this.#send(link, line.path, sent, authorization, timeout);
      };
      const line = { method: "POST", path, from: this.#options.address };
      const response = await (link.session?.exchange(line, body, send) ?? send(line, body));
      if (response.status === 200) return response.body;
      mayHaveActed = response.status >= 500 && !(response.status === 503 && response.isBusy === true);
      throw new Error(reasonOfResponse(response));
    } catch (error) {
      throw new DeliveryError(reasonOf(error) ?? "no answer in time", mayHaveActed && !this.#connectErrors.has(error as object), error);
    } finally {
      timeout.end();
    }
  }

  /** Later requests use new connections. Those in flight finish. */
  disconnect(to: string): void {
    void this.#links.get(to)?.pool.close();
    this.#links.delete(to);
  }

  /** Aborts the requests in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#links.values()].map(({ pool }) => pool.destroy()));
  }

  async #send(
    { pool, basePath }: Link,
    path: string,
    body: string | Uint8Array | undefined,
    authorization: string | undefined,
    timeout: IdleTimeout,
  ): Promise<SignedResponse> {
    const { address: from, bytesMax } = this.#options;
    const headers = { "content-type": "application/octet-stream", from, ...(authorization !== undefined && { authorization }) };
    const response = await pool.request({
      method: "POST",
      path: basePath + path,
      signal: timeout.signal,
      ...inChunks(headers, body, timeout),
    });
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response.body as AsyncIterable<Buffer>) {
      timeout.onProgress(true, chunk.length);
      bytes += chunk.length;
      if (bytes > bytesMax) throw new Error(`its answer has more than ${bytesMax} bytes`);
      chunks.push(chunk);
    }
    return {
      status: response.statusCode,
      isBusy: response.headers["retry-after"] !== undefined,
      seal: String(response.headers["authentication-info"] ?? ""),
      body: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks),
    };
  }

  #linkTo(address: string): Link {
    if (this.#isClosed) throw new Error("this node is stopping");
    const { keys } = this.#options;
    const tls = this.#options.tls?.();
    const known = this.#links.get(address);
    if (known !== undefined && known.tls === tls) return known;
    // Renewed certificates need a new pool. Running requests finish on the old one.
    void known?.pool.close();
    const url = new URL(address);
    if (tls !== undefined && url.protocol !== "https:") throw new Error("its address uses http://, but this node requires TLS");
    const connector = connectorOf(tls, PEER_TIMEOUT_MS, () => false);
    const connect: buildConnector.connector = (options, callback) =>
      connector(options, (...result) => {
        if (result[0] !== null) this.#connectErrors.add(result[0]);
        callback(...result);
      });
    const timeouts = { headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: KEEP_ALIVE_MS, keepAliveMaxTimeout: KEEP_ALIVE_MS };
    const pool = new Pool(url.origin, { connect, allowH2: false, ...timeouts });
    const link = { pool, basePath: url.pathname.replace(/\/$/, ""), session: keys && new SigningSession(keys), tls };
    this.#links.set(address, link);
    return link;
  }
}
