/**
 * The connect timeout for peers. A short timeout detects a dead machine within a second, which matters at startup. A congested link can
 * delay packets for seconds, so a peer that has responded recently gets a longer timeout and is not reported as unreachable.
 */
import { buildConnector } from "undici";
import { forSlowLinks } from "../../core/wire/slow-links.ts";
import { TLS_VERSION_MIN, type TlsTexts } from "../auth/tls-files.ts";

/** With the default `--timeout`, enough to connect to another continent. */
const TIMEOUT_MS = 1_000;

/** Routers on a slow link usually buffer one or two seconds of traffic, sometimes more. */
const LONG_TIMEOUT_MS = 8_000;

/** Node.js gives each address of a name but the last only 500 ms. Half of the timeout leaves the other half to a second address. */
export function perAddress(timeoutMs: number): { readonly autoSelectFamilyAttemptTimeout: number } {
  return { autoSelectFamilyAttemptTimeout: forSlowLinks(TIMEOUT_MS / 2, timeoutMs) };
}

/** `respondedRecently` selects the longer timeout. Both grow with `timeoutMs`, the node's `--timeout`. */
export function connectorOf(tls: TlsTexts | undefined, timeoutMs: number, respondedRecently: () => boolean): buildConnector.connector {
  const secured = tls && ({ cert: tls.cert, key: tls.key, ca: tls.ca, minVersion: TLS_VERSION_MIN } as const);
  const quickMs = forSlowLinks(TIMEOUT_MS, timeoutMs);
  // With HTTP/2 all requests would share one connection, where a large push delays the pings.
  const common = { allowH2: false, ...perAddress(timeoutMs), ...secured };
  const quick = buildConnector({ timeout: quickMs, ...common });
  const slow = buildConnector({ timeout: forSlowLinks(LONG_TIMEOUT_MS, timeoutMs), ...common });
  const noConnection = () => new Error(`no connection within ${Math.round(quickMs / 1_000)} s`);
  const congested = () => new DOMException("the link is congested, or the peer is down", "TimeoutError");
  return (options, callback) => {
    const [connect, timeoutError] = respondedRecently() ? [slow, congested] : [quick, noConnection];
    connect(options, (...[error, socket]) => {
      if (error === null) return callback(error, socket);
      const reported = isTimeout(error) ? timeoutError() : error;
      connectErrors.add(reported);
      callback(reported, null);
    });
  };
}

const connectErrors = new WeakSet<object>();

/** Whether the request has failed because its connection was never made. */
export function isConnectError(error: unknown): boolean {
  return connectErrors.has(error as object);
}

function isTimeout(error: Error): boolean {
  return "code" in error && error.code === "UND_ERR_CONNECT_TIMEOUT";
}
