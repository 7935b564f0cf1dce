/** Explains why a request to a peer failed, for log lines such as "Peer … is down: connection refused". */
import { TLS_REASONS, isAboutDates } from "../auth/tls-reason.ts";
import { proxyReason } from "../auth/proxy-reason.ts";
import { REFUSED, unreachable, wrongAnswer, type PeerProblem } from "../../core/interface/problems.ts";
import { ConcordError } from "../../core/errors.ts";
import type { LinkResponse } from "./peer-link.ts";

/** Error codes of the operating system and of undici. Other errors are shown with their own message. */
const REASONS: Readonly<Record<string, string>> = {
  ...TLS_REASONS,
  ECONNRESET: "the connection broke",
  EPIPE: "the connection broke",
  UND_ERR_SOCKET: "the connection broke",
  UND_ERR_CONNECT_TIMEOUT: "no connection within 1 s",
  ETIMEDOUT: "no connection within 1 s",
  ENOTFOUND: "host name not found",
  EAI_AGAIN: "the name server does not answer",
  EHOSTUNREACH: "no route to it",
  ENETUNREACH: "no route to its network",
  EADDRNOTAVAIL: "this machine has no free port or address towards it",
  EMFILE: "this process has too many open files",
};

/** Response timeouts and local overload. These errors do not show that the peer is unreachable. */
const INCONCLUSIVE: ReadonlySet<string> = new Set([
  "UND_ERR_HEADERS_TIMEOUT",
  "UND_ERR_BODY_TIMEOUT",
  "UND_ERR_ABORTED",
  "TimeoutError",
  "AbortError",
  "overloaded",
]);

/** Returns undefined for a request that timed out or was aborted, because the peer may still be reachable. */
export function problemOf(error: unknown): PeerProblem | undefined {
  const codes = codesOf(error);
  if (codes.some((code) => INCONCLUSIVE.has(code))) return undefined;
  if (codes.includes("ECONNREFUSED")) return REFUSED;
  const known = codes.find((code) => REASONS[code] !== undefined);
  if (known !== undefined) return { cause: isAboutDates(known) ? "certificate-dates" : "unreachable", why: REASONS[known]! };
  if (error instanceof ConcordError && error.code === "peer-failed" && error.cause === undefined) return wrongAnswer(error.message);
  return unreachable(error instanceof Error ? error.message : String(error));
}

export const TIMED_OUT = unreachable("no answer in time");

/** A node says why it refuses a request. */
export function problemOfResponse({ status, body, clockMs }: Pick<LinkResponse, "status" | "body" | "clockMs">): PeerProblem {
  const detail = /"error":"([^"\\]{1,200})/.exec(Buffer.from(body).toString("latin1", 0, 300))?.[1] ?? proxyReason(status);
  const why = `it answered ${status}${detail === undefined ? "" : `: ${detail}`}`;
  return clockMs === undefined ? wrongAnswer(why) : { cause: "certificate-dates", why, clockMs };
}

/** True if the peer had closed the connection, possibly long before this request. */
export function wasStale(error: unknown): boolean {
  return codesOf(error).some((code) => code === "UND_ERR_SOCKET" || code === "ECONNRESET" || code === "EPIPE");
}

/** The codes and names of an error and its causes. */
function codesOf(error: unknown): string[] {
  const codes: string[] = [];
  for (let at = error, depth = 0; at instanceof Error && depth < 3; at = at.cause, depth++) {
    const { code } = at as { readonly code?: unknown };
    if (typeof code === "string") codes.push(code);
    codes.push(at.name);
  }
  return codes;
}
