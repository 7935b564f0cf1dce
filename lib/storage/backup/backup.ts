/**
 * Makes a backup of a running storage, piece by piece.
 *
 * It rests between pieces, unless clients write so much that it would never finish. A slow consumer slows it down further.
 */
import type { Rest } from "../../core/pace.ts";
import type { StorageChange } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { LEVEL } from "../../core/wire/extras.ts";
import { PARTITIONED_BACKUP, PieceWriter, UNPARTITIONED_BACKUP, type About } from "./backup-format.ts";
import { nextRound } from "../next-round.ts";
import type { CopiedStorage, RunningCopy } from "./online-copy.ts";

export interface BackupOptions {
  readonly storage: CopiedStorage;
  /** The node's name. */
  readonly name: string;
  readonly nowMs: number;
  /** Stored in the file, for whoever restores it. */
  readonly warning?: string | undefined;
  readonly members?: () => NonNullable<About["members"]>;
  /** Whether the cluster level is that of this release. It may rise while the backup runs. */
  readonly isLevelCurrent?: () => boolean;
  /** Throws if the storage must not be copied. Called with each part, because the backup has the state at the last one. */
  readonly check?: () => void;
  /** Aborting it ends the backup with the signal's reason. */
  readonly stopping: AbortSignal;
  /** Without it, the backup runs at full speed. */
  readonly rest?: Rest;
  /** Called for an unreadable row. Resolves when the row may have been repaired. */
  readonly heal: () => Promise<void>;
  /** Set on a partitioned node: the rows of all partitions, which replace those of `storage`. */
  readonly clusterRows?: (() => AsyncIterable<readonly StorageChange[]>) | undefined;
  /** Set on a node that keeps agreed keys in etcd. */
  readonly agreedRows?: (() => AsyncIterable<readonly StorageChange[]>) | undefined;
}

/** The number of repair attempts before the backup fails. */
const HEALED_MAX = 3;

/** Throws ConcordError, or the storage's error. */
export async function* backupOf(options: BackupOptions, writer = new PieceWriter()): AsyncGenerator<Buffer, void, void> {
  const { name, nowMs, stopping, clusterRows, warning } = options;
  const format = clusterRows === undefined ? UNPARTITIONED_BACKUP : PARTITIONED_BACKUP;
  const members = options.members && { members: options.members() };
  yield writer.about({ node: name, begun: new Date(nowMs).toISOString(), format, ...(warning !== undefined && { warning }), ...members });
  // First, because etcd keeps a revision only for a while.
  for await (const rows of options.agreedRows?.() ?? []) {
    stopping.throwIfAborted();
    yield writer.agreed(rows);
  }
  if (clusterRows === undefined) yield* ownPieces(options, writer);
  for await (const rows of clusterRows?.() ?? []) {
    stopping.throwIfAborted();
    yield await writer.rows(rows);
  }
  if (options.isLevelCurrent?.() === true) yield writer.needs(LEVEL);
  yield writer.end();
}

async function* ownPieces(
  { storage, stopping, heal, check, rest }: BackupOptions,
  writer: PieceWriter,
): AsyncGenerator<Buffer, void, void> {
  const copy = storage.beginCopy();
  try {
    for (let isLast = false; !isLast;) {
      stopping.throwIfAborted();
      const part = await readNextPart(copy, heal, (rows) => {
        check?.();
        return writer.rows(rows);
      });
      yield await part.encoded;
      ({ isLast } = part);
      if (!isLast) await (rest?.(part.restMs) ?? nextRound());
    }
  } finally {
    storage.endCopy(copy);
  }
}

export interface EncodedPart<T> {
  readonly encoded: T;
  readonly isLast: boolean;
  /** The argument for `rest` before the next part. */
  readonly restMs: number;
}

/** `encode` must read the rows synchronously. */
export async function readNextPart<T>(
  copy: RunningCopy,
  heal: () => Promise<void>,
  encode: (rows: readonly StorageChange[]) => T,
): Promise<EncodedPart<T>> {
  for (let healed = 0; ; healed++) {
    const begunMs = performance.now();
    try {
      const { rows, isLast, isHurried } = copy.next();
      return { encoded: encode(rows), isLast, restMs: isHurried ? 0 : performance.now() - begunMs };
    } catch (error) {
      if (!(error instanceof DamagedRecordError) || healed === HEALED_MAX) throw error;
      await heal();
    }
  }
}
