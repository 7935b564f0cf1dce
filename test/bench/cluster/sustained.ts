/** Writes to three nodes for minutes without a pause, and reports the worst second, the longest stall and the memory over time. */
import { line, perSecondText } from "../measure.ts";
import { command, randomKey, runClients, setStep, VALUE, type Step } from "./clients.ts";
import { CLIENTS } from "./redis-programs.ts";
import type { Setup } from "./setup.ts";
import { remove, settle, startConcord } from "./systems.ts";
import { cpuUs, diskBytes, megabytes, memoryBytes } from "./usage.ts";

/** The JIT compiler is busy during these seconds, which are not counted. */
const WARM_UP_MS = 5_000;

/** The memory is reported for this many equal periods. */
const PERIODS = 5;

/** Each client of the mixed load sends one pipeline in this time, which makes 600 writes per second. */
const MIXED_EVERY_MS = 1_000;

export function runSustained(setup: Setup): Promise<void> {
  return sustain(setup, "SET", () => setStep([randomKey(setup.keys)]));
}

/** A steady rate keeps the amount of live data level, so memory that grows is a leak. */
export function runMixed(setup: Setup): Promise<void> {
  return sustain(setup, "Strings, collections and TTLs", () => mixedStep(Math.ceil(setup.keys / 100)), MIXED_EVERY_MS);
}

function mixedStep(keys: number): Step {
  const [key, unique, member] = [randomKey(keys), String(Math.random()), randomKey(5)];
  const commands = [
    ["SET", key, VALUE],
    ["SET", `session:${unique}`, VALUE, "EX", "20"],
    ["INCR", `count:${key}`],
    ["HSET", `hash:${key}`, member, VALUE],
    ["HINCRBY", `hash:${key}`, "visits", "1"],
    ["HSET", `job:${unique}`, "data", VALUE],
    ["EXPIRE", `job:${unique}`, "20"],
    ["SADD", `set:${key}`, member],
    ["SREM", `set:${randomKey(keys)}`, member],
    ["ZADD", `zset:${key}`, unique, member],
    ["LPUSH", `list:${key}`, VALUE],
    ["LTRIM", `list:${key}`, "0", "4"],
  ];
  return { text: commands.map((words) => command(...words)).join(""), lines: commands.length, expected: /^([+:].*\r\n)+$/ };
}

async function sustain({ program, folder, keys, seconds }: Setup, what: string, step: () => Step, everyMs = 0): Promise<void> {
  console.log(`\n${what} on three nodes for ${seconds} s; ${CLIENTS} clients, ${keys.toLocaleString("en")} keys, 80-byte values`);
  const concord = await startConcord(program, folder, 3);
  const { servers } = concord;
  const write = (forMs: number) => runClients(servers[0]!.url, (ms) => (ms < forMs ? [step()] : undefined), everyMs);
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
  line("longest stall", `${run.stallMs.toFixed(0)} ms`, `slowest request: ${run.maxMs.toFixed(0)} ms`);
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
