/** Checks that opening a store finds the damage that was injected, and reports no other. */
import type { Opened } from "../../core/store/store-open.ts";
import type { Disk } from "../world/disk.ts";
import type { DiskFate } from "../plan.ts";
import type { World } from "../world/world.ts";

/** If `wasHit` is true, bits flipped while the store was opening, so the damage may have been missed. */
export function checkOpening(
  world: World,
  { name, disk }: { readonly name: string; readonly disk: Disk },
  { rebuilt, healed }: Pick<Opened, "rebuilt" | "healed">,
  fate: DiskFate,
  wasHit: boolean,
): void {
  const isExcused = disk.damaged || disk.damage.happened;
  if (rebuilt !== undefined) world.coverage.count("rebuilt");
  if (rebuilt !== undefined && !isExcused) world.fail("needless-rebuild", `${name} rebuilt its store: ${rebuilt}`);
  if (healed !== undefined) world.coverage.count("healed-at-open");
  if (healed !== undefined && !isExcused) world.fail("needless-healing", `${name}: ${healed}`);
  // A ring node rewrites a damaged table once it has a new one, and does not read a copy that it is dropping.
  if (disk.damage.size > 0 && !wasHit && world.plan.ring === undefined)
    world.fail("damage-left", `${name} opened its store and left damaged records in it`);
  if (rebuilt === undefined && healed === undefined && fate === "lost-entries")
    world.fail("loss-unnoticed", `${name} opened a folder that lost entries`);
}
