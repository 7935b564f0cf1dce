/** Checks that opening a store finds the damage that was injected, and reports no other. */
import type { Opened } from "../../core/store/store-open.ts";
import type { Disk } from "../world/disk.ts";
import type { DiskFate } from "../plan.ts";
import type { World } from "../world/world.ts";
import { NOTE, partitionOfRow, TABLE } from "../../core/partitions/partition-rows.ts";
import type { StorageKey } from "../../core/ports.ts";

/** If `wasHit` is true, bits flipped while the store was opening, so the damage may have been missed. */
export function checkOpening(
  world: World,
  { name, disk }: { readonly name: string; readonly disk: Disk },
  { rebuilt, healed }: Pick<Opened, "rebuilt" | "healed">,
  fate: DiskFate,
  wasHit: boolean,
): void {
  const wasDamaged = disk.damaged || disk.damage.isRecent;
  if (rebuilt !== undefined) world.coverage.count("rebuilt");
  if (rebuilt !== undefined && !wasDamaged) world.fail("needless-rebuild", `${name} rebuilt its store: ${rebuilt}`);
  if (healed !== undefined) world.coverage.count("healed-at-open");
  if (healed !== undefined && !wasDamaged) world.fail("needless-healing", `${name}: ${healed}`);
  if (!wasHit && disk.damage.records.some((row) => isReadAtOpening(disk, row)))
    world.fail("damage-left", `${name} opened its store and left damaged records in it`);
  if (rebuilt === undefined && healed === undefined && fate === "lost-entries")
    world.fail("loss-unnoticed", `${name} opened a folder that lost entries`);
}

/** A ring node rewrites a damaged table or note once it has a new one, and does not read a copy that it is dropping. */
function isReadAtOpening(disk: Disk, row: StorageKey): boolean {
  const partition = partitionOfRow(row);
  return partition === undefined ? row !== TABLE && row !== NOTE : disk.stateOf(partition) !== "dropping";
}
