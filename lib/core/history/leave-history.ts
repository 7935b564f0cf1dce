/** Turns a voter's store (history.ts) into a plain one: after a restore, or when its node no longer has voters or has lost their record. */
import { clearingKeysIn, CollectionWriter } from "../collections/writer.ts";
import { DOUBT, HISTORY, POINT, RESTORED } from "../data/layout.ts";
import type { StorageReader } from "../ports.ts";
import { DamagedRecordError } from "../rows/damaged.ts";
import { valueAt } from "../rows/walk.ts";
import type { History } from "./history.ts";
import type { Store } from "../store/store.ts";

const STEP_ENTRIES = 1_024;

export function hasHistoryRows(reader: StorageReader): boolean {
  return [HISTORY, POINT, RESTORED, DOUBT].some((row) => valueAt(reader, row) !== undefined);
}

/** Yields whenever the caller should write the changes. The history's id is removed last, so the work starts again after a crash. */
export function* leaveHistory(store: Store, keepsId: boolean): Generator<void> {
  const history = store.keepHistory();
  yield* untilDamage(undoToPoint(history));
  history.forgetPoint();
  while (history.sweepSome()) yield;
  yield* untilDamage(finishDeletions(store));
  store.endHistory(keepsId);
}

/** Takes a torn copy back to its point, the last whole state of a primary that it had. */
function* undoToPoint(history: History): Generator<void> {
  while (history.isTorn) {
    history.undoSome(STEP_ENTRIES);
    yield;
  }
}

/** A large collection is deleted in steps. Without a history only the node that began would continue, and it may be gone. */
function* finishDeletions(store: Store): Generator<void> {
  for (const key of clearingKeysIn(store)) while (new CollectionWriter(store, key, store.latestMs).continueClearing()) yield;
}

/** Stops at a damaged record, because the node must still start. Its scrub finds the record later. */
function* untilDamage(steps: Generator<void>): Generator<void> {
  try {
    yield* steps;
  } catch (error) {
    if (!(error instanceof DamagedRecordError)) throw error;
  }
}
