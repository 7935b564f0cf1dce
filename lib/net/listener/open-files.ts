/**
 * Keeps the process within its open-file limit.
 *
 * Each connection uses a file descriptor. Without free ones the node cannot accept clients, reach peers or open data files, so a low limit
 * reduces the connection limit. If descriptors run out anyway, for example because of the system-wide limit, a warning explains the fix at
 * most once a minute.
 */
import { closeSync, openSync, readFileSync } from "node:fs";
import { devNull } from "node:os";

export interface OpenFiles {
  /** The requested connection limit, reduced to fit the open-file limit. */
  readonly connectionsMax: number;
  /** Reports a connection that was dropped at that limit. */
  onDropped(): void;
  /** Reports a failed open or accept. */
  onError(error: NodeJS.ErrnoException): void;
  stop(): void;
}

export interface OpenFilesOptions {
  readonly connectionsWanted: number;
  readonly warn: (text: string) => void;
  /** Default: the limit of this process, where the system reports it. */
  readonly openFilesMax?: number | undefined;
  readonly nowMs?: () => number;
}

/** Reserved for the data, the log, the program's files, and a few connections to each of about twenty peers. */
const RESERVED_FILES = 128;

const CHECK_EVERY_MS = 1_000;
const WARN_EVERY_MS = 60_000;

const RAISE_LIMIT = "raise it with ulimit -n 4096 in the shell that starts it or LimitNOFILE=4096 in its systemd unit";

export function watchOpenFiles(options: OpenFilesOptions): OpenFiles {
  const { connectionsWanted, warn, openFilesMax = readOpenFilesMax(), nowMs = () => performance.now() } = options;
  const available = openFilesMax - Math.min(RESERVED_FILES, Math.floor(openFilesMax / 2));
  const connectionsMax = Math.min(connectionsWanted, available);
  let warnedMs = -Infinity;

  const warnRarely = (text: string): void => {
    if (nowMs() - warnedMs < WARN_EVERY_MS) return;
    warnedMs = nowMs();
    warn(text);
  };
  const onError = ({ code, message }: NodeJS.ErrnoException): void => {
    if (code === "EMFILE") warnRarely(`cannot accept connections: this process has reached its open-file limit; ${RAISE_LIMIT}`);
    else if (code === "ENFILE")
      warnRarely("cannot accept connections: this machine has reached its open-file limit; raise fs.file-max with sysctl");
    else warnRarely(`cannot accept a connection: ${message}`);
  };
  const check = (): void => {
    try {
      closeSync(openSync(devNull, "r"));
    } catch (error) {
      onError(error as NodeJS.ErrnoException);
    }
  };
  const timer = setInterval(check, CHECK_EVERY_MS).unref();
  return {
    connectionsMax,
    onDropped() {
      if (connectionsMax === connectionsWanted) return;
      warnRarely(`dropping connections: the limit of ${openFilesMax} open files allows only ${connectionsMax} connections; ${RAISE_LIMIT}`);
    },
    onError,
    stop: () => clearInterval(timer),
  };
}

/** Node has already raised the soft limit to the hard limit. */
function readOpenFilesMax(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "latin1"))?.[1] ?? Infinity);
  } catch {
    return Infinity;
  }
}
