/**
 * Up to 0.14.0, a chain of overlapping lives shared its last deadline, and a counter that had missed its first TTL never ended
 * (lib/core/data/lives.ts). The expiry index has those deadlines for keys with several siblings.
 */
import { siblingsIn } from "../../core/data/codec.ts";
import { dotKey, type DotKey } from "../../core/data/dot.ts";
import { dotAtEnd, ENTRY, EXPIRY, expiryAt, prefixEnd } from "../../core/data/layout.ts";
import { mergingOf } from "../../core/data/lives.ts";
import type { StorageChange, StorageKey, StorageReader } from "../../core/ports.ts";
import { readPastDamage, type Row } from "../../core/rows/walk.ts";
import { hasExpiryRow, SWEEP_FOREIGN_AFTER_MS } from "../../core/store/expiry.ts";

/** Few enough for the largest entries. */
const PAGE_ROWS = 64;

export function moveExpiryRows(store: StorageReader): StorageChange[] {
  // The deadline of each sibling that may have another now; 0 if it needs no row.
  const deadlines = new Map<DotKey, { readonly ms: number; readonly entryKey: string }>();
  for (const { key, value } of rowsUnder(store, ENTRY)) {
    const siblings = siblingsIn(value);
    if (siblings.length < 2 || siblings.every((one) => mergingOf(one) === undefined)) continue;
    for (const one of siblings)
      deadlines.set(dotKey(one.dot.incarnation, one.dot.counter), {
        ms: hasExpiryRow(one) ? one.expiresAtMs : 0,
        entryKey: key.slice(ENTRY.length),
      });
  }
  const changes: StorageChange[] = [];
  for (const { key } of deadlines.size === 0 ? [] : rowsUnder(store, EXPIRY)) {
    const dot = dotAtEnd(key);
    const ms = deadlines.get(dot)?.ms;
    if (ms === undefined) continue;
    // Either place will do, and the scrub moves a row to the right one.
    if (ms !== 0 && [ms, ms + SWEEP_FOREIGN_AFTER_MS].some((atMs) => expiryAt(atMs, dot) === key)) deadlines.delete(dot);
    else changes.push({ key, value: undefined });
  }
  for (const [dot, { ms, entryKey }] of deadlines)
    if (ms !== 0) changes.push({ key: expiryAt(ms, dot), value: Buffer.from(entryKey, "latin1") });
  return changes;
}

function* rowsUnder(store: StorageReader, kind: StorageKey): Iterable<Row> {
  for (let from: StorageKey | undefined = kind; from !== undefined;) {
    const { rows, next } = readPastDamage(store, from, prefixEnd(kind), PAGE_ROWS);
    yield* rows;
    from = next;
  }
}
