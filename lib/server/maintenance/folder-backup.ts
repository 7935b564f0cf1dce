/** Makes a backup from the folder of a stopped node. Opening a store writes to it, so this works on a temporary copy. */
import { mkdtemp, readFile, readlink, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { DEFAULT_DIGEST_KEY } from "../../core/data/digest.ts";
import { formatIncarnation } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import { hasHistoryRows } from "../../core/history/leave-history.ts";
import { isPartitioned } from "../../core/partitions/detect.ts";
import { openStore } from "../../core/store/store-open.ts";
import type { BackedUpMember } from "../../core/wire/member-gossip.ts";
import { createSystemRandom } from "../../runtime/random.ts";
import { backupOf } from "../../storage/backup/backup.ts";
import { readRestoredMembers } from "../../storage/backup/named-nodes.ts";
import { withCopies } from "../../storage/backup/online-copy.ts";
import { rescueFolder } from "../../storage/backup/rescue.ts";
import { openLmdbStorage } from "../../storage/lmdb/lmdb.ts";
import { askForHolder } from "../../storage/lmdb/probe.ts";
import { readNodeId } from "../../storage/node-id.ts";
import { readAgreedFolder } from "../agreed/folder.ts";
import { readMembersFile } from "../members-file.ts";
import { stampOf } from "../node-data.ts";
import { markIn } from "./filling.ts";

/** Throws ConcordError. */
export async function* backupOfFolder(from: string, stopping: AbortSignal): AsyncGenerator<Buffer, void, void> {
  const pid = await holderOf(from);
  if (pid !== undefined)
    throw new ConcordError("invalid", `${from} is open in process ${pid}: stop that node, or back it up with --node=URL`);
  const home = await mkdtemp(join(tmpdir(), "concord-backup-"));
  try {
    const folder = join(home, "data");
    const { warnings } = await rescueFolder({ from, folder, stopping });
    const storage = withCopies(await openLmdbStorage({ folder }));
    try {
      if (isPartitioned(storage))
        throw new ConcordError("invalid", `${from} holds one node's share of a ring: back up a running node, which fetches all partitions`);
      const name = basename(resolve(from));
      const history = hasHistoryRows(storage) ? "keep" : undefined;
      // This checks the rescued rows, and marks the keys that the disk has lost.
      await openStore(storage, { name, digestKey: DEFAULT_DIGEST_KEY, random: createSystemRandom(), recentDeletionsMax: 0, history });
      const warning = [...warnings, ...(await gapsIn(from))].join("; ") || undefined;
      // The data is as old as its last write.
      const nowMs = Math.min(stampOf(storage) || Infinity, Date.now());
      const members = await membersOf(folder);
      yield* backupOf({ storage, name, nowMs, warning, members: () => members, stopping, heal: () => Promise.resolve() });
    } finally {
      await storage.close();
    }
  } finally {
    await rm(home, { recursive: true, force: true });
  }
}

/** The folder's own node is among them only if its name is known, because nothing else would end the wait for it. */
async function membersOf(folder: string): Promise<BackedUpMember[]> {
  const saved = readMembersFile(folder);
  const others = saved?.members.filter(({ belongs }) => belongs === "here") ?? readRestoredMembers(folder);
  const own = saved?.name === undefined ? [] : [{ id: await readNodeId(folder, createSystemRandom()), name: saved.name }];
  return [...own, ...others].map(({ id, name }) => ({ id: formatIncarnation(id), name }));
}

/** A running node would refuse the backup instead, but this folder may be the last copy. */
async function gapsIn(folder: string): Promise<string[]> {
  const mark = markIn(folder);
  // A node without members keeps its mark for ever.
  const isPartial = mark !== undefined && (mark.hasWaited || (readMembersFile(folder)?.members.length ?? 0) > 0);
  const { stored, restored } = await readAgreedFolder(folder);
  const gaps = isPartial ? ["its node had not finished copying the data of its peers, so keys may be missing"] : [];
  return stored.length + restored.length === 0 ? gaps : [...gaps, "the agreed keys were left out, because only a running node reads them"];
}

/** The id of the process that has the folder open. LMDB is asked last, because that rewrites the lock file of a killed node. */
async function holderOf(folder: string): Promise<string | undefined> {
  const lock = await stat(join(folder, "lock.mdb"), { bigint: true }).catch(() => undefined);
  const locks = await readFile("/proc/locks", "utf8").catch(() => undefined);
  // A line has the process, the device and inode, and the locked bytes. LMDB locks the first byte.
  const visible = new RegExp(`POSIX.* (\\d+) \\w+:\\w+:${lock?.ino} 0 0$`, "m").exec(locks ?? "")?.[1];
  if (locks !== undefined) return visible ?? (lock !== undefined && (await isInContainer()) ? askForHolder(folder) : undefined);
  // Outside Linux there is only the pid file, which also outlasts a kill.
  try {
    const pid = Number(await readFile(join(folder, "concord-pid"), "utf8"));
    return pid > 0 && process.kill(pid, 0) ? String(pid) : undefined;
  } catch {
    return undefined;
  }
}

/** There /proc/locks omits the processes of other PID namespaces. The kernel gives the outermost one this number. */
async function isInContainer(): Promise<boolean> {
  return (await readlink("/proc/self/ns/pid").catch(() => "")) !== "pid:[4026531836]";
}
