/**
 * Posts requests to a peer at most once, for requests that are not idempotent. Unlike http.ts it never resends after a broken connection,
 * and a failure says whether the peer may have acted. It has its own connections, so that clients cannot crowd out pings and pushes.
 */
import { PEER_TIMEOUT_MS } from "../../core/wire/slow-links.ts";
import type { ClusterKeys } from "../auth/cluster-key.ts";
import type { TlsTexts } from "../auth/tls-files.ts";
import { isConnectError } from "./connector.ts";
import { problemOf, problemOfResponse, TIMED_OUT } from "./http-reason.ts";
import { IdleTimeout } from "./idle-timeout.ts";
import { PeerLink } from "./peer-link.ts";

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

/** Far below the server's idle timeout: a request that meets a closing connection has an unknown outcome. */
const KEEP_ALIVE_MS = 11_500;

export class OnceClient {
  readonly #options: OnceOptions;
  readonly #links = new Map<string, PeerLink>();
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
      const headers = { "content-type": "application/octet-stream", from: this.#options.address };
      const response = await link.signed({ method: "POST", path, headers, body }, (request) => {
        mayHaveActed = request.body !== undefined;
        return link.send(request, timeout);
      });
      if (response.status === 200) return response.body;
      mayHaveActed = response.status >= 500 && !(response.status === 503 && response.isBusy === true);
      throw new Error(problemOfResponse(response).why);
    } catch (error) {
      throw new DeliveryError((problemOf(error) ?? TIMED_OUT).why, mayHaveActed && !isConnectError(error), error);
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

  #linkTo(address: string): PeerLink {
    if (this.#isClosed) throw new Error("this node is stopping");
    const { keys, bytesMax } = this.#options;
    const tls = this.#options.tls?.();
    const known = this.#links.get(address);
    if (known !== undefined && known.tls === tls) return known;
    // Renewed certificates need a new pool. Running requests finish on the old one.
    void known?.pool.close();
    const times = { timeoutMs: PEER_TIMEOUT_MS, recentMs: 0, keepAliveMs: KEEP_ALIVE_MS };
    const link = new PeerLink(address, { keys, tls, ...times, connectionsMax: null, responseBytesMax: bytesMax });
    this.#links.set(address, link);
    return link;
  }
}
