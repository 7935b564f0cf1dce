/**
 * Keeps etcd's file within its quota. etcd drops history after five minutes by itself, which is too late under heavy rewriting. It never
 * shrinks its file, and once the quota is reached it refuses writes until someone clears the alarm.
 */
import type { Log } from "../../core/ports.ts";
import type { EtcdClient, EtcdStatus } from "../client/client.ts";
import { isEtcdError } from "../client/error.ts";

export const QUOTA_BYTES = 2 * 1024 ** 3;

export interface Usage {
  readonly fileBytes: number;
  readonly usedBytes: number;
  /** The lowest use since this node last compacted. */
  readonly baseBytes: number;
  readonly quotaBytes: number;
  readonly isLeader: boolean;
  readonly hasAlarm: boolean;
}

export function upkeepFor({ fileBytes, usedBytes, baseBytes, quotaBytes, isLeader, hasAlarm }: Usage) {
  const freeBytes = fileBytes - usedBytes;
  return {
    compact: isLeader && (hasAlarm || usedBytes - baseBytes > quotaBytes / 8),
    // A member serves nothing while it copies its data, so that must be worth it.
    defragment: hasAlarm ? freeBytes > quotaBytes / 50 : freeBytes > Math.max(quotaBytes / 4, usedBytes),
    disarm: hasAlarm && fileBytes < quotaBytes * 0.95,
  };
}

export function hasSpaceAlarm({ errors }: EtcdStatus): boolean {
  return errors.some((error) => error.includes("NOSPACE"));
}

const COMPACT_TIMEOUT_MS = 60_000;

export class Upkeep {
  readonly #client: EtcdClient;
  readonly #quotaBytes: number;
  readonly #log: Log;
  #baseBytes = 0;
  /** The revisions at which this node last did each. */
  #compacted = 0;
  #defragmented = 0;
  #isBusy = false;

  constructor(client: EtcdClient, quotaBytes: number, log: Log) {
    this.#client = client;
    this.#quotaBytes = quotaBytes;
    this.#log = log;
  }

  /** Works in the background. A failed step is repeated when a later status still calls for it. */
  onStatus(status: EtcdStatus, memberIds: readonly string[]): void {
    if (this.#isBusy || status.leader === undefined || status.isLearner) return;
    this.#isBusy = true;
    void this.#run(status, memberIds)
      .catch((error: unknown) => this.#log.write("debug", `etcd's upkeep failed: ${String(error)}`))
      .finally(() => (this.#isBusy = false));
  }

  async #run(status: EtcdStatus, memberIds: readonly string[]): Promise<void> {
    const { dbSize: fileBytes, dbSizeInUse: usedBytes, header } = status;
    const baseBytes = (this.#baseBytes = Math.min(this.#baseBytes, usedBytes));
    const isLeader = status.leader === header.memberId;
    const due = upkeepFor({ fileBytes, usedBytes, baseBytes, quotaBytes: this.#quotaBytes, isLeader, hasAlarm: hasSpaceAlarm(status) });
    if (due.compact && header.revision > this.#compacted) {
      await this.#client.compact(header.revision, { timeoutMs: COMPACT_TIMEOUT_MS }).catch((error: unknown) => {
        if (!isEtcdError(error, "compacted")) throw error;
      });
      this.#compacted = header.revision;
      this.#baseBytes = usedBytes;
    }
    // etcd counts the pages that a compaction frees only after later writes, and an alarm prevents those.
    const isStuck = hasSpaceAlarm(status) && !due.disarm && header.revision > this.#defragmented;
    if (due.defragment || (isStuck && (await this.#isCompacted(header.revision)))) {
      await this.#client.defragment();
      if (isStuck) this.#defragmented = header.revision;
    }
    if (!due.disarm) return;
    for (const alarm of await this.#client.alarms()) {
      const isOurs = alarm.memberId === header.memberId || (isLeader && !memberIds.includes(alarm.memberId));
      if (alarm.alarm !== "NOSPACE" || !isOurs) continue;
      await this.#client.disarm(alarm);
      this.#log.write("info", "etcd had reached its quota; its history is compacted and it accepts writes again");
    }
  }

  #isCompacted(revision: number): Promise<boolean> {
    return this.#client.range({ key: "\0", countOnly: true, revision: revision - 1 }).then(
      () => false,
      (error: unknown) => isEtcdError(error, "compacted"),
    );
  }
}
