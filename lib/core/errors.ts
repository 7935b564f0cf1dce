/**
 * The closed list of error codes for rejected requests. HTTP, the console and the client map the code and never parse the message.
 *
 * A ConcordError is an expected failure: a key is too long, the disk is full, a record is damaged. A broken invariant is a bug, and
 * `assert` throws for it, also in production. A node that continued with inconsistent data would spread it to its peers.
 */

export type ErrorCode =
  /** The caller's input cannot be accepted; the message names the field and the limit. */
  | "invalid"
  /** A key, value, frame, queue or batch is over its limit. */
  | "too-large"
  /** A binary frame or record does not match its format. */
  | "malformed"
  /** A stored record's checksum does not match its bytes. */
  | "damaged"
  /** The disk has too little free space for the batch. */
  | "disk-full"
  /** The storage failed for another reason; the node stops accepting writes. */
  | "storage-failed"
  /** The data folder is open in another process. */
  | "locked"
  /** The folder holds something that is not a Concord store. */
  | "foreign"
  /** The folder has a newer format than this version can read. */
  | "newer-format"
  /** The node is stopping or has stopped. */
  | "stopping"
  /** A bounded queue is full; try again. */
  | "overloaded"
  /** A write is stored, but on fewer nodes than requested; or fewer nodes than requested replied to a read. */
  | "too-few-copies"
  /** The caller has no access token, or its token lacks the permission. */
  | "not-allowed"
  /** A condition on a key was not met; nothing was written. */
  | "condition-failed"
  /** This node has not yet received the writes that the client has seen on another node. */
  | "behind"
  /** The key is not stored on this node. Nothing was read or written. */
  | "elsewhere"
  /** The nodes that store the key cannot be reached; the message names them. Nothing was written. */
  | "unavailable"
  /** A write was sent on and not answered. It may or may not have been applied, so it must not be retried blindly. */
  | "unknown-outcome"
  /** Keys that must change atomically are not stored together. Nothing was written. */
  | "cross-slot"
  /** A peer did not reply, or its reply violated the protocol. */
  | "peer-failed";

/** The limits that Redis does not have. A node counts the commands that it refuses at each (lib/api/commands/refusals.ts). */
export type Limit =
  | "value-size"
  | "key-length"
  | "key-policy"
  | "reply-size"
  | "write-size"
  | "number-range"
  | "cursor"
  | "script"
  | "busy"
  | "cross-slot"
  | "list-position"
  | "name-length"
  | "database"
  | "in-transaction"
  | "unsupported";

export class ConcordError extends Error {
  readonly code: ErrorCode;
  /** The zero-based index of the rejected operation in a batch. */
  readonly operation: number | undefined;
  /** Set if the write was stored despite the error: one token per operation. Pass it with a retry to mark the retry as the same write. */
  readonly tokens: readonly string[] | undefined;
  /** How many operations of the request are known to be stored despite the error. */
  readonly stored: number;
  /** By default that of the cause. */
  readonly limit: Limit | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    options: ErrorOptions & Partial<Pick<ConcordError, "operation" | "tokens" | "stored" | "limit">> = {},
  ) {
    super(message, "cause" in options ? { cause: options.cause } : undefined);
    this.name = "ConcordError";
    this.code = code;
    this.operation = options.operation;
    this.tokens = options.tokens;
    this.stored = options.stored ?? options.tokens?.length ?? 0;
    this.limit = options.limit ?? (options.cause instanceof ConcordError ? options.cause.limit : undefined);
  }
}

/** Throws when an invariant is broken. Never used for input. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new Error(`broken invariant: ${message}`);
}

/** No key of the cluster can be served through this node now, as opposed to the keys of one partition or of etcd. */
export class NoPrimaryError extends ConcordError {
  constructor(message: string) {
    super("unavailable", message);
  }
}

/** Damage whose message already says what to do. */
export class ExplainedDamageError extends ConcordError {
  constructor(message: string, options?: ErrorOptions) {
    super("damaged", message, options);
  }
}
