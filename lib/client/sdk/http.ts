/**
 * `fetch` by Node's own http module, as far as the client needs it: for the command line, whose processes are over before the platform's has been loaded. It
 * believes a CA of one's own, and says in words why nobody answers.
 *
 * It gives up after a silence, and not at a deadline: a large value may take its time on a slow line.
 */
import { Agent, request, type IncomingMessage, type RequestOptions } from "node:http";
import { TLS_REASONS } from "../../net/auth/tls-reason.ts";
import { ClientError } from "./error.ts";
import type { Fetch } from "./exchange.ts";

export interface HttpOptions {
  /** The certificates, in PEM, of the CA that is believed; those that Node.js knows by default. */
  readonly ca?: string | undefined;
  /** At the start, and between any two parts of an answer. */
  readonly silenceMsMax: number;
}

export interface Http {
  readonly fetch: Fetch;
  /** Lets go of kept connections. */
  close(): void;
}

/** Requests side by side; more wait for a connection. */
const SOCKETS_MAX = 32;

export function createHttp({ ca, silenceMsMax }: HttpOptions): Http {
  const kept = { keepAlive: true, maxSockets: SOCKETS_MAX };
  let agent: Agent | undefined;

  const prepare = async (isSecure: boolean): Promise<typeof request> => {
    if (!isSecure) {
      agent ??= new Agent(kept);
      return request;
    }
    // Loaded where it is needed: it takes longer than a request.
    const https = await import("node:https");
    agent ??= new https.Agent({ ...kept, ...(ca !== undefined && { ca }) });
    return https.request;
  };

  return {
    async fetch(input, init) {
      const { protocol, hostname, port, origin } = new URL(input);
      const ask = await prepare(protocol === "https:");
      const options: RequestOptions = {
        // Without the brackets that an IPv6 address has in a URL.
        host: hostname.replace(/^\[|\]$/g, ""),
        port: port || (protocol === "https:" ? 443 : 80),
        agent: agent!,
        method: init.method ?? "GET",
        // As it is: a URL would take the key ".." for a step up.
        path: input.slice(input.indexOf("/", "https://".length)),
        headers: headersOf(init),
        signal: init.signal ?? undefined,
      };
      return new Promise((resolve, reject) => {
        const sent = ask(options);
        sent.setTimeout(silenceMsMax, () => sent.destroy(silence(origin, silenceMsMax)));
        sent.on("error", (error) => reject(explained(error)));
        sent.on("response", (incoming) => {
          sent.setTimeout(0);
          resolve(responseOf(incoming, silenceMsMax, () => silence(origin, silenceMsMax)));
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

/** What the client reads of a Response. The node is silent only while somebody waits for it: a reader may take a rest. */
function responseOf(incoming: IncomingMessage, silenceMsMax: number, silent: () => ClientError): Response {
  const chunks = (incoming as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
  const reader = {
    async read() {
      const timer = setTimeout(() => incoming.destroy(silent()), silenceMsMax);
      try {
        return await chunks.next();
      } finally {
        clearTimeout(timer);
      }
    },
    cancel: () => Promise.resolve(void incoming.destroy()),
  };
  const headers = { get: (name: string) => incoming.headers[name]?.toString() ?? null };
  return { status: incoming.statusCode, headers, body: { getReader: () => reader } } as unknown as Response;
}

function silence(origin: string, ms: number): ClientError {
  const message = `no node answers at ${origin} (no answer within ${ms / 1000} s)`;
  return new ClientError("timeout", message, { node: origin, mayBeStored: true });
}

/** With the properties by which exchange.ts tells that nothing was sent. */
function explained(error: Error & { readonly code?: string; readonly syscall?: string; readonly errors?: readonly unknown[] }): Error {
  if (error instanceof ClientError) return error;
  const { code = "", errors } = error;
  const tlsReason = TLS_REASONS[code];
  const syscall = tlsReason === undefined ? error.syscall : "connect";
  return Object.assign(new Error(tlsReason ?? REASONS[code] ?? (error.message || code)), { code, syscall, errors });
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "the connection broke",
  ENOTFOUND: "no machine of this name",
  EAI_AGAIN: "no machine of this name",
};
