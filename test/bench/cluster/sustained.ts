/** Writes to three nodes for minutes without a pause, and reports the worst second, the longest stall and the memory over time. */
import { line, perSecondText } from "../measure.ts";
import { randomKey, runClients, setStep } from "./clients.ts";
import { CLIENTS } from "./redis-programs.ts";
import type { Setup } from "./setup.ts";
import { remove, settle, startConcord } from "./systems.ts";
import { cpuUs, diskBytes, megabytes, memoryBytes } from "./usage.ts";

/** The JIT compiler is busy during these seconds, which are not counted. */
const WARM_UP_MS = 5_000;

/** The memory is reported for this many equal periods. */
const PERIODS = 5;

export async function runSustained({ program, folder, keys, seconds }: Setup): Promise<void> {
  console.log(`\nSET on three nodes for ${seconds} s; ${CLIENTS} clients, ${keys.toLocaleString("en")} keys, 80-byte values`);
  const concord = await startConcord(program, folder, 3);
  const { servers } = concord;
  const write = (forMs: number) => runClients(servers[0]!.url, (ms) => (ms < forMs ? [setStep([randomKey(keys)])] : undefined));
  await write(WARM_UP_MS);
  const samples: number[][] = [];
  const sampler = setInterval(() => samples.push(servers.map(memoryBytes)), 200);
  const beforeUs = cpuUs(servers);
  const run = await write(1_000 * seconds).finally(() => clearInterval(sampler));
  const endedMs = performance.now();
  await settle(concord);
  const catchUpMs = performance.now() - endedMs;
  const cpu = (cpuUs(servers) - beforeUs) / run.requests;
  const worst = Math.min(...run.perSecond);
  line("mean", perSecondText(run.rate), `p99 ${run.p99.toFixed(1)} ms, ${cpu.toFixed(0)} µs CPU`);
  line("worst second", perSecondText(worst), `second ${run.perSecond.indexOf(worst) + 1}; ${(worst / run.rate).toFixed(2)} of the mean`);
  line("longest stall", `${run.stallMs.toFixed(0)} ms`, `slowest request: ${run.maxMs.toFixed(0)} ms; aim: 250 ms`);
  line("all nodes equal after", `${catchUpMs.toFixed(0)} ms`);
  for (const [at] of servers.entries()) {
    const peaks = Array.from({ length: PERIODS }, (_, period) => {
      const within = samples.slice((period * samples.length) / PERIODS, ((period + 1) * samples.length) / PERIODS);
      return megabytes(Math.max(...within.map((sample) => sample[at]!)));
    });
    line(`peak memory in each fifth, ${at === 0 ? "the clients' node" : "a follower"}`, "", peaks.join(", "));
  }
  line("disk per node", megabytes(diskBytes(concord.folder) / servers.length));
  await remove(concord);
}
