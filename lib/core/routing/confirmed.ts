/** On a primary, holds back every result until a follower has all that it could have seen. So the next primary contradicts no reply. */
import { ConcordError } from "../errors.ts";
import { LARGE_COLLECTION_BYTES } from "../interface/collections.ts";
import type { KvEvent, KvListing, KvListOptions, KvReceipt, KvValue } from "../interface/kv.ts";
import type { KeyWatcher, MaybePromise, Primacy, RemoteSnapshot, Source } from "../interface/remote.ts";
import { OverBudgetError } from "../interface/reply-budget.ts";
import { keepPage } from "./kept-pages.ts";
import { isElsewhere } from "./spread.ts";

/**
 * Runs a request on this node's keys. Errors wait too, because they can reveal a value. If the node is deposed meanwhile, a read rejects with
 * `elsewhere`, and a write with `unknown-outcome`. `keep` copies the parts of a result that later writes would change.
 */
export function confirming<T>(
  primacy: Primacy | undefined,
  effect: "read" | "write",
  run: () => MaybePromise<T>,
  keep?: (result: T) => T,
): MaybePromise<T> {
  if (primacy === undefined) return run();
  if (!primacy.isServing) return Promise.reject(notPrimary());
  const term = primacy.ownTerm!;
  // A blocking command may outlast a term, and then sees the writes of the next one.
  const confirm = (): Promise<void> | undefined => primacy.confirmed(primacy.isServing ? primacy.ownTerm! : term);
  const after = (confirmed: Promise<void>, hasWritten: boolean, next: () => T): Promise<T> =>
    confirmed.then(next, (error: unknown) => Promise.reject(hasWritten ? (error as Error) : notPrimary()));
  const onResult = (result: T): MaybePromise<T> => {
    const confirmed = confirm();
    if (confirmed === undefined) return result;
    const kept = keep === undefined ? result : keep(result);
    return after(confirmed, effect === "write", () => kept);
  };
  const onError = (error: unknown): Promise<T> => {
    const rethrow = (): never => {
      throw error;
    };
    const confirmed = isElsewhere(error) || error instanceof OverBudgetError ? undefined : confirm();
    const wasRefused = error instanceof ConcordError && error.code === "condition-failed";
    return confirmed === undefined ? rethrow() : after(confirmed, effect === "write" && !wasRefused, rethrow);
  };
  let result: MaybePromise<T>;
  try {
    result = run();
  } catch (error) {
    return onError(error);
  }
  return result instanceof Promise ? result.then(onResult, onError) : onResult(result);
}

function notPrimary(): ConcordError {
  return new ConcordError("elsewhere", "it is not the primary");
}

/** This node as a source, when it is the primary. */
export function confirmedSource(local: Source, primacy: Primacy): Source {
  const read = <T>(run: () => MaybePromise<T>, keep?: (result: T) => T): MaybePromise<T> => confirming(primacy, "read", run, keep);
  const keepValues = (values: readonly (KvValue | undefined)[]) => values.map((value) => value && primacy.keep(value));
  const keepSnapshot = (snapshot: RemoteSnapshot): RemoteSnapshot => ({
    ...snapshot,
    values: keepValues(snapshot.values),
    siblings: snapshot.siblings?.map((some) => some.map((value) => primacy.keep(value))),
  });
  const keepListing = (page: KvListing, { omitsMembers, omitsLargeCollections }: KvListOptions): KvListing => {
    if (omitsMembers === true) return keepPage(page);
    const isOmitted = ({ approximateBytes = 0 }: KvValue) => omitsLargeCollections === true && approximateBytes >= LARGE_COLLECTION_BYTES;
    return keepPage({
      ...page,
      entries: page.entries.map(({ key, value }) => ({ key, value: isOmitted(value) ? value : primacy.keep(value) })),
    });
  };
  return {
    read: async (keys, options) => read(() => local.read(keys, options), keepSnapshot),
    write: async (operations, options) => confirming<KvReceipt>(primacy, "write", () => local.write(operations, options)),
    list: (options) =>
      read(
        () => local.list(options),
        (page) => keepListing(page, options),
      ),
    count: (options) => read(() => local.count(options)),
    conflicts: (options) =>
      read(
        () => local.conflicts(options),
        (page) => keepListing(page, options),
      ),
    why: async (key) => read(() => local.why(key)),
    holders: async (key) => read(() => local.holders(key)),
  };
}

/**
 * Passes on the changes of this node's copy, in order. Those of a follower are on two nodes already, so a watch stays on its node when the
 * role moves. A change that a deposed primary could not confirm becomes a gap.
 */
export function confirmedEvents(primacy: Primacy, watcher: Pick<KeyWatcher, "onEvent" | "onGap">): (event: KvEvent) => void {
  let last: Promise<boolean> | undefined;
  return (event) => {
    const term = primacy.ownTerm;
    const confirmed = term === undefined ? undefined : primacy.confirmed(term);
    if (confirmed === undefined && last === undefined) return watcher.onEvent(event);
    const kept = { ...event, value: event.value && primacy.keep(event.value) };
    const outcome =
      confirmed?.then(
        () => true,
        () => false,
      ) ?? true;
    const turn = Promise.resolve(last).then(() => outcome);
    last = turn;
    void turn.then((isConfirmed) => {
      if (last === turn) last = undefined;
      if (isConfirmed) watcher.onEvent(kept);
      else watcher.onGap();
    });
  };
}
