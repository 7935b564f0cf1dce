/** What a node does for its data beside serving it: backups and compaction, as the routes, the status and the metrics know them. */
import type { Upkeep } from "../../api/http/operator.ts";
import type { Clock, Log } from "../../core/ports.ts";
import type { Node } from "../../cluster/node/node.ts";
import type { Family } from "../../runtime/metrics.ts";
import type { DiskStorage } from "../../storage/disk.ts";
import type { CopiedStorage } from "../../storage/backup/online-copy.ts";
import { createBackups, type BackupPlan } from "./backups.ts";
import { createCompactions } from "./compactions.ts";

export interface UpkeepDeps {
  readonly name: string;
  readonly storage: CopiedStorage;
  readonly disk: DiskStorage | undefined;
  readonly plan: BackupPlan | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly stopping: AbortSignal;
  readonly node: () => Node;
}

export interface NodeUpkeep extends Upkeep {
  /** What GET /status says of it. */
  about(): Readonly<Record<string, unknown>>;
  /** What a person should look at. */
  attention(): string[];
  readonly families: readonly Family[];
  onTick(): void;
}

/** A damaged record is put right, or set apart, within that in most cases; a large store takes longer. */
const HEAL_MS_MAX = 2_000;
const LOOK_EVERY_MS = 50;

export function createUpkeep({ node, plan, disk, ...deps }: UpkeepDeps): NodeUpkeep {
  const heal = async (): Promise<void> => {
    const { scrubber } = node().replica;
    node().scrub("damage");
    const endMs = performance.now() + HEAL_MS_MAX;
    do await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
    while (scrubber.isRunning && performance.now() < endMs);
  };
  const backups = createBackups({ ...deps, plan, heal });
  const compactions = createCompactions({ ...deps, disk, scrub: () => void node().scrub("damage") });
  return {
    backup: () => backups.stream(),
    compact: () => compactions.begin(),
    about() {
      const [own, compaction] = [backups.view(), compactions.view()];
      return { ...(own && { backups: own }), ...(compaction && { compaction }) };
    },
    attention() {
      const { failed, folder } = backups.view() ?? {};
      return failed === undefined ? [] : [`the last backup into ${folder} has failed: ${failed.why}`];
    },
    families: [
      gauge("concord_storage_empty_bytes", "Of the data's file what is empty. Missing in memory.", () => compactions.view()?.emptyBytes),
      gauge(
        "concord_backup_timestamp_seconds",
        "When the last backup was begun that this process has made by itself, in seconds since 1970.",
        () => seconds(backups.view()?.last?.atMs),
      ),
      gauge("concord_backup_failed", "1 when the last backup that the node should have made by itself has failed.", () => {
        const own = backups.view();
        return own && (own.failed === undefined ? 0 : 1);
      }),
    ],
    onTick() {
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
