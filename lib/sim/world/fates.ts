/** What each fate (../plan.ts) does to the data directory of a node that is down. */
import { blankRecord, type VoterRecord } from "../../core/interface/voters.ts";
import type { BackedUpMember, Remembered } from "../../core/wire/member-gossip.ts";
import type { DiskFate } from "../plan.ts";
import type { Prng } from "../prng.ts";
import type { MachineClock } from "./clock.ts";
import type { Disk } from "./disk.ts";

/** The part of a machine (machine.ts) that a fate changes. */
interface Folder {
  readonly disk: Disk;
  readonly clock: MachineClock;
  id: string | undefined;
  copiedId: string | undefined;
  remembered: Remembered | undefined;
  backedUp: readonly BackedUpMember[] | undefined;
  voterRecord: VoterRecord | undefined;
  mayGo(id: string | undefined): void;
  flipBits(records: number): number;
}

type Loss = Exclude<DiskFate, "kept" | "restored" | "older-twin">;

/** Returns whether the folder has changed. A twin needs `other`, and a copy needs a disk that has one. */
export function applyLoss(folder: Folder, loss: Loss, other: Folder | undefined, prng: Prng): boolean {
  switch (loss) {
    case "empty":
      folder.mayGo(folder.id);
      folder.disk.empty();
      folder.clock.forget(other?.clock);
      folder.voterRecord &&= blankRecord([]);
      folder.id = folder.remembered = folder.backedUp = folder.disk.mark = undefined;
      return true;
    case "copy":
      // The manual says to delete the record of a folder that was rolled back.
      folder.voterRecord &&= blankRecord([]);
      folder.disk.mark = undefined;
      folder.disk.restoreCopy();
      return true;
    case "twin":
      copyFolder(other!, folder);
      return true;
    case "broken-record":
      return folder.voterRecord?.list.hasOneHistory === true && folder.disk.loseLastBatch();
    case "flipped-bits":
      return folder.flipBits(prng.between(1, 5)) > 0;
    case "lost-entries":
      return folder.disk.loseEntries(() => prng.chance(0.4)) > 0;
  }
}

function copyFolder({ id, disk, clock, remembered }: Folder, to: Folder): void {
  to.mayGo(to.id);
  to.mayGo(id);
  to.disk.mark = disk.mark;
  to.clock.forget(clock);
  to.disk.copyFrom(disk);
  to.id = id;
  to.remembered = remembered;
  to.copiedId = id;
}
