/**
 * Makes a backup of a running storage, piece by piece.
 *
 * It pauses between pieces and uses at most a third of the main thread, unless clients write so much that it would never finish. A slow
 * consumer slows it down further.
 */
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { PieceWriter } from "./backup-format.ts";
import { STORAGE_FORMAT } from "../folder.ts";
import { rest, type CopiedStorage, type RunningCopy } from "./online-copy.ts";

export interface BackupOptions {
  readonly storage: CopiedStorage;
  /** The node's name. */
  readonly name: string;
  readonly nowMs: number;
  /** Aborting it ends the backup with the signal's reason. */
  readonly stopping: AbortSignal;
  /** Called for an unreadable row. Resolves when the row may have been repaired. */
  readonly heal: () => Promise<void>;
}

/** The number of repair attempts before the backup fails. */
const HEALED_MAX = 3;

/** Throws ConcordError, or the storage's error. */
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

/** Like `backupOf`, but reports a failure inside the stream, for a consumer that has no other channel. */
export async function* backupWithErrorReport(
  options: BackupOptions,
  reasonOf: (error: unknown) => string,
): AsyncGenerator<Buffer, void, void> {
  try {
    yield* backupOf(options);
  } catch (error) {
    yield new PieceWriter().failed(reasonOf(error));
  }
}

interface PackedPart {
  readonly packing: Promise<Buffer>;
  readonly isLast: boolean;
  readonly isHurried: boolean;
  /** Main thread time. */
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
