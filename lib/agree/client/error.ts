/** Failures of etcd requests, classified by what the caller may assume about their effect. */

export type EtcdFailure =
  /** No connection could be made, so etcd never received the request. */
  | "not-sent"
  /** etcd cannot serve now, usually for lack of a leader. The request had no effect. */
  | "unavailable"
  /** A change was sent and not confirmed. It may have been applied, or may still be. */
  | "unknown"
  /** The request exceeds one of etcd's size limits. It had no effect. */
  | "too-large"
  /** etcd's storage quota is exhausted. The one change that crosses the quota is applied and still reported this way. */
  | "no-space"
  /** The requested revision has been compacted. */
  | "compacted"
  /** The credentials are missing or wrong, or lack the permission. */
  | "denied"
  /** etcd refused the request for another reason; see `code` and `message`. It had no effect. */
  | "refused";

export class EtcdError extends Error {
  readonly kind: EtcdFailure;
  /** The gRPC status code, if etcd answered with one. HTTP statuses differ between etcd versions. */
  readonly code: number | undefined;

  constructor(kind: EtcdFailure, message: string, options: ErrorOptions & { code?: number | undefined } = {}) {
    super(message, options);
    this.name = "EtcdError";
    this.kind = kind;
    this.code = options.code;
  }
}

export function isEtcdError(error: unknown, ...kinds: EtcdFailure[]): error is EtcdError {
  return error instanceof EtcdError && (kinds.length === 0 || kinds.includes(error.kind));
}

/** Invalid argument, not found, already exists, resource exhausted, failed precondition, out of range, unimplemented. */
const DEFINITE_CODES = [3, 5, 6, 8, 9, 11, 12];
const PERMISSION_DENIED = 7;
const UNAUTHENTICATED = 16;
/** etcd reports these before it proposes a change. Any other timeout or outage may come after the proposal. */
const BEFORE_PROPOSAL = /no leader|proposal dropped|too many requests|not supported for learner|not capable/;

export function classify(code: number | undefined, message: string, isChange: boolean): EtcdError {
  return new EtcdError(kindOf(code, message, isChange), message, { code });
}

function kindOf(code: number | undefined, message: string, isChange: boolean): EtcdFailure {
  if (/request is too large|larger than max|too many operations/.test(message)) return "too-large";
  if (message.includes("database space exceeded")) return "no-space";
  if (message.includes("has been compacted")) return "compacted";
  if (code === PERMISSION_DENIED || code === UNAUTHENTICATED) return "denied";
  if (/authentication failed|user name is empty|revision of auth store is old/.test(message)) return "denied";
  if (BEFORE_PROPOSAL.test(message)) return "unavailable";
  if (message.includes("unhealthy cluster") || (code !== undefined && DEFINITE_CODES.includes(code))) return "refused";
  return isChange ? "unknown" : "unavailable";
}
