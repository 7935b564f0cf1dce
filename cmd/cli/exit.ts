/**
 * Exit codes, and the Failure that a command throws to exit with one. cmd/main.ts prints its message as one line on standard error. Any
 * other error, unless it comes from the operating system, is a bug and is printed with its stack.
 */
import { ClientError } from "../../lib/client/sdk/error.ts";
import { ConcordError } from "../../lib/core/errors.ts";

export const EXIT = {
  done: 0,
  /** `get` or `del` did not find the key, `scrub` found lost values that no peer has restored, or a rescue lost some. */
  keyMissing: 1,
  /** `doctor` found a problem that needs an operator. */
  needsFix: 1,
  /** `simulate` found a violated guarantee or a faulty merge rule, `lesson --check` found a goal that is not reached, or `may-stop` says no. */
  checkFailed: 1,
  /** An invalid flag or value, or a port that is in use. */
  usage: 2,
  /** The node is unreachable or rejected the request. */
  refused: 3,
  /** The node's storage failed or cannot be opened, a disk is full, or a limit of the operating system is reached. */
  storage: 4,
  /** `lock` did not get the lock in time (EX_TEMPFAIL). */
  lockBusy: 75,
  /** The address of `--host` has not appeared in time. It may still come (EX_TEMPFAIL). */
  noAddress: 75,
  /** `lock` lost the lock while its command ran. */
  lockLost: 76,
  /** Interrupted before the work was finished (128 + SIGINT). */
  interrupted: 130,
  /** The reader of a backup has gone away (128 + SIGPIPE). */
  brokenPipe: 141,
  /** A bug in this program (EX_SOFTWARE in sysexits.h). */
  bug: 70,
} as const;

export class Failure extends Error {
  readonly exitCode: number;
  /** Whether to point to the command's --help. */
  readonly seeHelp: boolean;

  constructor(
    exitCode: number,
    message: string,
    { seeHelp = false, cause }: { readonly seeHelp?: boolean; readonly cause?: unknown } = {},
  ) {
    super(message, { cause });
    this.name = "Failure";
    this.exitCode = exitCode;
    this.seeHelp = seeHelp;
  }
}

/** An error in the command line. */
export function usageFailure(message: string): Failure {
  return new Failure(EXIT.usage, message, { seeHelp: true });
}

/** Maps an error from starting or running a node to its exit code. */
export function nodeFailure(error: unknown): unknown {
  if (!(error instanceof ConcordError)) return error;
  return new Failure(error.code === "invalid" ? EXIT.usage : EXIT.storage, error.message, { cause: error });
}

/** Maps an error from reading a backup or writing local files to its exit code. */
export function filesFailure(error: unknown): unknown {
  if (!(error instanceof ConcordError)) return error;
  const isUsageError = error.code === "invalid" || error.code === "foreign" || error.code === "newer-format";
  return new Failure(isUsageError ? EXIT.usage : EXIT.storage, error.message, { cause: error });
}

/** Maps a failed or rejected client request to its exit code. */
export function clientFailure(error: unknown): unknown {
  return error instanceof ConcordError || error instanceof ClientError ? new Failure(EXIT.refused, error.message, { cause: error }) : error;
}
