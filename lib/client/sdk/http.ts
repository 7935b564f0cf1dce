/**
 * A minimal `fetch` built on node:http, for the command line: loading undici, or the built-in `fetch`, takes longer than a typical command. It also
 * supports a custom CA and gives readable connection errors.
 *
 * It uses an idle timeout instead of a deadline, because a large value can take long on a slow link.
 */
import { Agent, request, type IncomingMessage, type RequestOptions } from "node:http";
import { TLS_REASONS } from "../../net/auth/tls-reason.ts";
import { ClientError } from "./error.ts";
import type { Fetch } from "./node-request.ts";

export interface HttpOptions {
  /** PEM certificates of the CA to trust. Default: the CAs that Node.js trusts. */
  readonly ca?: string | undefined;
  /** The longest wait for the start of a response, or for its next chunk. */
  readonly idleTimeoutMs: number;
}

export interface Http {
  readonly fetch: Fetch;
  /** Closes all connections. */
  close(): void;
}

/** Further requests wait for a free connection. */
const SOCKETS_MAX = 32;

export function createHttp({ ca, idleTimeoutMs }: HttpOptions): Http {
  const agentOptions = { keepAlive: true, maxSockets: SOCKETS_MAX };
  let agent: Agent | undefined;

  const prepare = async (isSecure: boolean): Promise<typeof request> => {
    if (!isSecure) {
      agent ??= new Agent(agentOptions);
      return request;
    }
    // Imported lazily, because loading it takes longer than a request.
    const https = await import("node:https");
    agent ??= new https.Agent({ ...agentOptions, ...(ca !== undefined && { ca }) });
    return https.request;
  };

  return {
    async fetch(input, init) {
      const { protocol, hostname, port, origin } = new URL(input);
      const send = await prepare(protocol === "https:");
      const options: RequestOptions = {
        // Strip the brackets around an IPv6 address.
        host: hostname.replace(/^\[|\]$/g, ""),
        port: port || (protocol === "https:" ? 443 : 80),
        agent: agent!,
        method: init.method ?? "GET",
        // Use the raw path, because URL parsing would treat the key ".." as the parent directory.
        path: input.slice(input.indexOf("/", "https://".length)),
        headers: headersOf(init),
        signal: init.signal ?? undefined,
        // Unlike `setTimeout` of the request, it also limits the time to connect.
        timeout: idleTimeoutMs,
      };
      return new Promise((resolve, reject) => {
        const sent = send(options);
        sent.on("timeout", () => sent.destroy(idleTimeoutError(origin, idleTimeoutMs)));
        sent.on("error", (error) => reject(toReadableError(error, (sent.socket as { authorized?: boolean } | null)?.authorized === true)));
        sent.on("response", (incoming) => {
          sent.setTimeout(0);
          resolve(responseOf(incoming, idleTimeoutMs, () => idleTimeoutError(origin, idleTimeoutMs)));
        });
        sent.end(init.body ?? undefined);
      });
    },
    close: () => agent?.destroy(),
  };
}

function headersOf({ headers, body }: RequestInit): Record<string, string | number> {
  const length = typeof body === "string" || body instanceof Uint8Array ? { "content-length": Buffer.byteLength(body) } : {};
  return { ...(headers as Record<string, string>), ...length };
}

/** The subset of Response that the client uses. The idle timer runs only during a read, so a slow consumer does not trigger it. */
function responseOf(incoming: IncomingMessage, idleTimeoutMs: number, timeoutError: () => ClientError): Response {
  const chunks = (incoming as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
  const reader = {
    async read() {
      const timer = setTimeout(() => incoming.destroy(timeoutError()), idleTimeoutMs);
      try {
        return await chunks.next();
      } finally {
        clearTimeout(timer);
      }
    },
    cancel: () => {
      incoming.destroy();
      return Promise.resolve();
    },
  };
  const headers = { get: (name: string) => incoming.headers[name]?.toString() ?? null };
  return { status: incoming.statusCode, headers, body: { getReader: () => reader } } as unknown as Response;
}

function idleTimeoutError(origin: string, ms: number): ClientError {
  const message = `no node answers at ${origin} (no response within ${ms / 1000} s)`;
  return new ClientError("timeout", message, { node: origin, mayBeStored: true });
}

/** The system's code for a request that no node has answered, such as ECONNRESET. Undefined for any other failure. */
export function connectionCodeOf({ code, status, cause }: ClientError): string | undefined {
  if (code === "timeout" && status === undefined) return "ETIMEDOUT";
  return cause instanceof ConnectionError ? cause.code : undefined;
}

class ConnectionError extends Error {
  code = "";
}

/** Makes the message readable, and keeps the properties that node-request.ts uses to detect that nothing was sent. */
function toReadableError(
  error: Error & { readonly code?: string; readonly syscall?: string; readonly errors?: readonly unknown[] },
  hadHandshake: boolean,
): Error {
  if (error instanceof ClientError) return error;
  const { code = "", errors } = error;
  const tlsReason = TLS_REASONS[code];
  // Versions of OpenSSL have different codes for a broken record.
  const isTlsError = tlsReason !== undefined || code.startsWith("ERR_SSL_");
  if (isTlsError && hadHandshake) return new TypeError("the connection broke after its TLS handshake");
  const syscall = tlsReason === undefined ? error.syscall : "connect";
  return Object.assign(new ConnectionError(tlsReason ?? REASONS[code] ?? (error.message || code)), { code, syscall, errors });
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "connection reset",
  ENOTFOUND: "host not found",
  EAI_AGAIN: "host not found",
};
