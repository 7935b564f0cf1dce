/**
 * Makes a backup of a storage in use, a piece at a time.
 *
 * Clients are served between any two pieces, and for longer than it took to read the last: a backup has a third of this thread at the most, unless clients write
 * so much that it would never end with that. Whoever takes the pieces may take them more slowly.
 */
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { PieceWriter } from "./backup-format.ts";
import { STORAGE_FORMAT } from "../folder.ts";
import { rest, type CopiedStorage, type RunningCopy } from "./online-copy.ts";

export interface BackupOptions {
  readonly storage: CopiedStorage;
  /** Of the node. */
  readonly name: string;
  readonly nowMs: number;
  /** Aborted, it ends the backup with its reason. */
  readonly stopping: AbortSignal;
  /** Called for a row that cannot be read. Resolves when that may have been put right. */
  readonly heal: () => Promise<void>;
}

/** What is still damaged when it was healed so often stays so. */
const HEALED_MAX = 3;

/** Throws ConcordError, and whatever the storage throws. */
export async function* backupOf(options: BackupOptions): AsyncGenerator<Buffer, void, void> {
  const { storage, name, nowMs, stopping, heal } = options;
  const copy = storage.beginCopy();
  const writer = new PieceWriter();
  try {
    yield writer.about({ node: name, begun: new Date(nowMs).toISOString(), format: STORAGE_FORMAT });
    for (let isLast = false; !isLast;) {
      stopping.throwIfAborted();
      const part = await packNext(copy, writer, heal);
      yield await part.packing;
      ({ isLast } = part);
      if (!isLast) await rest(part.isHurried ? 0 : part.tookMs);
    }
    yield writer.end();
  } finally {
    storage.endCopy(copy);
  }
}

/** The same for somebody who hears of a failure only by what it brings. */
export async function* toldBackupOf(options: BackupOptions, whyOf: (error: unknown) => string): AsyncGenerator<Buffer, void, void> {
  try {
    yield* backupOf(options);
  } catch (error) {
    yield new PieceWriter().failed(whyOf(error));
  }
}

interface PackedPart {
  readonly packing: Promise<Buffer>;
  readonly isLast: boolean;
  readonly isHurried: boolean;
  /** Of this thread. */
  readonly tookMs: number;
}

async function packNext(copy: RunningCopy, writer: PieceWriter, heal: () => Promise<void>): Promise<PackedPart> {
  for (let healed = 0; ; healed++) {
    const begunMs = performance.now();
    try {
      const { rows, isLast, isHurried } = copy.next();
      return { packing: writer.rows(rows), isLast, isHurried, tookMs: performance.now() - begunMs };
    } catch (error) {
      if (!(error instanceof DamagedRecordError) || healed === HEALED_MAX) throw error;
      await heal();
    }
  }
}
