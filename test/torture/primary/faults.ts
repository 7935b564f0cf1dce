/** The faults of the primary campaign. Each begins at once, and resolves with a function that ends it. */
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../lib/sim/prng.ts";
import { primaryOf } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { waitFor } from "../../support/wait.ts";
import { pause } from "../agree/faults.ts";
import type { Log } from "../seeds.ts";
import type { Site } from "../site.ts";
import { diskOf } from "./cluster.ts";

export interface Scene {
  readonly site: Site | undefined;
  readonly primary: NodeProcess;
  readonly victim: NodeProcess;
  readonly others: readonly NodeProcess[];
  readonly prng: Prng;
  readonly log: Log;
}

export interface Fault {
  readonly what: string;
  /** A backup of the victim is taken before the fault ends, besides the random ones. */
  readonly isBackedUp?: boolean;
  /** The clients of the other nodes must not see any error. */
  readonly isUnnoticed?: boolean;
  /** The promise does not apply if the nodes report that this fault led to two primaries. */
  readonly maySplit?: boolean;
  /** Both sides must go on, and the nodes must report the split afterwards. */
  readonly splits?: boolean;
  /** If the victim is the primary, another node must have the role before the fault ends, and must keep it. */
  readonly movesRole?: boolean;
  /** The primary must keep the role and go on serving. A follower that cannot reach it refuses its clients. */
  readonly keepsRole?: boolean;
  begin(scene: Scene): Promise<() => unknown>;
}

async function end(node: NodeProcess, signal: NodeJS.Signals): Promise<() => unknown> {
  const { code } = await node.end(signal);
  if (signal === "SIGTERM" && code !== 0) throw new Error(`${node.name} stopped with exit code ${code}`);
  return () => node.start();
}

export const KILL: Fault = { what: "killed", movesRole: true, begin: ({ victim }) => end(victim, "SIGKILL") };

export const STOP: Fault = { what: "stopped", movesRole: true, isUnnoticed: true, begin: ({ victim }) => end(victim, "SIGTERM") };

export const PAUSE: Fault = { what: "paused", movesRole: true, begin: async ({ victim }) => pause(victim.pid) };

/** Clients write to the paused node, give up, and write other values through the next one. */
export const ABANDONING_PAUSE: Fault = {
  what: "paused, with abandoned requests",
  movesRole: true,
  async begin({ victim, others }) {
    const resume = pause(victim.pid);
    const send = (node: NodeProcess, method: string, key: string, body: string | null, signal: AbortSignal | null = null) =>
      fetch(`${node.url}/v1/kv/abandoned-${key}`, { method, body, signal });
    const signal = AbortSignal.timeout(300);
    await Promise.allSettled([
      send(victim, "PUT", "cart", "1", signal),
      send(victim, "PUT", "session", "1", signal),
      send(victim, "DELETE", "lock", null, signal),
    ]);
    return async () => {
      const next = await primaryOf(others);
      for (const key of ["cart", "session", "lock"]) await send(next, "PUT", key, "2");
      await send(next, "DELETE", "session", null);
      resume();
      await primaryOf([victim, ...others]);
      const found = await Promise.all(["cart", "session", "lock"].map((key) => send(victim, "GET", key, null)));
      const values = (await Promise.all(found.map(async (reply) => (reply.ok ? reply.text() : reply.status)))).join();
      if (values !== "2,404,2") throw new Error(`an abandoned request ran after newer ones: the values are ${values}`);
    };
  },
};

export const LOST_DISK: Fault = {
  what: "killed, and its disk lost",
  movesRole: true,
  async begin({ victim }) {
    const restart = await end(victim, "SIGKILL");
    await rm(victim.options.folder!, { recursive: true });
    return restart;
  },
};

export const HANDOVER: Fault = {
  what: "asked for a handover",
  movesRole: true,
  isUnnoticed: true,
  async begin({ primary, victim, others, prng }) {
    const successor = prng.pick([victim, ...others].filter((node) => node !== primary));
    await victim.client.request("POST", `/v1/primary?to=${successor.name}`);
    return () => undefined;
  },
};

/** Returns before the others have noticed, or while they take over. */
export const QUICK_RESTART: Fault = {
  what: "killed and restarted at once",
  async begin({ victim }) {
    await victim.end("SIGKILL");
    await victim.start();
    return () => undefined;
  },
};

/** The pauses end around the time at which the others give up on the node. */
export const FLAPPING_NODE: Fault = {
  what: "paused again and again",
  async begin({ victim, prng }) {
    await flap(prng, () => pause(victim.pid));
    return () => undefined;
  },
};

export const FLAPPING_LINK: Fault = {
  what: "cut off again and again",
  maySplit: true,
  async begin(scene) {
    await flap(scene.prng, () => scene.site!.cut(scene.victim, scene.others));
    return () => undefined;
  },
};

export const SPLIT: Fault = {
  what: "cut off",
  maySplit: true,
  splits: true,
  begin: async (scene) => scene.site!.cut(scene.victim, scene.others),
};

/** For voters: only the other side goes on. */
export const SILENT_CUT: Fault = { what: "cut off silently", movesRole: true, begin: (scene) => SPLIT.begin(scene) };

export const REFUSING_CUT: Fault = {
  what: "cut off by a firewall that refuses",
  movesRole: true,
  begin: async ({ site, victim, others }) =>
    all(others.flatMap(({ machine }) => [site!.refuse(victim.machine!, machine!), site!.refuse(machine!, victim.machine!)])),
};

/** With three nodes, the third still reaches both. */
export const ONE_CUT: Fault = {
  what: "cut from one other node",
  keepsRole: true,
  begin: async (scene) => scene.site!.cut(scene.victim, [neighbourOf(scene)]),
};

export const ONE_WAY: Fault = {
  what: "behind a one-way firewall",
  maySplit: true,
  async begin({ site, victim, others, prng }) {
    const isInbound = prng.chance(0.5);
    const undo = others.map((other) => {
      const [from, to] = isInbound ? [other, victim] : [victim, other];
      return site!.block(from.machine!, to.machine!, to.port);
    });
    return all(undo);
  },
};

export const SLOW_LINK: Fault = {
  what: "on a slow link",
  maySplit: true,
  begin: async ({ victim, prng }) => victim.machine!.throttle(prng.pick([64, 256, 1_000])),
};

/** Needs `mountSmallDisk`. */
export const FULL_DISK: Fault = {
  what: "out of disk space",
  isBackedUp: true,
  movesRole: true,
  async begin({ victim }) {
    const filler = join(diskOf(victim), "filler");
    await writeFile(filler, Buffer.alloc(128 * 2 ** 20)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOSPC") throw error;
    });
    // The node's files have room left, which large values use up.
    let written = 0;
    const isFull = async (): Promise<boolean> => {
      await fetch(`${victim.url}/v1/kv/ballast${written++}`, { method: "PUT", body: Buffer.alloc(200_000, written) }).catch(
        () => undefined,
      );
      return written >= 20 && (await victim.status())?.primary?.role !== "primary";
    };
    await waitFor(`${victim.name} to give up the role`, isFull, { nodes: [victim] });
    return () => rm(filler);
  },
};

export function all(undos: readonly (() => void)[]): () => void {
  return () => undos.forEach((undo) => undo());
}

/** Default --failover is 3 s. */
async function flap(prng: Prng, begin: () => () => void): Promise<void> {
  for (let times = 0; times < 4; times++) {
    const undo = begin();
    await sleep(prng.between(500, 4_500));
    undo();
    await sleep(prng.between(50, 1_500));
  }
}

function neighbourOf({ primary, victim, others, prng }: Scene): NodeProcess {
  return victim === primary ? prng.pick(others) : primary;
}
