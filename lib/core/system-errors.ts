/**
 * The one place that explains an error of the operating system: its cause, its cure, and the code that decides the exit code. `invalid`
 * means that the user has named the wrong path. Such an error is no bug, and is never shown as one.
 */
import { ConcordError } from "./errors.ts";

export type FileOperation = "read" | "write";

interface Explanation {
  readonly code: "invalid" | "disk-full" | "storage-failed";
  /** The cause, and the cure unless it is obvious. */
  readonly text: string;
}

const wrongPath = (text: string): Explanation => ({ code: "invalid", text });
const noSpace = (text: string): Explanation => ({ code: "disk-full", text });
const failure = (text: string): Explanation => ({ code: "storage-failed", text });

const NO_MEMORY = failure(
  "memory or address space has run out: a node reserves far more addresses than it uses, so remove any limit from ulimit -v or LimitAS=, " +
    "and limit memory with MemoryMax= instead",
);

/** Limits of the process or the machine, whatever the file. */
const LIMITS: Readonly<Record<string, Explanation>> = {
  EMFILE: failure(
    "too many files are open (EMFILE): raise the limit to at least 1024, with ulimit -n 1024 in the shell or LimitNOFILE=1024 in the systemd unit",
  ),
  ENFILE: failure("too many files are open on this machine (ENFILE): close other programs, or raise fs.file-max"),
  ENOMEM: NO_MEMORY,
};

const COMMON: Readonly<Record<string, Explanation>> = {
  ...LIMITS,
  EISDIR: wrongPath("it is a folder"),
  ENOTDIR: wrongPath("a part of its path is not a folder"),
  ELOOP: wrongPath("its symbolic links form a loop"),
  ENAMETOOLONG: wrongPath("its name is too long"),
  EIO: failure("the disk has failed (EIO): check it, and the system log"),
};

const NOT_READABLE = wrongPath("this user may not read it");
const NOT_WRITABLE = wrongPath("this user may not write in that folder: change its owner, or name another one");

const BY_OPERATION: Readonly<Record<FileOperation, Readonly<Record<string, Explanation>>>> = {
  read: { ...COMMON, ENOENT: wrongPath("there is no such file"), EACCES: NOT_READABLE, EPERM: NOT_READABLE },
  write: {
    ...COMMON,
    ENOENT: wrongPath("there is no such folder"),
    EEXIST: wrongPath("a file of that name exists"),
    EACCES: NOT_WRITABLE,
    EPERM: NOT_WRITABLE,
    EROFS: wrongPath("the disk is read-only: mount it for writing, or under systemd add the folder to ReadWritePaths= in the unit"),
    ENOSPC: noSpace("the disk is full: free some space, or name a file on another disk"),
    EDQUOT: noSpace("this user's disk quota is exceeded: free some space, or name a file on another disk"),
    EFBIG: noSpace("the file size limit is exceeded: raise it (ulimit -f), or name a file elsewhere"),
  },
};

const READING_CALLS = /^(?:read|l?stat|scandir|opendir|readlink|realpath|access)$/;

/** `what`: the path, or words such as "standard output". */
export function fileError(what: string, error: unknown, operation: FileOperation = "write"): ConcordError {
  const { code: name = "", message } = error as NodeJS.ErrnoException;
  const { code, text } = BY_OPERATION[operation][name] ?? wrongPath(message);
  return new ConcordError(code, `${what} cannot be ${operation === "read" ? "read" : "written"}: ${text}`, { cause: error });
}

/** For an error that no caller has expected. Undefined unless it comes from the operating system. */
export function systemError(error: unknown): ConcordError | undefined {
  const { code = "", message = "", syscall, path } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  // V8 reserves 10 GiB of addresses for each instance of WebAssembly, and reports a refusal only in words.
  const limit = /^WebAssembly\.\w+\(\): (?:Out of memory|could not allocate)/.test(message) ? NO_MEMORY : LIMITS[code];
  if (limit !== undefined) return new ConcordError(limit.code, limit.text, { cause: error });
  if (syscall === undefined) return undefined;
  if (path === undefined || syscall.startsWith("spawn")) {
    const text = BY_OPERATION.write[code]?.code === "disk-full" ? BY_OPERATION.write[code].text : message;
    return new ConcordError("storage-failed", `the operating system has refused a call: ${text}`, { cause: error });
  }
  // An `open` does not say what for. Only a missing file is more likely to have been wanted for reading.
  return fileError(path, error, READING_CALLS.test(syscall) || (syscall === "open" && code === "ENOENT") ? "read" : "write");
}
