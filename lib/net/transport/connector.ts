/**
 * The connect timeout for peers. A short timeout detects a dead machine within a second, which matters at startup. A congested link can
 * delay packets for seconds, so a peer that has responded recently gets a longer timeout and is not reported as unreachable.
 */
import { buildConnector } from "undici";
import { TLS_VERSION_MIN, type TlsTexts } from "../auth/tls-files.ts";

/** Enough to connect to another continent. */
const TIMEOUT_MS = 1_000;

/** Routers on a slow link usually buffer one or two seconds of traffic, sometimes more. */
const LONG_TIMEOUT_MS = 8_000;

/** `respondedRecently` selects the longer timeout. */
export function connectorOf(tls: TlsTexts | undefined, respondedRecently: () => boolean): buildConnector.connector {
  const secured = tls && ({ cert: tls.cert, key: tls.key, ca: tls.ca, minVersion: TLS_VERSION_MIN } as const);
  const quick = buildConnector({ timeout: TIMEOUT_MS, ...secured });
  const slow = buildConnector({ timeout: LONG_TIMEOUT_MS, ...secured });
  return (options, callback) => {
    if (!respondedRecently()) return quick(options, callback);
    slow(options, (...[error, socket]) => {
      if (error === null) callback(error, socket);
      else callback(isTimeout(error) ? new DOMException("the link is congested, or the peer is down", "TimeoutError") : error, null);
    });
  };
}

function isTimeout(error: Error): boolean {
  return "code" in error && error.code === "UND_ERR_CONNECT_TIMEOUT";
}
