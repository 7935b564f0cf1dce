/**
 * Writes a server's lines to standard output or standard error without ever waiting, because a terminal stops at Ctrl-S and a pipe can
 * fill. Lines wait in a bounded queue meanwhile. The oldest are dropped, since the last ones say why a node has stopped.
 */
import { constants, openSync, writeSync } from "node:fs";
import { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";

export interface LogStream {
  readonly isTTY?: boolean;
  write(text: string): unknown;
}

const LINES_MAX = 5_000;
const RETRY_MS = 20;
/** How long an exit waits for a blocked log. */
const FLUSH_MS = 3_000;

/** One for each stream, so that the lines of all its writers stay in order. */
const queues = new Map<LogStream, LogQueue>();

/** `line` ends with a line break, and so does the result of `format`, which formats the notice of dropped lines. */
export function writeLine(stream: LogStream, line: string, format = (notice: string) => `${notice}\n`): void {
  // Any other stream belongs to the caller, who may end it.
  if (stream !== process.stdout && stream !== process.stderr) {
    stream.write(line);
    return;
  }
  if (!queues.has(stream)) queues.set(stream, new LogQueue((stream.isTTY === true && reopen(stream)) || (stream as Writable)));
  queues.get(stream)!.add(line, format);
}

/** Resolves with false if lines are still waiting at the deadline. */
export async function flushLines(): Promise<boolean> {
  const isFlushed = (): boolean => [...queues.values()].every(({ isEmpty }) => isEmpty);
  for (const untilMs = performance.now() + FLUSH_MS; !isFlushed() && performance.now() < untilMs;) await sleep(RETRY_MS);
  return isFlushed();
}

class LogQueue {
  readonly #target: Writable;
  readonly #lines: { readonly line: string; readonly format: (notice: string) => string }[] = [];
  #dropped = 0;
  /** Writes whose callback is still to come. */
  #pending = 0;

  constructor(target: Writable) {
    this.#target = target;
  }

  get isEmpty(): boolean {
    return this.#lines.length === 0 && !this.#isBlocked;
  }

  /** Callbacks are always late, so `#pending` alone would hold back the lines before a crash. */
  get #isBlocked(): boolean {
    return this.#pending > 0 && this.#target.writableLength > 0;
  }

  add(line: string, format: (notice: string) => string): void {
    if (this.#lines.push({ line, format }) > LINES_MAX) {
      this.#lines.shift();
      this.#dropped++;
    }
    this.#writeMore();
  }

  #writeMore(): void {
    while (this.#lines.length > 0 && !this.#isBlocked) {
      const { line, format } = this.#lines.shift()!;
      const notice = this.#dropped === 0 ? "" : format(`log lines dropped while the output was blocked: ${this.#dropped}`);
      this.#dropped = 0;
      this.#pending++;
      this.#target.write(notice + line, () => {
        this.#pending--;
        this.#writeMore();
      });
    }
  }
}

/** Node's own writes to a terminal block the process. A process that has changed its user can open only /dev/tty. */
function reopen(stream: LogStream): Writable | undefined {
  // Elsewhere, opening /dev/stdout only duplicates the descriptor, which goes on blocking.
  const own = process.platform === "linux" ? [stream === process.stdout ? "/dev/stdout" : "/dev/stderr"] : [];
  for (const path of [...own, "/dev/tty"]) {
    try {
      const fd = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
      return new Writable({ write: (bytes: Buffer, _, done) => writeWhenReady(fd, bytes, done) });
    } catch {
      // Without either path, the terminal is written as usual.
    }
  }
  return undefined;
}

function writeWhenReady(fd: number, bytes: Buffer, done: () => void): void {
  let rest = bytes;
  try {
    while (rest.length > 0) rest = rest.subarray(writeSync(fd, rest));
  } catch (error) {
    // The terminal is gone.
    if ((error as NodeJS.ErrnoException).code !== "EAGAIN") rest = Buffer.alloc(0);
  }
  if (rest.length === 0) done();
  else setTimeout(writeWhenReady, RETRY_MS, fd, rest, done);
}
