/** Makes a plain store of one that has kept a history: after a restore, or when its node no longer has voters or has lost their record. */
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

/** Yields after each step, so that the caller can write the changes so far. The id goes last, so a crash starts it again. */
export function* leaveHistory(store: Store, keepsId: boolean): Generator<void> {
  const history = store.keepHistory();
  yield* untilDamage(undo(history));
  history.forgetPoint();
  while (history.sweepSome()) yield;
  // Outside a history, a deletion belongs to the node that began it.
  yield* untilDamage(finishDeletions(store));
  store.endHistory(keepsId);
}

function* undo(history: History): Generator<void> {
  for (; history.isTorn; yield) history.undoSome(STEP_ENTRIES);
}

function* finishDeletions(store: Store): Generator<void> {
  for (const key of clearingKeysIn(store)) while (new CollectionWriter(store, key, store.latestMs).continueClearing()) yield;
}

/** The node must start all the same. Its scrub then finds the record. */
function* untilDamage(steps: Generator<void>): Generator<void> {
  try {
    yield* steps;
  } catch (error) {
    if (!(error instanceof DamagedRecordError)) throw error;
  }
}
