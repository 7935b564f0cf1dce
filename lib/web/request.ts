/**
 * The page's requests, which the client library sends. Requests and results are plain objects.
 *
 * The same request object is sent here and formatted by curl.ts, so the command next to a button always matches the button. Errors are
 * returned instead of thrown, so that each component can show its own. The access token is kept only in memory.
 */
import { ClientError } from "../client/sdk/error.ts";
import { exchange, openStream, type Fetch, type Reply as NodeReply, type Transport, type Stream } from "../client/sdk/node-request.ts";
import { onAbort } from "../client/sdk/signals.ts";
import { TIMER_MS_MAX } from "../core/durations.ts";
import { PAGE_REQUESTER } from "../core/interface/problems.ts";

export interface ApiRequest {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Relative to the node's base URL, without a leading slash: `v1/kv/hello?ttl=60`. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Blob;
}

export interface Reply extends NodeReply {
  readonly ok: true;
}

export interface ApiFailure {
  readonly ok: false;
  /** `away`: the node is unreachable, or does not serve. `no-token`: 401. `missing`: 404. `refused`: any other error. */
  readonly code: "away" | "no-token" | "missing" | "refused";
  readonly status: number;
  /** A message for the user, usually the node's own. */
  readonly message: string;
}

export interface ApiClient {
  /** The base URL for display, without a trailing slash: http://localhost:8001. */
  readonly shownBase: string;
  readonly hasToken: boolean;
  logIn(token: string): void;
  send(request: ApiRequest, signal?: AbortSignal): Promise<Reply | ApiFailure>;
  /** Opens an event stream that resumes after `lastId`, and returns its raw chunks. */
  stream(path: string, signal: AbortSignal, lastId?: string): Promise<AsyncIterable<Uint8Array> | ApiFailure>;
}

/** Longer than the 5 s after which a node responds to a repair that is still running. */
const TIMEOUT_MS = 12_000;

const SUCCESSES = [200, 201, 202, 204, 300];

const READING_POST = /^v1\/read\b|[?&]dryRun=true/;

/** A stream may be silent for any time. */
const NO_IDLE_TIMEOUT_MS = TIMER_MS_MAX;

/** A proxy in front of the page may need its cookies. */
const fetchWithCookies: Fetch = (input, init) => fetch(input, { ...init, credentials: "same-origin" });

/** `base` must end with a slash. */
export function createApiClient(base: string, shownBase = base.replace(/\/$/, "")): ApiClient {
  let transport: Transport = { fetch: fetchWithCookies, token: undefined, timeoutMs: TIMEOUT_MS };
  return {
    shownBase,
    get hasToken() {
      return transport.token !== undefined;
    },
    logIn: (token) => {
      transport = { ...transport, token };
    },
    async send({ body, ...request }, signal) {
      const onlyReads = request.method === "GET" || READING_POST.test(request.path);
      try {
        const sent = body instanceof Blob ? new Uint8Array(await body.arrayBuffer()) : body;
        const headers = { ...request.headers, "x-requested-with": PAGE_REQUESTER };
        const whole = { ...request, ...(sent !== undefined && { body: sent }), headers, onlyReads, signal, accepted: SUCCESSES };
        return { ok: true, ...(await exchange(transport, base, whole)) };
      } catch (error) {
        return onlyReads ? failureOf(error) : failureOfWrite(error);
      }
    },
    async stream(path, signal, lastId = "") {
      try {
        const headers = lastId === "" ? {} : { "last-event-id": lastId };
        const stream = await openStream(transport, base, { method: "GET", path, headers, signal, accepted: [200] }, NO_IDLE_TIMEOUT_MS);
        return chunksUntil(signal, stream);
      } catch (error) {
        return failureOf(error);
      }
    },
  };
}

/** Appends the parameters that are not undefined. */
export function withQuery(path: string, query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const params = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`]));
  return params.length === 0 ? path : `${path}${path.includes("?") ? "&" : "?"}${params.join("&")}`;
}

export function textOf({ bytes }: Pick<Reply, "bytes">): string {
  return new TextDecoder().decode(bytes);
}

export function jsonOf(reply: Pick<Reply, "bytes">): unknown {
  return JSON.parse(textOf(reply));
}

function failureOf(error: unknown): ApiFailure {
  const { code, status, detail, hint } = error instanceof ClientError ? error : new ClientError("unreachable", "");
  if (status === undefined) {
    const message = code === "timeout" ? `no response within ${TIMEOUT_MS / 1_000} s` : "the node is not responding";
    return { ok: false, code: "away", status: 0, message };
  }
  const kind = status === 401 ? "no-token" : status === 404 ? "missing" : status >= 502 && status <= 504 ? "away" : "refused";
  return { ok: false, code: kind, status, message: hint === undefined ? detail : `${detail}. ${hint}` };
}

/** Sending it again could add an element or an increment twice. */
function failureOfWrite(error: unknown): ApiFailure {
  const failure = failureOf(error);
  const mayBeStored = (error instanceof ClientError && error.mayBeStored) || failure.status === 502 || failure.status === 504;
  return mayBeStored ? { ...failure, message: `${failure.message}. The change may be stored, so check before you repeat it.` } : failure;
}

async function* chunksUntil(signal: AbortSignal, stream: Stream): AsyncGenerator<Uint8Array> {
  const stop = onAbort(signal, () => stream.close());
  try {
    yield* stream.chunks;
  } finally {
    stop();
  }
}
