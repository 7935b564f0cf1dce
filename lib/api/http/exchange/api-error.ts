/**
 * Errors of the /v1 API as RFC 9457 problem documents: the kind, the details, the field at fault, and a hint.
 *
 * All kinds are listed in one table. A document's `type` links to its kind on the /docs page.
 */
import { ConcordError, type ErrorCode } from "../../../core/errors.ts";
import { httpResponse, HttpError, errorResponse, RETRY, type HttpResponse } from "./http-response.ts";

export interface ProblemKind {
  readonly status: number;
  /** The same for every problem of this kind. */
  readonly title: string;
  /** The default hint, used when the error has no specific one. */
  readonly hint: string;
}

export const PROBLEM_KINDS = {
  invalid: { status: 400, title: "Invalid request", hint: "See /docs or /openapi.json for what this route accepts." },
  "cross-slot": {
    status: 400,
    title: "The keys are not stored together",
    hint: "Send agreed keys and other keys in separate requests. On a ring, give the keys the same {tag}, or leave out the conditions.",
  },
  "no-token": { status: 401, title: "Authentication required", hint: "Send Authorization: Bearer with one of this node's tokens." },
  "not-allowed": {
    status: 403,
    title: "Permission denied",
    hint: "Use a token with write access, a client on the node's own machine, or a page from an allowed origin.",
  },
  "no-such-route": { status: 404, title: "Unknown path", hint: "See /docs for the list of paths." },
  "key-not-found": { status: 404, title: "Key not found", hint: "The key has not reached this node, was deleted, or has expired." },
  "wrong-method": { status: 405, title: "Method not allowed", hint: "The Allow header lists the methods for this path." },
  timeout: { status: 408, title: "The request arrived too slowly", hint: "Send it again without pauses." },
  "condition-failed": { status: 412, title: "Precondition failed", hint: "Read the key again, and retry with its current ETag." },
  "too-large": {
    status: 413,
    title: "Too large",
    hint: "Split it. The limits are 1,024 bytes for a key and 1 MiB for a value, unless the node was started with another --max-value.",
  },
  "url-too-long": { status: 414, title: "The URL is too long", hint: "A key has 1,024 bytes at most." },
  encoded: { status: 415, title: "Unsupported body encoding", hint: "Send the body without Content-Encoding, and text as UTF-8." },
  internal: { status: 500, title: "Internal error", hint: "See the node's log." },
  "peer-failed": { status: 502, title: "A request to a peer failed", hint: "Try again." },
  damaged: { status: 503, title: "The stored value is damaged", hint: "Use another node, or retry after a peer has repaired it." },
  overloaded: { status: 503, title: "The node is overloaded", hint: "Try again a little later." },
  stopping: { status: 503, title: "The node is stopping", hint: "Use another node." },
  "storage-failed": { status: 503, title: "The node's storage failed", hint: "Use another node, and check this node's log." },
  "too-few-copies": {
    status: 503,
    title: "Too few nodes responded",
    hint:
      "Lower w or r, or retry when the other nodes are back. The write is not rolled back: repeat it with the Concord-Token of this " +
      "response, so that it replaces the first attempt.",
  },
  behind: {
    status: 503,
    title: "This node has not received the writes in the token yet",
    hint: "Try again, use the node that issued the token, or omit the token.",
  },
  unavailable: {
    status: 503,
    title: "The nodes that store the key cannot be reached",
    hint: "Nothing was written. Try again, or use another node.",
  },
  "unknown-outcome": {
    status: 504,
    title: "The outcome of the write is unknown",
    hint: "The write may have been applied, or may still be. Read the key before you decide whether to repeat it.",
  },
  "disk-full": { status: 507, title: "The storage is full", hint: "Make room in the storage that the detail names, and try again." },
} as const satisfies Readonly<Record<string, ProblemKind>>;

export type ProblemName = keyof typeof PROBLEM_KINDS;

export interface ProblemDetails {
  /** The query parameter, header or body path that is at fault. */
  readonly field?: string | undefined;
  readonly hint?: string | undefined;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Rejects a /v1 request; app.ts formats it as a problem document. */
export class ApiError extends Error {
  readonly kind: ProblemName;
  readonly details: ProblemDetails;

  constructor(kind: ProblemName, detail: string, details: ProblemDetails = {}) {
    super(detail);
    this.name = "ApiError";
    this.kind = kind;
    this.details = details;
  }
}

export function problemResponse({ kind, message, details }: ApiError): HttpResponse {
  const { status, title, hint } = PROBLEM_KINDS[kind];
  const text = JSON.stringify({ type: `/docs#${kind}`, title, status, detail: message, hint: details.hint ?? hint, field: details.field });
  const headers = { ...(RETRYABLE.has(kind) ? RETRY : {}), ...details.headers, "content-type": "application/problem+json" };
  return httpResponse(text, headers, status);
}

/** Undefined for an error that is not meant for the client. */
export function apiErrorOf(error: unknown, fieldOf: (operation: number) => string | undefined = () => undefined): ApiError | undefined {
  if (error instanceof ApiError) return error;
  if (error instanceof HttpError) return new ApiError(KIND_OF_STATUS[error.status] ?? "invalid", error.message, { headers: error.headers });
  if (!(error instanceof ConcordError)) return undefined;
  const field = error.operation === undefined ? undefined : fieldOf(error.operation);
  const [token, ...others] = error.tokens ?? [];
  const headers = token === undefined || others.length > 0 ? undefined : { "concord-token": token };
  return new ApiError(KIND_OF_CODE[error.code], error.message, { field, ...(headers && { headers }) });
}

/** An error raised before the handler runs, in the format that the path uses for errors. */
export function errorResponseForPath(path: string, status: number, text: string, headers: Readonly<Record<string, string>>): HttpResponse {
  if (!path.startsWith("/v1/")) return errorResponse(status, text, headers);
  return problemResponse(new ApiError(KIND_OF_STATUS[status] ?? "invalid", text, { headers }));
}

const RETRYABLE: ReadonlySet<ProblemName> = new Set(["overloaded", "stopping", "behind", "damaged", "unavailable"]);

const KIND_OF_STATUS: Readonly<Record<number, ProblemName>> = {
  401: "no-token",
  403: "not-allowed",
  404: "no-such-route",
  405: "wrong-method",
  408: "timeout",
  413: "too-large",
  414: "url-too-long",
  415: "encoded",
  500: "internal",
  503: "overloaded",
};

const KIND_OF_CODE: Readonly<Record<ErrorCode, ProblemName>> = {
  invalid: "invalid",
  malformed: "invalid",
  "too-large": "too-large",
  damaged: "damaged",
  "disk-full": "disk-full",
  "storage-failed": "storage-failed",
  locked: "internal",
  foreign: "internal",
  "newer-format": "internal",
  stopping: "stopping",
  overloaded: "overloaded",
  "too-few-copies": "too-few-copies",
  "condition-failed": "condition-failed",
  behind: "behind",
  elsewhere: "unavailable",
  unavailable: "unavailable",
  "unknown-outcome": "unknown-outcome",
  "cross-slot": "cross-slot",
  "peer-failed": "peer-failed",
  "not-allowed": "not-allowed",
};
