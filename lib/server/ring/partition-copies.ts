/**
 * The holder's side of a cluster backup: a consistent copy of one partition, handed out in numbered parts.
 *
 * Responses to peers are signed whole and cannot be streams, so the copy lives in a session between the requests.
 */
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Rest } from "../../core/pace.ts";
import { prefixOf, ROWS_END } from "../../core/partitions/partition-rows.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { StorageChange } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import type { Store } from "../../core/store/store.ts";
import { PAUSE_MS_MAX } from "../../net/listener/deadlines.ts";
import { readNextPart } from "../../storage/backup/backup.ts";
import type { CopiedStorage, RunningCopy } from "../../storage/backup/online-copy.ts";
import { isComplete } from "./report.ts";

export interface PartRequest {
  /** Chosen by the caller, once for each partition. */
  readonly session: string;
  readonly partition: Partition;
  /** Counts from 0. Repeating the last number returns the same part. */
  readonly part: number;
}

interface Session {
  readonly store: Store;
  readonly copy: RunningCopy;
  part: number;
  result: Promise<Uint8Array> | undefined;
  usedMs: number;
}

const SESSIONS_MAX = 16;
/** The backup's reader may pause. */
const IDLE_MS = PAUSE_MS_MAX + 10_000;

export class PartitionCopies {
  readonly #stores: PartitionStores;
  readonly #storage: CopiedStorage;
  readonly #rest: Rest;
  readonly #sessions = new Map<string, Session>();

  constructor(stores: PartitionStores, storage: CopiedStorage, rest: Rest) {
    this.#rest = rest;
    this.#stores = stores;
    this.#storage = storage;
  }

  /** Resolves with the bytes that `decodePart` reads. Throws ConcordError. `heal` is as in a backup. */
  read({ session: name, partition, part }: PartRequest, heal: () => Promise<void>): Promise<Uint8Array> {
    const session = this.#sessions.get(name) ?? (part === 0 ? this.#begin(name, partition) : undefined);
    if (session?.result !== undefined && part === session.part) return session.result;
    if (session === undefined || part !== session.part + 1)
      throw new ConcordError("invalid", `the copy of partition ${partition} has ended, because it was not read for ${IDLE_MS / 1_000} s`);
    session.part = part;
    session.usedMs = performance.now();
    return (session.result = this.#next(name, session, partition, heal));
  }

  /** Ends the sessions whose reader has gone. */
  onTick(): void {
    for (const [name, { usedMs }] of this.#sessions) if (performance.now() - usedMs > IDLE_MS) this.end(name);
  }

  end(name: string): void {
    const session = this.#sessions.get(name);
    if (session !== undefined) this.#storage.endCopy(session.copy);
    this.#sessions.delete(name);
  }

  #begin(name: string, partition: Partition): Session {
    if (this.#sessions.size >= SESSIONS_MAX) throw new ConcordError("overloaded", `${SESSIONS_MAX} backups are reading from this node`);
    const store = this.#completeStore(partition);
    const copy = this.#storage.beginCopy({ from: prefixOf(partition), to: prefixOf(partition) + ROWS_END });
    const session = { store, copy, part: -1, result: undefined, usedMs: 0 };
    this.#sessions.set(name, session);
    return session;
  }

  async #next(name: string, { store, copy }: Session, partition: Partition, heal: () => Promise<void>): Promise<Uint8Array> {
    try {
      const { encoded, isLast, restMs } = await readNextPart(copy, heal, (rows) => {
        // The rows of a copy that is being dropped would make a backup with keys missing.
        if (this.#completeStore(partition) !== store) throw gone(partition);
        return RowPack.of(rows);
      });
      if (isLast) this.end(name);
      else await this.#rest(restMs);
      return Buffer.concat([Uint8Array.of(isLast ? 1 : 0), encoded.memory.bytes.subarray(0, encoded.end)]);
    } catch (error) {
      this.end(name);
      throw error;
    }
  }

  #completeStore(partition: Partition): Store {
    const store = this.#stores.get(partition);
    const state = this.#stores.stateOf(partition);
    if (store === undefined || !isComplete({ state: state! }) || (state === "ready" && !this.#stores.isServing(partition)))
      throw gone(partition);
    return store;
  }
}

export function decodePart(bytes: Uint8Array): { readonly rows: readonly StorageChange[]; readonly isLast: boolean } {
  return { rows: [...RowPack.in(Buffer.from(bytes.subarray(1)))], isLast: bytes[0] === 1 };
}

function gone(partition: Partition): ConcordError {
  return new ConcordError("elsewhere", `partition ${partition} has moved to another node`);
}
