/** Disk faults that strace injects: which system call fails, on which file, and with which error. */
import { join } from "node:path";
import { Prng } from "../../lib/sim/prng.ts";
import { WAL_FILE } from "../../lib/storage/wal/wal-file.ts";

export interface DiskFault {
  readonly what: string;
  /** The prefix for the node's command line. */
  readonly wrap: (folder: string, trace: string) => readonly string[];
  /** True if the node must create its data folder during the fault. */
  readonly isFresh: boolean;
  /** True if the disk is slow but does not fail. */
  readonly isSlow: boolean;
}

interface Site {
  readonly calls: string;
  /** A file in the data folder, or "" for the folder itself. */
  readonly file: string;
  readonly errors: readonly string[];
  readonly isFresh?: boolean;
  /** The process makes this call only once or twice. */
  readonly isRare?: boolean;
}

/** Seeds cycle through this list, so that a short run covers every call. */
const SITES: readonly Site[] = [
  { calls: "pwrite64", file: WAL_FILE, errors: ["EIO", "ENOSPC", "EDQUOT", "EFBIG"] },
  { calls: "openat", file: WAL_FILE, errors: ["EIO", "EMFILE", "ENOSPC", "EACCES"], isRare: true },
  { calls: "fdatasync", file: "data.mdb", errors: ["EIO", "ENOSPC", "EDQUOT"] },
  { calls: "writev,pwritev", file: "data.mdb", errors: ["ENOSPC", "EIO", "EDQUOT", "EFBIG"] },
  { calls: "pwrite64", file: "data.mdb", errors: ["EIO", "ENOSPC"] },
  { calls: "openat", file: "data.mdb", errors: ["EIO", "EMFILE", "ENOSPC", "EACCES"], isRare: true },
  { calls: "fsync", file: "", errors: ["EIO", "ENOSPC"], isFresh: true, isRare: true },
  { calls: "rename", file: ".concord-format.json", errors: ["EIO", "ENOSPC"], isFresh: true, isRare: true },
  { calls: "write,pwrite64", file: ".concord-format.json", errors: ["ENOSPC", "EIO"], isFresh: true, isRare: true },
];

/** Much longer than a write batch, so that anything blocked on the disk is noticed. */
const SLOW_MICROSECONDS = 400_000;
const NTH_MAX = 8;

/** Each cycle through the failing calls ends with one slow disk. */
export function diskFault(seed: number): DiskFault {
  const prng = new Prng(`disk ${seed}`);
  const site = SITES[(seed - 1) % (SITES.length + 1)];
  if (site === undefined) {
    return {
      what: `each write to the WAL takes ${SLOW_MICROSECONDS / 1000} ms longer`,
      wrap: (folder, trace) => strace(trace, join(folder, WAL_FILE), "pwrite64", `delay_enter=${SLOW_MICROSECONDS}`),
      isFresh: false,
      isSlow: true,
    };
  }
  const { calls, file, errors, isFresh = false, isRare = false } = site;
  const error = prng.pick(errors);
  const nth = isRare ? 1 : prng.between(1, NTH_MAX);
  const when = prng.chance(0.5) ? `${nth}` : `${nth}+`;
  return {
    what: `${calls} of ${file === "" ? "the folder" : file} fails with ${error}, when=${when}`,
    wrap: (folder, trace) => strace(trace, join(folder, file), calls, `error=${error}:when=${when}`),
    isFresh: isFresh || (isRare && prng.chance(0.5)),
    isSlow: false,
  };
}

/** With -D, the node is a direct child of this process instead of strace. */
function strace(trace: string, path: string, calls: string, inject: string): string[] {
  const options = ["-D", "-f", "-qq", "--seccomp-bpf", "-s", "0", "-e", "signal=none", "-P", path.replace(/\/$/, "")];
  return ["strace", ...options, "-e", `trace=${calls}`, "-e", `inject=${calls}:${inject}`, "-o", trace];
}
