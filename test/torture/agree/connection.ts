/** One client's HTTP and Redis connections to one node. Neither repeats a request, and each failure says what it promises. */
import { Redis } from "ioredis";
import { Client } from "undici";

/** The request is known to have had no effect. */
export class NotApplied extends Error {}

/** The request may have taken effect, or may still. */
export class Unknown extends Error {}

export interface Answer {
  readonly status: number;
  readonly text: string;
  readonly tag: string;
}

/** Longer than a node waits for etcd, so that the node's own verdict is checked. */
const TIMEOUT_MS = 6_000;

export class Connection {
  readonly #url: URL;
  readonly #http: Client;
  readonly #timeoutMs: number;
  #redis: Redis | undefined;

  constructor(url: string, timeoutMs = TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.#url = new URL(url);
    this.#http = new Client(url, { headersTimeout: timeoutMs, bodyTimeout: timeoutMs });
  }

  /** Throws a plain Error for a status that is neither in `expected` nor an outage. */
  async http(
    method: string,
    path: string,
    expected: readonly number[],
    json?: unknown,
    more: Record<string, string> = {},
  ): Promise<Answer> {
    const request = {
      method,
      path,
      body: JSON.stringify(json) ?? null,
      headers: { "content-type": "application/json", ...more },
      idempotent: false,
    };
    const answer = await this.#http
      .request(request)
      .then(async ({ statusCode, headers, body }) => ({ status: statusCode, text: await body.text(), tag: String(headers["etag"]) }))
      .catch(({ code, message }: NodeJS.ErrnoException) => Promise.reject(new (code === "ECONNREFUSED" ? NotApplied : Unknown)(message)));
    if (expected.includes(answer.status)) return answer;
    throw new ([503, 507].includes(answer.status) ? NotApplied : answer.status === 504 ? Unknown : Error)(
      `${answer.status} ${answer.text}`,
    );
  }

  /** Any failure closes the connection, so that no transaction is left half open. `continues`: a new connection would lack the WATCH. */
  async redis<T>(use: (redis: Redis) => Promise<T>, continues = false): Promise<T> {
    let isSent = false;
    try {
      if (this.#redis?.status !== "ready") await (continues ? Promise.reject(new Error("closed")) : this.#connect());
      isSent = true;
      return await use(this.#redis!);
    } catch (error) {
      this.#redis?.disconnect();
      this.#redis = undefined;
      const { name, message } = error as Error;
      if (!isSent || /^(CLUSTERDOWN|UNAVAILABLE|TRYAGAIN|LOADING|BUSY|MISCONF|READONLY) /.test(message)) throw new NotApplied(message);
      throw name !== "ReplyError" || message.startsWith("UNKNOWN ") ? new Unknown(message) : error;
    }
  }

  async close(): Promise<void> {
    this.#redis?.disconnect();
    await this.#http.destroy();
  }

  async #connect(): Promise<void> {
    const plain = {
      lazyConnect: true,
      enableReadyCheck: false,
      disableClientInfo: true,
      enableOfflineQueue: false,
      retryStrategy: () => null,
    };
    this.#redis = new Redis({ host: this.#url.hostname, port: Number(this.#url.port), commandTimeout: this.#timeoutMs, ...plain });
    await this.#redis.on("error", () => undefined).connect();
  }
}
