/** Runs a request on the primary, and holds its result back until the followers have all that it could have seen. */
import { ConcordError } from "../errors.ts";
import type { Primary } from "../interface/primary.ts";
import type { Gate, MaybePromise } from "../interface/remote.ts";
import { OverBudgetError } from "../interface/reply-budget.ts";
import { isElsewhere } from "./spread.ts";

/**
 * Call this while the route is `here`. Errors wait too, because they can reveal a value. If the node is deposed meanwhile, a write rejects
 * with `unknown-outcome`, and a read with `elsewhere`. `keep` copies the parts of a result that later writes would change.
 */
export function runConfirmed<T>(primary: Primary, isWrite: boolean, run: () => MaybePromise<T>, keep?: (result: T) => T): MaybePromise<T> {
  const { depositions } = primary;
  const confirm = (): Promise<void> | undefined => primary.confirmedSince(depositions);
  const after = (confirmed: Promise<void>, hasWritten: boolean, next: () => T): Promise<T> =>
    confirmed.then(next, (error: unknown) => Promise.reject(hasWritten ? (error as Error) : notPrimary()));
  const onResult = (result: T): MaybePromise<T> => {
    const confirmed = confirm();
    if (confirmed === undefined) return result;
    const kept = keep === undefined ? result : keep(result);
    return after(confirmed, isWrite, () => kept);
  };
  const onError = (error: unknown): Promise<T> => {
    const rethrow = (): never => {
      throw error;
    };
    const confirmed = isElsewhere(error) || error instanceof OverBudgetError ? undefined : confirm();
    const wasRefused = error instanceof ConcordError && error.code === "condition-failed";
    return confirmed === undefined ? rethrow() : after(confirmed, isWrite && !wasRefused, rethrow);
  };
  let result: MaybePromise<T>;
  try {
    result = run();
  } catch (error) {
    return onError(error);
  }
  return result instanceof Promise ? result.then(onResult, onError) : onResult(result);
}

/**
 * For a follower: resolves when a majority of the voters has all that its copy holds now. The primary and one follower are no majority of
 * five. The primary's reply to any read proves it, unless the role has moved meanwhile; this then rejects.
 */
export async function confirmedByPrimary(gate: Pick<Gate, "claim" | "keyless">): Promise<void> {
  const claim = gate.claim();
  await gate.keyless().read([]);
  if (gate.claim() !== claim) throw notPrimary();
}

export function notPrimary(): ConcordError {
  return new ConcordError("elsewhere", "it is not the primary");
}
