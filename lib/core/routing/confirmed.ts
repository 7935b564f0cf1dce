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
  const request = { primary, depositions: primary.depositions, isWrite };
  let result: MaybePromise<T>;
  try {
    result = run();
  } catch (error) {
    return confirmError(request, error);
  }
  // No `await` here: a read that need not wait must return synchronously.
  if (!(result instanceof Promise)) return confirmResult(request, result, keep);
  return result.then(
    (value) => confirmResult(request, value, keep),
    (error: unknown) => confirmError(request, error),
  );
}

interface RunningRequest {
  readonly primary: Primary;
  /** How often the node had been deposed when the request began. */
  readonly depositions: number;
  readonly isWrite: boolean;
}

function confirmResult<T>({ primary, depositions, isWrite }: RunningRequest, result: T, keep?: (result: T) => T): MaybePromise<T> {
  const confirmed = primary.confirmedSince(depositions);
  if (confirmed === undefined) return result;
  return returnAfter(confirmed, isWrite, keep === undefined ? result : keep(result));
}

/** Throws `error`: at once, or from the returned promise. */
function confirmError({ primary, depositions, isWrite }: RunningRequest, error: unknown): Promise<never> {
  if (isElsewhere(error) || error instanceof OverBudgetError) throw error;
  const confirmed = primary.confirmedSince(depositions);
  if (confirmed === undefined) throw error;
  const wasRefused = error instanceof ConcordError && error.code === "condition-failed";
  return returnAfter(confirmed, isWrite && !wasRefused, undefined).then(() => {
    throw error;
  });
}

async function returnAfter<T>(confirmed: Promise<void>, hasWritten: boolean, result: T): Promise<T> {
  try {
    await confirmed;
  } catch (error) {
    // A request that has written nothing can safely run again on the next primary.
    throw hasWritten ? error : notPrimary();
  }
  return result;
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
