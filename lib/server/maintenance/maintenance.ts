/** Combines backups and compaction, and exposes them to the routes, the status and the metrics. */
import { formatIncarnation } from "../../core/data/dot.ts";
import type { Maintenance } from "../../api/http/operator.ts";
import type { Rest } from "../../core/pace.ts";
import type { Clock, Log } from "../../core/ports.ts";
import { CaughtUp } from "../../cluster/maintenance/caught-up.ts";
import type { Completeness } from "../../cluster/maintenance/completeness.ts";
import type { Node } from "../../cluster/node/node.ts";
import type { Family } from "../../runtime/metrics.ts";
import type { DiskStorage } from "../../storage/disk.ts";
import type { BackupOptions } from "../../storage/backup/backup.ts";
import type { CopiedStorage } from "../../storage/backup/online-copy.ts";
import type { NodePart } from "../parts.ts";
import { backupProblems, createBackups, type BackupPlan } from "./backups.ts";
import { createCompactions } from "./compactions.ts";

export interface MaintenanceDeps {
  readonly name: string;
  readonly storage: CopiedStorage;
  readonly disk: DiskStorage | undefined;
  readonly plan: BackupPlan | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly stopping: AbortSignal;
  readonly rest: Rest;
  readonly node: Node;
  readonly completeness: Completeness;
  readonly fail: (error: Error) => void;
  readonly clusterRows?: BackupOptions["clusterRows"];
  readonly agreedRows?: BackupOptions["agreedRows"];
}

/** How long a backup waits for a scrub to rebuild or quarantine a damaged record. A large store may need longer. */
const HEAL_MS_MAX = 2_000;
const POLL_EVERY_MS = 50;

/** Starts a scrub, and resolves when it may have repaired a damaged record. */
export async function healDamage(node: Node): Promise<void> {
  node.scrub("damage");
  const endMs = performance.now() + HEAL_MS_MAX;
  do await new Promise((resolve) => setTimeout(resolve, POLL_EVERY_MS));
  while (node.replica.scrubber.isRunning && performance.now() < endMs);
}

export function createMaintenance({ node, plan, disk, fail, ...deps }: MaintenanceDeps): Maintenance & NodePart {
  if (disk !== undefined) disk.searches.areChecked = () => node.replica.scrubber.isRunning;
  const heal = (): Promise<void> => healDamage(node);
  const caughtUp = new CaughtUp(node.replica);
  const members = () =>
    node.replica.members.rows.flatMap(({ id, name, belongs }) => (belongs === "here" ? { id: formatIncarnation(id), name } : []));
  const isLevelCurrent = (): boolean => node.replica.members.level.isCurrent;
  const backups = createBackups({ ...deps, plan, heal, members, isLevelCurrent, hasCaughtUp: () => caughtUp.isDone });
  const compactions = createCompactions({
    ...deps,
    disk,
    scrub: () => {
      node.scrub("damage");
    },
  });
  let gone: Error | undefined;
  return {
    notReady: () => disk?.whyGone()?.message,
    backup: () => backups.stream(),
    compact: () => compactions.begin(),
    about() {
      const scheduled = backups.view();
      const compaction = compactions.view();
      return { ...(scheduled && { backups: scheduled }), ...(compaction && { compaction }) };
    },
    attention() {
      const scheduled = backups.view();
      return scheduled === undefined ? [] : backupProblems(scheduled);
    },
    families: [
      gauge(
        "concord_storage_empty_bytes",
        "Free space inside the data file. Absent for an in-memory node.",
        () => compactions.view()?.emptyBytes,
      ),
      gauge("concord_backup_timestamp_seconds", "Start time of the newest scheduled backup in the folder, in Unix seconds.", () =>
        seconds(backups.view()?.newestMs),
      ),
      gauge("concord_backup_failed", "1 if the last scheduled backup failed, otherwise 0.", () => {
        const scheduled = backups.view();
        return scheduled && (scheduled.failed === undefined ? 0 : 1);
      }),
    ],
    onEvent: (event) => caughtUp.onEvent(event),
    onTick() {
      if (gone !== undefined) return;
      // A node without writes must notice it too.
      gone = disk?.whyGone();
      if (gone !== undefined) return fail(gone);
      // A node that is still looking for its peers has no members yet.
      if (plan !== undefined && !caughtUp.isDone && deps.completeness.causesOf("schedule", "waits").length === 0) caughtUp.update();
      backups.onTick();
      compactions.onTick();
    },
  };
}

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000;
}

function gauge(name: string, help: string, read: () => number | undefined): Family {
  return { kind: "gauge", name, help, read: () => [read()].flatMap((value) => (value === undefined ? [] : [{ value }])) };
}
