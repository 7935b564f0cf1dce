/** What the keyspace needs from a node that is taking its first copy, so that "not yet here" is never reported as "does not exist". */
import { ConcordError } from "../errors.ts";
import type { KeyOperation, LocalKv } from "../interface/operation.ts";
import type { KeyWatcher } from "../interface/remote.ts";
import { ElsewhereError } from "./spread.ts";

/** The promises reject with a StillCopyingError. */
export interface FirstCopy {
  /** The node knows that a peer has data which it has not copied yet. */
  readonly isIncomplete: boolean;
  /** Whether the key must be fetched before it is used. */
  lacks(key: string): boolean;
  /** Merges the keys from a peer, with all their members. */
  fetch(keys: readonly string[]): Promise<void>;
  /** Waits a short time for the copy to complete. */
  completed(): Promise<void>;
  /** Reports an outage while the copy is incomplete, so that the watcher's client moves to another node. */
  watch(watcher: KeyWatcher): () => void;
}

/** Nothing was read or written, so a client may repeat the request here or on another node. */
export class StillCopyingError extends ConcordError {
  constructor(message: string) {
    super("unavailable", message);
  }
}

/** A command has used a key that it did not declare. It can run again once the key is fetched. */
export class NotFetchedError extends ElsewhereError {}

/** A plain write has the same result whatever its key holds, so it goes on if the key cannot be fetched. The old value then stays as a sibling. */
export function isPlainWrite({ kind, condition }: KeyOperation): boolean {
  return kind === "put" && condition === undefined;
}

/** Throws a NotFetchedError instead of using a key that `lacks`. */
export function refusingUnfetched(kv: LocalKv, lacks: (key: string) => boolean): LocalKv {
  const fetched = (key: string): string => {
    if (lacks(key)) throw new NotFetchedError(key);
    return key;
  };
  return {
    ...kv,
    get: (key) => kv.get(fetched(key)),
    apply(operations, options) {
      const early = operations.find((operation) => !isPlainWrite(operation) && lacks(operation.key));
      return early === undefined ? kv.apply(operations, options) : Promise.reject(new NotFetchedError(early.key));
    },
  };
}
