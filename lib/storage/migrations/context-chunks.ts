/** Up to 0.8.0, one row held all ranges of a writer, however many. A writer with many now has a row for each chunk. */
import type { Context } from "../../core/data/context.ts";
import { contextAt } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import type { StorageChange, StorageReader } from "../../core/ports.ts";
import { ContextRows, loadContext, needsChunkRows } from "../../core/rows/context-rows.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";

export function splitContexts(store: StorageReader): StorageChange[] {
  const context = intactContext(store);
  if (context === undefined) return [];
  const inOneRow = [...context.incarnations()].filter(
    (writer) => needsChunkRows(context.chunksOf(writer)) && store.get(contextAt(writer)) !== undefined,
  );
  const changes: StorageChange[] = [];
  new ContextRows().write(context, inOneRow, (key, value) => changes.push({ key, value }));
  return changes;
}

/** Undefined if a row is unreadable. The store then rebuilds its context and its totals when it opens. */
export function intactContext(store: StorageReader): Context | undefined {
  try {
    return loadContext(store);
  } catch (error) {
    if (error instanceof DamagedRecordError || (error instanceof ConcordError && error.code === "malformed")) return undefined;
    throw error;
  }
}
