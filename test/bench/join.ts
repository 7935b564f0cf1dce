/**
 * `npm run bench -- join`, also part of `http`: bulk-loads a million keys into a memory node. An empty disk node joins it, and a third node
 * joins the second. The source serves reads during each join.
 *
 * A second run measures CPU time and event loop stalls (turns.ts). It is separate because the instrumentation would distort the times.
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { line, perSecondText } from "./measure.ts";
import { build, killAll, post, startNode, stop, text, type Server } from "./servers.ts";
import type { EventLoopFigures } from "./turns.ts";

export const BULK_KEYS = 1_000_000;
const BULK_PAIRS = 5_000;
const VALUE = "x".repeat(80);
const TIMEOUT_MS = 120_000;

export function bulkPair(number: number): string {
  return `{"key":"key${number}","value":"${VALUE}"}`;
}

/** The number of reads between two checks of the joining node's hash. */
const READS_PER_POLL = 20;
const READ_EVERY_MS = 5;

const PLAIN = { path: "/ping" };
const INSTRUMENTED = { ...PLAIN, imports: ["./test/bench/turns.ts"] };

export async function run(): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  build();
  try {
    await joins(folder);
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true });
  }
}

export async function joins(folder: string): Promise<void> {
  for (const isInstrumented of [false, true]) {
    const options = isInstrumented ? INSTRUMENTED : PLAIN;
    const first = await startNode([], ["--memory"], options);
    const loaded = await load(first);
    if (!isInstrumented) line(`load of ${BULK_KEYS.toLocaleString("en")} keys in bulk, in memory`, perSecondText(loaded), "aim: 50,000");
    const second = await joinOnDisk(
      "an empty node on disk joins one in memory",
      first,
      join(folder, `second${isInstrumented}`),
      isInstrumented,
    );
    await stop(first);
    const third = await joinOnDisk(
      "an empty node on disk joins one on disk",
      second,
      join(folder, `third${isInstrumented}`),
      isInstrumented,
    );
    await stop(second, third);
  }
}

/** Resolves with the keys written per second. */
export async function load(node: Server): Promise<number> {
  const startedMs = performance.now();
  let next = 0;
  const client = async () => {
    while (next < BULK_KEYS) {
      const from = next;
      next += BULK_PAIRS;
      const pairs = Array.from({ length: BULK_PAIRS }, (_, i) => bulkPair(from + i));
      await post(`${node.url}/store`, `[${pairs.join(",")}]`);
    }
  };
  await Promise.all([client(), client()]);
  return (BULK_KEYS / (performance.now() - startedMs)) * 1000;
}

async function joinOnDisk(what: string, source: Server, folder: string, isInstrumented: boolean): Promise<Server> {
  const hash = await text(`${source.url}/store/hash`);
  const startedMs = performance.now();
  if (isInstrumented) source.child.send("begin");
  const joiner = await startNode([Number(new URL(source.url).port)], [`--data=${folder}`], isInstrumented ? INSTRUMENTED : PLAIN);
  if (isInstrumented) joiner.child.send("begin");
  const latencies: number[] = [];
  while ((await text(`${joiner.url}/store/hash`)) !== hash) {
    for (let i = 0; i < READS_PER_POLL; i++) {
      const sentMs = performance.now();
      await text(`${source.url}/store/key?key=key${(i * 7919) % BULK_KEYS}`);
      latencies.push(performance.now() - sentMs);
      await sleep(READ_EVERY_MS);
    }
    if (performance.now() - startedMs > TIMEOUT_MS) throw new Error("the empty node has not caught up in two minutes");
  }
  const seconds = (performance.now() - startedMs) / 1000;
  if (isInstrumented) {
    line(what, "", "second run, instrumented:");
    report("the source", await figuresOf(source.child));
    report("the joiner", await figuresOf(joiner.child));
    return joiner;
  }
  latencies.sort((a, b) => a - b);
  const p99 = latencies[Math.floor(latencies.length * 0.99)] ?? 0;
  line(what, `${seconds.toFixed(1)} s`, `aim: under 12; p99 of GET at the source ${p99.toFixed(0)} ms, aim: under 50`);
  return joiner;
}

/** Skips the node's other IPC messages, such as its listening address. */
async function figuresOf(child: ChildProcess): Promise<EventLoopFigures> {
  child.send("end");
  for (;;) {
    const [message] = (await once(child, "message")) as [object];
    if ("ownMaxMs" in message) return message as EventLoopFigures;
  }
}

function report(side: string, { ownP99Ms, ownMaxMs, over20, gcMaxMs, cpuMs }: EventLoopFigures): void {
  const cpu = `${((cpuMs * 1000) / BULK_KEYS).toFixed(1)} µs CPU per entry`;
  const turns = `event loop: p99 ${ownP99Ms.toFixed(0)} ms, longest ${ownMaxMs.toFixed(0)} ms, over 20: ${over20}, longest GC ${gcMaxMs.toFixed(0)} ms`;
  line(`  ${side}`, "", `${cpu}; ${turns}`);
}
