/**
 * Measures event loop stalls. Load it into a node with `--import`.
 *
 * A turn is the time between two firings of a 1 ms timer. Garbage collection is reported separately. Time spent waiting for a CPU is
 * subtracted on Linux, and a turn never counts for more than the CPU time used, so that other load on the machine is excluded.
 *
 * The parent sends "begin" and "end" over IPC, and receives `TurnFigures`. Without IPC, SIGUSR2 prints the figures to stderr and resets
 * them. They are also reset when a peer comes up, to exclude startup.
 */
import { openSync, readSync } from "node:fs";
import { PerformanceObserver } from "node:perf_hooks";

export interface EventLoopFigures {
  /** The p99, p99.9 and maximum duration of a turn, without garbage collection. */
  readonly ownP99Ms: number;
  readonly ownP999Ms: number;
  readonly ownMaxMs: number;
  /** The longest turn, including garbage collection. */
  readonly allMaxMs: number;
  /** The number of turns longer than 20 ms. */
  readonly over20: number;
  readonly gcMaxMs: number;
  /** The CPU time of all threads since "begin". */
  readonly cpuMs: number;
}

interface Span {
  readonly startMs: number;
  readonly endMs: number;
}

/** Shorter turns are ignored. */
const TURN_MS_MIN = 1;
const LONG_MS = 20;

/** Linux reports a thread's run time with at most this lag (measured: half of it). */
const BEHIND_MS = 1;

/** The prefix of the output line. */
const FIGURES = "turns ";

const turns: (Span & { readonly ranMs: number })[] = [];
const collections: Span[] = [];
let cpu = process.cpuUsage();
let file: number | undefined;
const buffer = Buffer.alloc(64);

const observer = new PerformanceObserver((list) => note(list.getEntries()));
observer.observe({ entryTypes: ["gc"] });
process.on("message", (message) => {
  if (message === "begin") begin();
  else if (message === "end") process.send?.(figures());
});
process.channel?.unref();
process.on("SIGUSR2", () => {
  process.stderr.write(`${FIGURES}${JSON.stringify(figures())}\n`);
  begin();
});
for (const stream of [process.stdout, process.stderr]) {
  const write = stream.write.bind(stream);
  stream.write = (text: string | Uint8Array, ...rest: never[]) => {
    if (String(text).includes(" is up")) begin();
    return write(text, ...rest);
  };
}
watch(performance.now(), thread(), process.cpuUsage());

function watch(lastMs: number, last: Thread, lastCpu: NodeJS.CpuUsage): void {
  setTimeout(() => {
    const [nowMs, now, nowCpu] = [performance.now(), thread(), process.cpuUsage()];
    const usedMs = (nowCpu.user + nowCpu.system - lastCpu.user - lastCpu.system) / 1000;
    const ranMs = now.ranMs === 0 ? Infinity : now.ranMs - last.ranMs + BEHIND_MS;
    if (nowMs - lastMs > 1 + TURN_MS_MIN) {
      turns.push({ startMs: lastMs, endMs: nowMs, ranMs: Math.min(nowMs - lastMs - (now.waitedMs - last.waitedMs), usedMs, ranMs) });
    }
    watch(nowMs, now, nowCpu);
  }, 1).unref();
}

/** This thread's total run time and time spent waiting for a CPU. Both are 0 without /proc. */
interface Thread {
  readonly ranMs: number;
  readonly waitedMs: number;
}

function thread(): Thread {
  const [ran = "0", waited = "0"] = schedulerLine().split(" ");
  return { ranMs: Number(ran) / 1e6, waitedMs: Number(waited) / 1e6 };
}

function schedulerLine(): string {
  try {
    file ??= openSync("/proc/thread-self/schedstat", "r");
    return buffer.toString("latin1", 0, readSync(file, buffer, 0, buffer.length, 0));
  } catch {
    return "0 0";
  }
}

function note(entries: readonly { readonly startTime: number; readonly duration: number }[]): void {
  for (const { startTime, duration } of entries) collections.push({ startMs: startTime, endMs: startTime + duration });
}

function begin(): void {
  turns.length = collections.length = 0;
  cpu = process.cpuUsage();
}

function figures(): EventLoopFigures {
  note(observer.takeRecords());
  const own = turns.map((turn) => turn.ranMs - collectedIn(turn)).sort((a, b) => a - b);
  const { user, system } = process.cpuUsage(cpu);
  return {
    ownP99Ms: own[Math.floor(own.length * 0.99)] ?? 0,
    ownP999Ms: own[Math.floor(own.length * 0.999)] ?? 0,
    ownMaxMs: own.at(-1) ?? 0,
    allMaxMs: turns.reduce((most, { ranMs }) => Math.max(most, ranMs), 0),
    over20: own.filter((ms) => ms > LONG_MS).length,
    gcMaxMs: collections.reduce((most, { startMs, endMs }) => Math.max(most, endMs - startMs), 0),
    cpuMs: (user + system) / 1000,
  };
}

function collectedIn({ startMs, endMs }: Span): number {
  let sum = 0;
  for (const one of collections) sum += Math.max(0, Math.min(one.endMs, endMs) - Math.max(one.startMs, startMs));
  return sum;
}
