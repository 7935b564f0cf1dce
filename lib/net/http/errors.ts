/**
 * The error that rejects an HTTP request, and its formats. Under /v1 it is an RFC 9457 problem document.
 *
 * All kinds of problem are listed in one table. A document's `type` links to its kind on the /docs page.
 */
import { ConcordError, type ErrorCode } from "../../core/errors.ts";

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
  "wrong-type": { status: 409, title: "The key holds another type", hint: "Nothing was written. Use the key's type, or another key." },
  "still-needed": { status: 409, title: "The node must not be stopped now", hint: "Keep it running, and ask again." },
  "cannot-resume": {
    status: 410,
    title: "The node cannot continue from the checkpoint",
    hint: "Ask another node. If none can, discard the checkpoint, and list all keys again by omitting since.",
  },
  "condition-failed": { status: 412, title: "Precondition failed", hint: "Read the key again, and retry with its current ETag." },
  "too-large": {
    status: 413,
    title: "Too large",
    hint: "Split it. The limits are 1,024 bytes for a key and 4,000 KiB for a value, unless the node was started with another --max-value.",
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
    hint: "The request has changed nothing. Try again, or use another node.",
  },
  "unknown-outcome": {
    status: 504,
    title: "The outcome of the write is unknown",
    hint: "The write may have been applied, or may still be. Read the key before you decide whether to repeat it.",
  },
  "disk-full": { status: 507, title: "The storage is full", hint: "Make room in the storage that the detail names, and try again." },
} as const satisfies Readonly<Record<string, ProblemKind>>;

export type ProblemName = keyof typeof PROBLEM_KINDS;

/** By their lower-case names. */
export type HeaderValues = Readonly<Record<string, string>>;

/** For responses after which the connection may still carry the rest of an unread body. */
export const CLOSE = { connection: "close" } as const;

/** One second: an earlier retry would meet the same load, and a later one keeps the user waiting. */
export const RETRY = { "retry-after": "1" } as const;

/** Apart from the headers, these appear only in problem documents. */
export interface ErrorDetails {
  readonly headers?: HeaderValues;
  /** Needed only if several kinds have the status. */
  readonly kind?: ProblemName;
  /** The query parameter, header or body path that is at fault. */
  readonly field?: string | undefined;
  readonly hint?: string | undefined;
  /** Covers a write that is stored although the request failed. */
  readonly token?: string | undefined;
  /** How many of the request's writes are stored although it failed. */
  readonly stored?: number | undefined;
}

/** Rejects a request with this status. */
export class HttpError extends Error {
  readonly status: number;
  readonly details: ErrorDetails;

  constructor(status: number, message: string, details: ErrorDetails = {}) {
    super(message);
    this.name = "HttpError";
    this.status = status;
    this.details = details;
  }
}

/** Undefined for an error that is not meant for the client. `more` adds details. */
export function httpErrorOf(error: unknown, more?: ErrorDetails): HttpError | undefined {
  if (error instanceof HttpError)
    return more === undefined ? error : new HttpError(error.status, error.message, { ...error.details, ...more });
  if (!(error instanceof ConcordError)) return undefined;
  const kind = kindOfCode(error.code);
  const token = error.tokens?.length === 1 ? error.tokens[0] : undefined;
  const details = { kind, token, stored: error.stored > 0 ? error.stored : undefined, headers: RETRYABLE.has(kind) ? RETRY : {} };
  const hint = kind === "unavailable" && error.stored > 0 ? "A part of the request is stored. Repeat it to store the rest." : undefined;
  return new HttpError(PROBLEM_KINDS[kind].status, error.message, { ...details, hint, ...more });
}

/** Names the field of the operation that the store has rejected. Any other error is returned as it is. */
export function blameOperation(error: unknown, fieldOf: (operation: number) => string | undefined): unknown {
  return error instanceof ConcordError && error.operation !== undefined ? httpErrorOf(error, { field: fieldOf(error.operation) }) : error;
}

const RETRYABLE: ReadonlySet<ProblemName> = new Set(["overloaded", "stopping", "behind", "damaged", "unavailable"]);

function kindOfCode(code: ErrorCode): ProblemName {
  if (code === "malformed") return "invalid";
  if (code === "elsewhere") return "unavailable";
  return code === "locked" || code === "foreign" || code === "newer-format" ? "internal" : code;
}

function kindOfStatus(status: number): ProblemName {
  if (status === 503) return "overloaded";
  return (Object.keys(PROBLEM_KINDS) as ProblemName[]).find((kind) => PROBLEM_KINDS[kind].status === status) ?? "invalid";
}

/** A problem document, or an object whose only field has this name. */
export type ErrorFormat = "problem" | "error" | "message";

/** For a request that has not reached its route. */
export function errorFormatOf(path: string): ErrorFormat {
  return path.startsWith("/v1/") ? "problem" : "error";
}

export function formatError({ status, message, details }: HttpError, format: ErrorFormat): { text: string; headers: HeaderValues } {
  if (format !== "problem") {
    return { text: JSON.stringify({ [format]: message }), headers: { "content-type": "application/json", ...details.headers } };
  }
  const { kind = kindOfStatus(status), field, token, stored } = details;
  const { title, hint } = PROBLEM_KINDS[kind];
  const text = JSON.stringify({ type: `/docs#${kind}`, title, status, detail: message, hint: details.hint ?? hint, field, stored });
  const headers = {
    ...details.headers,
    ...(token !== undefined && { "concord-token": token }),
    "content-type": "application/problem+json",
  };
  return { text, headers };
}
