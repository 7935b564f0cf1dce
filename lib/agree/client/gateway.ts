/** Calls to an etcd cluster's JSON gateway: failover between its addresses, and login. A change that may have arrived is never resent. */
import { Endpoint, type EtcdTls, type Exchange } from "./endpoint.ts";
import { EtcdError, isEtcdError } from "./error.ts";

export interface EtcdOptions {
  /** http or https URLs of members of one cluster, or `unix:` followed by the path of a socket. */
  readonly endpoints: readonly string[];
  readonly tls?: EtcdTls | undefined;
  readonly credentials?: { readonly user: string; readonly password: string } | undefined;
  /** The default for each call. */
  readonly timeoutMs?: number | undefined;
}

export interface CallOptions {
  /** How long to wait for each address. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface Call extends CallOptions {
  readonly isChange: boolean;
  /** Makes a member without a leader refuse at once, instead of after seven seconds. */
  readonly needsLeader: boolean;
  readonly onMessage?: (message: unknown, endpoint: Endpoint) => void;
  /** Uses only this member. */
  readonly endpoint?: Endpoint;
}

const TIMEOUT_MS = 5_000;
/** etcd checks passwords with bcrypt, which is slow on purpose. */
const LOGIN_TIMEOUT_MS = 5_000;

export class Gateway {
  readonly #options: EtcdOptions;
  readonly #endpoints: readonly Endpoint[];
  #preferred = 0;
  #token: Promise<string | undefined> | undefined;

  constructor(options: EtcdOptions) {
    if (options.endpoints.length === 0) throw new RangeError("an etcd client needs at least one endpoint");
    this.#options = options;
    this.#endpoints = options.endpoints.map((address) => new Endpoint(address, options.tls));
  }

  async call<Answer>(path: string, request: object, call: Call): Promise<Answer> {
    const body = JSON.stringify(request);
    if (call.endpoint !== undefined) return (await this.#send(call.endpoint, path, body, call)) as Answer;
    const first = this.#preferred;
    for (let tried = 1; ; tried++) {
      const index = (first + tried - 1) % this.#endpoints.length;
      try {
        return (await this.#send(this.#endpoints[index]!, path, body, call)) as Answer;
      } catch (error) {
        if (!isEtcdError(error, "not-sent", "unavailable", "unknown") || call.signal?.aborted === true) throw error;
        if (this.#preferred === index) this.#preferred = (index + 1) % this.#endpoints.length;
        // A stream's caller must resume it, because only the caller knows how far it got.
        if (error.kind === "unknown" || call.onMessage !== undefined || tried === this.#endpoints.length) throw error;
      }
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#endpoints.map((endpoint) => endpoint.close()));
  }

  async #send(endpoint: Endpoint, path: string, body: string, call: Call): Promise<unknown> {
    const { isChange, signal, onMessage } = call;
    const headers: Record<string, string> = call.needsLeader ? { "grpc-metadata-hasleader": "true" } : {};
    const timeoutMs = call.timeoutMs ?? this.#options.timeoutMs ?? TIMEOUT_MS;
    const exchange: Exchange = {
      path,
      body,
      headers,
      isChange,
      timeoutMs,
      signal,
      onMessage: onMessage && ((m) => onMessage(m, endpoint)),
    };
    if (this.#options.credentials === undefined) return endpoint.send(exchange);
    for (let isRenewed = false; ; isRenewed = true) {
      const login = (this.#token ??= this.#logIn(endpoint));
      try {
        const token = await login;
        return await endpoint.send(token === undefined ? exchange : { ...exchange, headers: { ...headers, authorization: token } });
      } catch (error) {
        const isStale = isEtcdError(error, "denied") && /invalid auth token|auth store is old|user name is empty/.test(error.message);
        const hasFailed = await login.then(() => false).catch(() => true);
        if ((isStale || hasFailed) && this.#token === login) this.#token = undefined;
        if (!isStale || isRenewed) throw error;
      }
    }
  }

  /** Resolves with undefined if the cluster does not use authentication. */
  async #logIn(endpoint: Endpoint): Promise<string | undefined> {
    const { user, password } = this.#options.credentials!;
    const body = JSON.stringify({ name: user, password });
    const headers = { "grpc-metadata-hasleader": "true" };
    try {
      const answer = await endpoint.send({ path: "/v3/auth/authenticate", body, headers, isChange: false, timeoutMs: LOGIN_TIMEOUT_MS });
      return (answer as { token: string }).token;
    } catch (error) {
      if (error instanceof EtcdError && error.message.includes("authentication is not enabled")) return undefined;
      throw error;
    }
  }
}
