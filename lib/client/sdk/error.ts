/**
 * The client's single error class. `code` identifies the failure, whether the client or the node detected it. Nodes send errors as RFC 9457
 * problem details, whose type, detail, hint and field are passed through.
 */
import { proxyReason } from "../../net/auth/proxy-reason.ts";

export type ClientErrorCode =
  /** No node could be reached, or the connection broke. */
  | "unreachable"
  /** The request timed out. */
  | "timeout"
  /** The server that responded is not a Concord node. It may be a proxy in front of one: see `status`. */
  | "not-a-node"
  /** Rejected for a reason that this client has no code for. The message contains the node's explanation. */
  | "refused"
  /** The reason in the signal of a lock that has expired or was removed. */
  | "lock-lost"
  /** `update` would have replaced a concurrent value that its function has not seen. */
  | "conflict"
  /** The remaining codes are the problem types of the HTTP API. */
  | "invalid"
  | "no-token"
  | "not-allowed"
  | "no-such-route"
  | "key-not-found"
  | "wrong-method"
  | "wrong-type"
  | "cannot-resume"
  | "condition-failed"
  | "too-large"
  | "url-too-long"
  | "encoded"
  | "internal"
  | "damaged"
  | "peer-failed"
  | "overloaded"
  | "stopping"
  | "storage-failed"
  | "too-few-copies"
  | "behind"
  | "cross-slot"
  | "unavailable"
  | "unknown-outcome"
  | "disk-full";

export interface ClientErrorDetails {
  readonly status?: number | undefined;
  readonly detail?: string | undefined;
  readonly hint?: string | undefined;
  readonly field?: string | undefined;
  readonly node?: string | undefined;
  readonly mayBeStored?: boolean | undefined;
  readonly token?: string | undefined;
  readonly cause?: unknown;
}

/** The error that client methods reject with. Check `code` to handle a specific failure. */
export class ClientError extends Error {
  readonly code: ClientErrorCode;
  /** The HTTP status. Undefined if there was no response. */
  readonly status: number | undefined;
  /** The node's own words, if it has refused the request. Otherwise the message. */
  readonly detail: string;
  /** A suggestion for fixing the problem. */
  readonly hint: string | undefined;
  /** The parameter, header or body field that caused the error. */
  readonly field: string | undefined;
  /** Base URL of the last node that was tried. */
  readonly node: string | undefined;
  /** True if a write may have been stored despite the error. */
  readonly mayBeStored: boolean;
  /** Set if a write was stored but confirmed by too few nodes. Retry with this token so that the node recognises the same write. */
  readonly token: string | undefined;

  constructor(code: ClientErrorCode, message: string, details: ClientErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.name = "ClientError";
    this.code = code;
    this.status = details.status;
    this.detail = details.detail ?? message;
    this.hint = details.hint;
    this.field = details.field;
    this.node = details.node;
    this.mayBeStored = details.mayBeStored === true;
    this.token = details.token;
  }
}

const PROBLEM_KINDS: ReadonlySet<string> = new Set<ClientErrorCode>([
  ...([
    "invalid",
    "no-token",
    "not-allowed",
    "no-such-route",
    "key-not-found",
    "wrong-method",
    "wrong-type",
    "timeout",
    "condition-failed",
    "too-large",
    "url-too-long",
  ] as const),
  ...(["encoded", "internal", "damaged", "peer-failed", "overloaded", "stopping", "storage-failed"] as const),
  ...(["too-few-copies", "behind", "disk-full", "cross-slot", "unavailable", "unknown-outcome", "cannot-resume"] as const),
]);

const CODE_BY_STATUS: Readonly<Record<number, ClientErrorCode>> = { 401: "no-token", 403: "not-allowed" };

/** Parses an error response: problem details, or the `{"error":"…"}` that handlers in front of the API send. */
export function parseErrorResponse(node: string, status: number, text: string, token?: string): ClientError {
  const body = parse(text);
  const { type, detail, error, hint, field, stored } = body;
  const kind = typeof type === "string" ? type.replace(/^.*#/, "") : "";
  const message = typeof detail === "string" ? detail : typeof error === "string" ? error : undefined;
  if (message === undefined) return new ClientError("not-a-node", foreignResponseText(node, status), { status, node });
  const code = PROBLEM_KINDS.has(kind) ? (kind as ClientErrorCode) : (CODE_BY_STATUS[status] ?? "refused");
  const advice = message === `${JSON.stringify(field)} is unknown` ? "; if the node runs an older version, upgrade it" : "";
  return new ClientError(code, `${node} refused: ${message}${advice}`, {
    status,
    node,
    detail: message + advice,
    hint: asString(hint),
    field: asString(field),
    token,
    mayBeStored: typeof stored === "number" && stored > 0,
  });
}

function foreignResponseText(node: string, status: number): string {
  const reason = proxyReason(status);
  if (reason !== undefined) return `the server at ${node} answered ${status}: ${reason}`;
  return `the server at ${node} is not a Concord node, or a proxy has answered ${status} for it`;
}

function parse(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

function asString(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}
