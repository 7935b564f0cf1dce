/**
 * How long a connection to a peer may take to open. A machine that is gone is noticed within a second, which matters when a node starts; but a
 * slow line that is in use keeps its packets waiting for seconds, so a peer that was heard a moment ago has longer, and is not called gone.
 */
import { buildConnector } from "undici";
import { TLS_VERSION_MIN, type TlsTexts } from "../auth/tls-files.ts";

/** A machine in the next room or on the next continent answers a connection within this. */
const TIMEOUT_MS = 1_000;

/** What routers keep waiting on a slow line is a second or two; some keep more. */
const PATIENT_TIMEOUT_MS = 8_000;

/** `wasHeard`: whether the peer has said something lately. */
export function connectorOf(tls: TlsTexts | undefined, wasHeard: () => boolean): buildConnector.connector {
  const secured = tls && ({ cert: tls.cert, key: tls.key, ca: tls.ca, minVersion: TLS_VERSION_MIN } as const);
  const quick = buildConnector({ timeout: TIMEOUT_MS, ...secured });
  const patient = buildConnector({ timeout: PATIENT_TIMEOUT_MS, ...secured });
  return (options, callback) => {
    if (!wasHeard()) return quick(options, callback);
    patient(options, (...[error, socket]) => {
      if (error === null) callback(error, socket);
      else callback(isTimeout(error) ? new DOMException("the line is busy, or the peer is gone", "TimeoutError") : error, null);
    });
  };
}

function isTimeout(error: Error): boolean {
  return "code" in error && error.code === "UND_ERR_CONNECT_TIMEOUT";
}
