/**
 * What handlers return: a status, headers and a body. response.ts turns it into a `Response`.
 *
 * Stored JSON is sent byte for byte and never parsed on its way out. To reject a request, throw HttpError; app.ts formats it.
 */
import { ConcordError, type ErrorCode } from "../../../core/errors.ts";

export interface HttpResponse {
  readonly status: number;
  /** Lower-case names. Content-Length is added when the response is sent. */
  readonly headers: Readonly<Record<string, string>>;
  /** A stream is sent incrementally. Undefined for no body. */
  readonly body: string | Uint8Array | ReadableStream<Uint8Array> | undefined;
}

const NO_HEADERS = {};
const JSON_HEADERS = { "content-type": "application/json" };

export function httpResponse(body: HttpResponse["body"], headers: HttpResponse["headers"] = NO_HEADERS, status = 200): HttpResponse {
  return { status, headers, body };
}

export function json(text: string | Uint8Array, status = 200): HttpResponse {
  return { status, headers: JSON_HEADERS, body: text };
}

export function withHeaders({ status, headers, body }: HttpResponse, more: HttpResponse["headers"]): HttpResponse {
  return { status, headers: { ...headers, ...more }, body };
}

/** Rejects a request with this status. */
export class HttpError extends Error {
  readonly status: number;
  readonly headers: HttpResponse["headers"];

  constructor(status: number, message: string, headers: HttpResponse["headers"] = NO_HEADERS) {
    super(message);
    this.name = "HttpError";
    this.status = status;
    this.headers = headers;
  }
}

/** For responses after which the connection may still carry the rest of an unread body. */
export const CLOSE = { connection: "close" } as const;

/** One second: an earlier retry would meet the same load, and a later one keeps the user waiting. */
export const RETRY = { "retry-after": "1" } as const;

/** `{"error":"…"}`. `name` replaces "error" as the field name. */
export function errorResponse(
  status: number,
  message: string,
  headers: HttpResponse["headers"] = NO_HEADERS,
  name = "error",
): HttpResponse {
  return { status, headers: { ...JSON_HEADERS, ...headers }, body: `{"${name}":${JSON.stringify(message)}}` };
}

const STATUSES: Readonly<Record<ErrorCode, number>> = {
  invalid: 400,
  malformed: 400,
  "too-large": 413,
  overloaded: 503,
  stopping: 503,
  "disk-full": 507,
  "storage-failed": 503,
  "too-few-copies": 503,
  "not-allowed": 403,
  "condition-failed": 412,
  behind: 503,
  "peer-failed": 502,
  damaged: 503,
  elsewhere: 503,
  unavailable: 503,
  "unknown-outcome": 504,
  "cross-slot": 400,
  locked: 500,
  foreign: 500,
  "newer-format": 500,
};

const RETRYABLE: ReadonlySet<ErrorCode> = new Set(["overloaded", "stopping", "damaged", "elsewhere", "unavailable"]);

/** Undefined for an error that is not meant for the client. */
export function httpErrorOf(error: unknown): HttpError | undefined {
  if (error instanceof HttpError) return error;
  if (!(error instanceof ConcordError)) return undefined;
  return new HttpError(STATUSES[error.code], error.message, RETRYABLE.has(error.code) ? RETRY : {});
}
