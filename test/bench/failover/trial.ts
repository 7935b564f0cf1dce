/** One failure of the primary, while an application writes on each of the three machines. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { scriptOf } from "../../support/launch.ts";
import type { Teardown } from "../../support/teardown.ts";
import { pause } from "../../torture/agree/faults.ts";
import type { Site } from "../../torture/site.ts";
import type { Told } from "./client.ts";
import { ask, type Server, type System } from "./systems.ts";

export interface Figures {
  readonly sent: number;
  readonly acknowledged: number;
  readonly lost: number;
  /** Replies to INCR with a number that had been given before. */
  readonly repeated: number;
  /** The longest that an application on another machine than the primary's went without an acknowledged write. */
  readonly pauseMs: number;
}

type Failure = (victim: Server, site: Site) => Promise<() => unknown>;

/** Each resolves with a function that ends it. */
export const FAILURES = {
  stop: (victim) => victim.end("SIGTERM").then(() => () => victim.start()),
  kill: (victim) => victim.end("SIGKILL").then(() => () => victim.start()),
  pause: async (victim) => pause(victim.pid()),
  split: async (victim, site) =>
    site.cut(
      victim,
      site.machines.filter((other) => other !== victim.machine).map((machine) => ({ machine })),
    ),
} satisfies Record<string, Failure>;

const BEFORE_MS = 2_000;
const FAILURE_MS = 8_000;
const AFTER_MS = 2_000;

export async function runTrial(t: Teardown, site: Site, system: System, fail: Failure): Promise<Figures> {
  const victim = await system.settled();
  const clients = await Promise.all(system.servers.map((server) => startClient(t, server, system)));
  await sleep(BEFORE_MS);
  const end = await fail(victim, site);
  await sleep(FAILURE_MS);
  await end();
  const { machine, port } = await system.settled();
  await sleep(AFTER_MS);
  const told = await Promise.all(clients.map((stop) => stop()));
  await system.converged();
  const stored = new Set((await ask(machine, port, "SMEMBERS", "writes")).split(","));
  const [members, numbers] = [told.flatMap((one) => one.members), told.flatMap((one) => one.numbers)];
  return {
    sent: told.reduce((sum, { sent }) => sum + sent, 0),
    acknowledged: members.length,
    lost: members.filter((member) => !stored.has(member)).length,
    repeated: numbers.length - new Set(numbers).size,
    pauseMs: Math.max(...told.filter((_, at) => system.servers[at] !== victim).map(({ pauseMs }) => pauseMs)),
  };
}

/** The client asks the Sentinel on its own machine first. Resolves with a function that stops it. */
async function startClient(t: Teardown, own: Server, { servers }: System): Promise<() => Promise<Told>> {
  const sentinels = [own, ...servers.filter((server) => server !== own)].map((one) => `${one.machine.address}:${one.sentinelPort}`);
  const [command, ...argv] = [...own.machine.wrap, process.execPath, ...scriptOf("test/bench/failover/client.ts")];
  // ioredis prints a stack trace for each Sentinel that it cannot reach.
  const child = spawn(command!, [...argv, own.machine.name, ...sentinels], { stdio: ["ignore", "ignore", "ignore", "ipc"] });
  t.teardown(() => child.kill("SIGKILL"));
  await once(child, "message", { signal: AbortSignal.timeout(60_000) });
  return async () => {
    child.send("stop");
    return (await once(child, "message"))[0] as Told;
  };
}
