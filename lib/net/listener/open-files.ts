/**
 * Sees to it that the process does not run out of open files.
 *
 * Each connection is an open file, and the system allows a process only so many. When they are used up, nobody can connect, no peer can be
 * reached and no data file be opened. So where the limit is low we take fewer connections. When it happens all the same, because the whole
 * machine has a limit too, the log says what to do, at most once a minute.
 */
import { closeSync, openSync, readFileSync } from "node:fs";
import { devNull } from "node:os";

export interface OpenFiles {
  /** Connections that there is room for, up to those that were wanted. */
  readonly connectionsMax: number;
  /** A connection was closed because there are as many as that. */
  turnedAway(): void;
  /** The system refused to open something, or to take a connection. */
  refused(error: NodeJS.ErrnoException): void;
  stop(): void;
}

export interface OpenFilesOptions {
  readonly connectionsWanted: number;
  readonly warn: (text: string) => void;
  /** Undefined where the system does not tell. */
  readonly openFilesMax?: number | undefined;
  readonly nowMs?: () => number;
}

/** For the data, the log, the program's own files, and a few connections to each of some twenty peers. */
const OTHERS = 128;

const LOOK_EVERY_MS = 1_000;
const TELL_EVERY_MS = 60_000;

const MORE = "allow it more, with ulimit -n 4096 in the shell that starts it or LimitNOFILE=4096 in its systemd unit";

export function watchOpenFiles(options: OpenFilesOptions): OpenFiles {
  const { connectionsWanted, warn, openFilesMax = readOpenFilesMax(), nowMs = () => performance.now() } = options;
  const room = openFilesMax - Math.min(OTHERS, Math.floor(openFilesMax / 2));
  const connectionsMax = Math.min(connectionsWanted, room);
  let toldMs = -Infinity;

  const tell = (text: string): void => {
    if (nowMs() - toldMs < TELL_EVERY_MS) return;
    toldMs = nowMs();
    warn(text);
  };
  const refused = ({ code, message }: NodeJS.ErrnoException): void => {
    if (code === "EMFILE") tell(`nobody can connect: this process has as many files open as it may; ${MORE}`);
    else if (code === "ENFILE") tell("nobody can connect: this machine has as many files open as it may; raise fs.file-max with sysctl");
    else tell(`a connection could not be taken: ${message}`);
  };
  const look = (): void => {
    try {
      closeSync(openSync(devNull, "r"));
    } catch (error) {
      refused(error as NodeJS.ErrnoException);
    }
  };
  const timer = setInterval(look, LOOK_EVERY_MS).unref();
  return {
    connectionsMax,
    turnedAway() {
      if (connectionsMax === connectionsWanted) return;
      tell(`clients are turned away: this process may have ${openFilesMax} files open, room for ${connectionsMax} connections; ${MORE}`);
    },
    refused,
    stop: () => clearInterval(timer),
  };
}

/** Node has raised it by now to the most that this user may have. */
function readOpenFilesMax(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "latin1"))?.[1] ?? Infinity);
  } catch {
    return Infinity;
  }
}
