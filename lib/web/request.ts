/**
 * The page's HTTP client. Requests and results are plain objects.
 *
 * The same request object is sent here and formatted by curl.ts, so the command next to a button always matches the button. Errors are
 * returned instead of thrown, so that each component can show its own. The access token is kept only in memory.
 */
export interface ApiRequest {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Relative to the node's base URL, without a leading slash: `v1/kv/hello?ttl=60`. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Blob;
}

export interface Reply {
  readonly ok: true;
  readonly status: number;
  readonly headers: Headers;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

export interface ApiFailure {
  readonly ok: false;
  /** `away`: the node is unreachable. `no-token`: 401. `missing`: 404. `refused`: any other error. */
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
  send(request: ApiRequest): Promise<Reply | ApiFailure>;
  /** Opens an event stream that resumes after `lastId`, and returns its raw chunks. */
  stream(path: string, signal: AbortSignal, lastId?: string): Promise<AsyncIterable<Uint8Array> | ApiFailure>;
}

/** Longer than the 5 s after which a node responds to a repair that is still running. */
const TIMEOUT_MS = 12_000;

const SUCCESSES = [200, 201, 202, 204, 300];

/** `base` must end with a slash. */
export function createApiClient(base: string, shownBase = base.replace(/\/$/, "")): ApiClient {
  let token: string | undefined;
  const fetchWithToken = async (request: ApiRequest, signal: AbortSignal): Promise<Response> => {
    const auth = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const { method, path, headers, body = null } = request;
    return fetch(base + path, { method, headers: { ...headers, ...auth }, body, signal, credentials: "same-origin" });
  };
  return {
    shownBase,
    get hasToken() {
      return token !== undefined;
    },
    logIn: (given) => {
      token = given;
    },
    async send(request) {
      try {
        const response = await fetchWithToken(request, AbortSignal.timeout(TIMEOUT_MS));
        const bytes = new Uint8Array(await response.arrayBuffer());
        const { status, headers } = response;
        return SUCCESSES.includes(status) ? { ok: true, status, headers, bytes } : parseError(status, bytes);
      } catch (error) {
        return networkError(error);
      }
    },
    async stream(path, signal, lastId = "") {
      try {
        const headers = lastId === "" ? {} : { "last-event-id": lastId };
        const response = await fetchWithToken({ method: "GET", path, headers }, signal);
        if (response.status !== 200 || response.body === null) {
          return parseError(response.status, new Uint8Array(await response.arrayBuffer()));
        }
        return chunksOf(response.body);
      } catch (error) {
        return networkError(error);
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

/** Nodes put the error message in one of three fields. */
function parseError(status: number, bytes: Uint8Array): ApiFailure {
  const code = status === 401 ? "no-token" : status === 404 ? "missing" : status === 502 ? "away" : "refused";
  let message = `the node responded with status ${status}`;
  try {
    const body = JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>;
    const detail = body["detail"] ?? body["error"] ?? body["message"];
    const hint = body["hint"];
    if (typeof detail === "string") message = typeof hint === "string" ? `${detail}. ${hint}` : detail;
  } catch {
    // Probably a proxy's HTML error page. The status is enough.
  }
  return { ok: false, code, status, message };
}

function networkError(error: unknown): ApiFailure {
  const timedOut = error instanceof DOMException && error.name === "TimeoutError";
  const message = timedOut ? `no response within ${TIMEOUT_MS / 1_000} s` : "the node is not responding";
  return { ok: false, code: "away", status: 0, message };
}

/** Not every browser supports `for await` on a stream. */
async function* chunksOf(body: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  const reader = body.getReader();
  try {
    for (let part = await reader.read(); !part.done; part = await reader.read()) yield part.value;
  } finally {
    reader.cancel().catch(() => undefined);
  }
}
