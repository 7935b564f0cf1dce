/**
 * Replication latency on an idle cluster: the time from a write's response until another node serves it. The write's own latency is shown
 * for comparison; both are mostly one disk sync. The first round is JIT warm-up.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { line } from "./measure.ts";
import { post, text, type Server } from "./servers.ts";

const WRITES = 500;
/** Long enough for each write to find the cluster idle. */
const PAUSE_MS = 25;

export async function arrivals(here: Server, there: Server): Promise<void> {
  const [writes, latencies]: [number[], number[]] = [[], []];
  for (let i = 0; i < 2 * WRITES; i++) {
    await sleep(PAUSE_MS);
    const beganMs = performance.now();
    await post(`${here.url}/store`, JSON.stringify({ key: `arrival${i}`, value: i }));
    const respondedMs = performance.now();
    while ((await text(`${there.url}/store/key?key=arrival${i}`)) !== `{"value":${i}}`);
    if (i < WRITES) continue;
    writes.push(respondedMs - beganMs);
    latencies.push(performance.now() - respondedMs);
  }
  line("replication latency after the 200, idle", shown(latencies), `the write itself: ${shown(writes)}`);
}

function shown(times: readonly number[]): string {
  const sorted = [...times].sort((a, b) => a - b);
  const [p50, p99] = [0.5, 0.99].map((share) => sorted[Math.floor(share * sorted.length)]!.toFixed(1));
  return `p50 ${p50}, p99 ${p99} ms`;
}
