/**
 * A child process for disk tests: `engine-child.ts <what> <folder> <engine>`. It prints JSON lines.
 *
 * - open: opens the folder, reports that, and closes it.
 * - hold: opens the folder, reports that, and waits to be killed.
 * - count: writes batches, and reports each acknowledgement.
 * - three: like count, but stops writing after three batches and waits to be killed.
 * - compact: like count, while compacting continuously.
 * - burst: like count, with enough rows to make the WAL grow.
 * - fill: writes until the disk is full, then reports.
 */
import { ConcordError } from "../../lib/core/errors.ts";
import type { Storage, StorageChange } from "../../lib/core/ports.ts";
import { openDiskStorage, type DiskStorage } from "../../lib/storage/disk.ts";
import { openLmdbStorage } from "../../lib/storage/lmdb/lmdb.ts";
import { fill, type FullDiskReport } from "../contract/full-disk.ts";

/** LMDB alone, or with the WAL. */
export const OPEN = { lmdb: openLmdbStorage, disk: openDiskStorage } as const;
export type DiskEngine = keyof typeof OPEN;

export const say = (what: unknown): boolean => process.stdout.write(`${JSON.stringify(what)}\n`);

export type ChildLine =
  | { readonly open: true }
  | { readonly acknowledged: number }
  | { readonly refused: string; readonly message: string }
  | { readonly unhandled: string }
  | { readonly full: FullDiskReport };

/** Ten rows and the batch number. */
export function countedBatch(number: number): StorageChange[] {
  const rows = Array.from({ length: 10 }, (_, row) => ({ key: `row ${number} ${row}`, value: Buffer.alloc(400 * row, number) }));
  return [...rows, { key: "last", value: Buffer.from(String(number)) }];
}

/** Overwrites the 500 keys that were written 80 batches earlier. */
export function burstBatch(number: number): StorageChange[] {
  const value = Buffer.alloc(180, `${number} `);
  const rows = Array.from({ length: 500 }, (_, row) => ({ key: `row ${number % 80} ${row}`, value }));
  return [...rows, { key: "last", value: Buffer.from(String(number)) }];
}

async function compactForEver(storage: DiskStorage): Promise<void> {
  for (;;) await storage.compact(new AbortController().signal);
}

export async function main(what: string | undefined, folder: string, engine: DiskEngine): Promise<void> {
  let storage: Storage;
  try {
    storage = await OPEN[engine]({ folder });
  } catch (error) {
    if (!(error instanceof ConcordError)) throw error;
    say({ refused: error.code, message: error.message });
    return;
  }
  say({ open: true });
  if (what === "open") return storage.close();
  if (what === "burst") {
    // A burst starts only if a segment fills quickly. A frozen timer makes that independent of the machine's speed.
    const frozenMs = performance.now();
    performance.now = () => frozenMs;
  }
  if (what === "hold" || what === "three") {
    for (let number = 0; what === "three" && number < 3; number++) {
      await storage.write(countedBatch(number));
      say({ acknowledged: number });
    }
    setInterval(() => storage.get("a"), 1_000);
  } else if (what === "count" || what === "compact" || what === "burst") {
    if (what === "compact") void compactForEver(storage as DiskStorage);
    for (let number = 0; ; number++) {
      await storage.write(what === "burst" ? burstBatch(number) : countedBatch(number));
      say({ acknowledged: number });
    }
  } else {
    const full = await fill(storage);
    await storage.close();
    say({ full });
  }
}
