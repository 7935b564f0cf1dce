/** One recovery: stops a server, lets it miss writes or empties it, and measures from the start of its process until it has everything. */
import { randomBytes, randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { waitFor } from "../../support/wait.ts";
import { command, keyAt, randomKey, runClients, setStep, type Run } from "../cluster/clients.ts";
import { cpuUs, memoryBytes, untilQuiet, writtenBytes } from "../cluster/usage.ts";
import type { Server } from "../servers.ts";
import type { Recoverable } from "./systems.ts";

export const CASES = ["emptied", "all", "tenth", "ten"] as const;
export type Case = (typeof CASES)[number];

/** The write of each kind of key. */
export const KINDS = {
  string: (key: string, value: string) => command("SET", key, value),
  ttl: (key: string, value: string) => command("SET", key, value, "EX", "86400"),
  hash: (key: string, value: string) => command("HSET", key, "field", value),
};

export interface Workload {
  readonly kind: keyof typeof KINDS;
  readonly keys: number;
  readonly valueBytes: number;
  readonly writesPerSecond: number;
}

interface Usage {
  readonly cpuMs: number;
  readonly peakBytes: number;
}

export interface Figures {
  readonly tookMs: number;
  /** What the last repair has sent and received. With voters, that may be a small one after the catch-up. */
  readonly repairBytes: number | undefined;
  /** What the recovering server has written to disk. */
  readonly writtenBytes: number;
  readonly own: Usage;
  /** The CPU time of all other servers, and the memory of the one that takes the writes. */
  readonly source: Usage;
  readonly p99: { readonly beforeMs: number; readonly duringMs: number } | undefined;
}

const PIPELINE_BYTES = 32_000;
const FILL_CLIENTS = 4;
const LOAD_CLIENTS = 10;
const BEFORE_MS = 3_000;
const POLL_MS = 100;
const RECOVERY_MS_MAX = 900_000;

/** Writes a new value to `count` different keys in random order, as an application would. */
export async function fill(system: Recoverable, { kind, keys, valueBytes }: Workload, count = keys): Promise<void> {
  const value = randomBytes(valueBytes).toString("base64url").slice(0, valueBytes);
  const order = shuffled(keys);
  let written = 0;
  const next = () => {
    const lines = Math.min(Math.ceil(PIPELINE_BYTES / valueBytes), count - written);
    const text = Array.from({ length: lines }, () => KINDS[kind](keyAt(order[written++]!), value)).join("");
    return lines === 0 ? undefined : [{ text, lines, expected: /^((\+OK|:[01])\r\n)+$/ }];
  };
  await runClients(system.source.url, next, 0, FILL_CLIENTS);
  await settle(system);
}

export function shuffled(count: number): Uint32Array {
  const order = new Uint32Array(count);
  for (let n = 0; n < count; n++) {
    const at = randomInt(n + 1);
    order[n] = order[at]!;
    order[at] = n;
  }
  return order;
}

export async function runTrial(system: Recoverable, which: Case, workload: Workload): Promise<Figures> {
  await system.stop(which === "emptied");
  const { keys } = workload;
  await fill(system, workload, { emptied: 0, all: keys, tenth: Math.ceil(keys / 10), ten: Math.min(keys, 10) }[which]);
  const hasLoad = workload.writesPerSecond > 0;
  if (!hasLoad) return { ...(await recover(system, () => system.isSettled())), p99: undefined };
  const before = await load(system, workload, sleep(BEFORE_MS));
  const recovery = recover(system, (server) => system.hasRecovered(server));
  const during = await load(system, workload, recovery);
  await settle(system);
  return { ...(await recovery), p99: { beforeMs: before.p99, duringMs: during.p99 } };
}

async function recover(system: Recoverable, isDone: (server: Server) => Promise<boolean>): Promise<Omit<Figures, "p99">> {
  const others = [...system.servers];
  const [othersUs, beganMs] = [cpuUs(others), performance.now()];
  const server = await system.start();
  let [ownBytes, sourceBytes] = [0, 0];
  do {
    if (performance.now() - beganMs > RECOVERY_MS_MAX) throw new Error("the recovery does not end");
    await sleep(POLL_MS);
    ownBytes = Math.max(ownBytes, memoryBytes(server));
    sourceBytes = Math.max(sourceBytes, memoryBytes(system.source));
  } while (!(await isDone(server)));
  return {
    tookMs: performance.now() - beganMs,
    writtenBytes: writtenBytes(server),
    own: { cpuMs: cpuUs([server]) / 1_000, peakBytes: ownBytes },
    source: { cpuMs: (cpuUs(others) - othersUs) / 1_000, peakBytes: sourceBytes },
    repairBytes: await system.repairBytes(server),
  };
}

/** Overwrites random keys with small values until `end`. */
function load({ source }: Recoverable, { keys, writesPerSecond }: Workload, end: Promise<unknown>): Promise<Run> {
  let isOver = false;
  void Promise.allSettled([end]).then(() => (isOver = true));
  const next = () => (isOver ? undefined : [setStep([randomKey(keys)])]);
  return runClients(source.url, next, (1_000 * LOAD_CLIENTS) / writesPerSecond, LOAD_CLIENTS);
}

async function settle(system: Recoverable): Promise<void> {
  await waitFor("all servers to hold all writes", () => system.isSettled(), { withinMs: RECOVERY_MS_MAX });
  await untilQuiet(system.servers);
}
