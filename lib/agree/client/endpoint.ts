/** HTTP requests to one etcd member. The only file that knows whether a failed request had been written to a socket. */
import { Pool, type Dispatcher } from "undici";

import { classify, EtcdError } from "./error.ts";

/** PEM text. */
export interface EtcdTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

export interface Exchange {
  readonly path: string;
  readonly body: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Whether the request changes something, so that a missing answer leaves its outcome unknown. */
  readonly isChange: boolean;
  /** For a stream, the time until its first message. */
  readonly timeoutMs: number;
  /** Receives each message of a stream. The exchange then settles only when the stream ends. */
  readonly onMessage?: ((message: unknown) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

const CONNECTIONS_MAX = 256;
const CONNECT_TIMEOUT_MS = 1_000;
const NEWLINE = 10;

export class Endpoint {
  /** The URL or socket path, for messages. */
  readonly name: string;
  readonly #pool: Pool;

  /** `address` is an http or https URL, or `unix:` followed by the path of a socket. */
  constructor(address: string, tls: EtcdTls = {}) {
    const socketPath = address.startsWith("unix:") ? address.slice("unix:".length) : undefined;
    this.name = socketPath ?? new URL(address).origin;
    this.#pool = new Pool(socketPath === undefined ? this.name : "http://localhost", {
      connections: CONNECTIONS_MAX,
      // Over TLS undici would choose HTTP/2, and all exchanges would share the fate of one connection.
      allowH2: false,
      // Each exchange has its own deadline, and a watch may be silent for hours.
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: { timeout: CONNECT_TIMEOUT_MS, ...tls, ...(socketPath === undefined ? {} : { socketPath }) },
    });
  }

  /** Resolves with the parsed answer, or rejects with an EtcdError. */
  send(exchange: Exchange): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { path, body, headers } = exchange;
      this.#pool.dispatch({ method: "POST", path, body, headers, idempotent: false }, new Handler(this.name, exchange, resolve, reject));
    });
  }

  close(): Promise<void> {
    return this.#pool.destroy();
  }
}

class Handler implements Dispatcher.DispatchHandler {
  readonly #name: string;
  readonly #exchange: Exchange;
  readonly #resolve: (answer: unknown) => void;
  readonly #reject: (error: unknown) => void;
  readonly #timer: NodeJS.Timeout;
  readonly #onAbort = (): void => this.#lose("the request was cancelled");
  /** Set once the request is about to be written. */
  #controller: Dispatcher.DispatchController | undefined;
  #isSettled = false;
  #status = 0;
  #chunks: Buffer[] = [];

  constructor(name: string, exchange: Exchange, resolve: (answer: unknown) => void, reject: (error: unknown) => void) {
    this.#name = name;
    this.#exchange = exchange;
    this.#resolve = resolve;
    this.#reject = reject;
    // After a stall of this process, timers run before sockets are read. The answer may already be waiting there.
    const expire = (): void => {
      setImmediate(() => this.#lose(`no answer within ${Math.round(exchange.timeoutMs)} ms`));
    };
    this.#timer = setTimeout(expire, exchange.timeoutMs);
    if (exchange.signal?.aborted === true) this.#onAbort();
    else exchange.signal?.addEventListener("abort", this.#onAbort);
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    if (this.#isSettled) controller.abort(new Error("already reported as not sent"));
    else this.#controller = controller;
  }

  onResponseStart(_controller: Dispatcher.DispatchController, status: number): void {
    this.#status = status;
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    const { onMessage } = this.#exchange;
    let rest = chunk;
    if (onMessage !== undefined && this.#status === 200) {
      for (let end = rest.indexOf(NEWLINE); end >= 0 && !this.#isSettled; end = rest.indexOf(NEWLINE)) {
        clearTimeout(this.#timer);
        this.#chunks.push(rest.subarray(0, end));
        rest = rest.subarray(end + 1);
        try {
          onMessage(this.#parse());
        } catch (error) {
          this.#fail(error);
        }
      }
    }
    if (rest.length > 0) this.#chunks.push(rest);
  }

  onResponseEnd(): void {
    if (this.#exchange.onMessage !== undefined && this.#status === 200 && this.#chunks.length === 0) return this.#lose("the stream ended");
    try {
      const answer = this.#parse();
      if (this.#settle()) this.#resolve(answer);
    } catch (error) {
      if (this.#settle()) this.#reject(error);
    }
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    this.#lose(error.message || String((error as NodeJS.ErrnoException).code));
  }

  /** Consumes the collected bytes. Streaming calls wrap each message in `result`, and their errors in `error`. */
  #parse(): unknown {
    const text = (this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks)).toString();
    this.#chunks = [];
    const answer = parseObject(text);
    if (answer !== undefined && this.#status === 200 && answer.error === undefined) return answer.result ?? answer;
    const fault = typeof answer?.error === "object" ? answer.error : answer;
    if (typeof fault?.message === "string") throw classify(fault.code ?? fault.grpc_code, fault.message, this.#exchange.isChange);
    const message = `${this.#name} did not answer like etcd's JSON gateway: HTTP ${this.#status} ${text.trim().slice(0, 120)}`;
    if (this.#status >= 300 && this.#status < 500) throw new EtcdError("refused", message);
    throw classify(undefined, message, this.#exchange.isChange);
  }

  #lose(reason: string): void {
    const kind = this.#controller === undefined ? "not-sent" : this.#exchange.isChange ? "unknown" : "unavailable";
    this.#fail(new EtcdError(kind, `etcd at ${this.#name}: ${reason}`));
  }

  #fail(error: unknown): void {
    if (!this.#settle()) return;
    this.#reject(error);
    this.#controller?.abort(error as Error);
  }

  #settle(): boolean {
    if (this.#isSettled) return false;
    this.#isSettled = true;
    clearTimeout(this.#timer);
    this.#exchange.signal?.removeEventListener("abort", this.#onAbort);
    return true;
  }
}

interface Answer {
  readonly result?: unknown;
  readonly error?: string | Answer;
  readonly message?: unknown;
  readonly code?: number;
  readonly grpc_code?: number;
}

function parseObject(text: string): Answer | undefined {
  try {
    const parsed: unknown = JSON.parse(text);
    return typeof parsed === "object" && parsed !== null ? parsed : undefined;
  } catch {
    return undefined;
  }
}
