/** The size and free space of the file system that holds a folder. */
import { statfsSync } from "node:fs";

export interface DiskSpace {
  /** Available to this user. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

interface BlockCounts {
  readonly bavail: number;
  readonly blocks: number;
  readonly bsize: number;
  /** Only newer versions of Node.js report it. */
  readonly frsize?: number;
}

/** Throws Node's error if the folder is gone. */
export function diskSpace(folder: string): DiskSpace {
  return spaceOf(statfsSync(folder));
}

/** Blocks are counted in units of `frsize`. `bsize` is the preferred I/O size, which is far larger on some file systems, such as virtiofs. */
export function spaceOf({ bavail, blocks, bsize, frsize }: BlockCounts): DiskSpace {
  const blockBytes = frsize ?? bsize;
  return { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes };
}
