/**
 * Clients use agreed keys on three nodes while one fault follows another, and their histories must be linearizable. Then bugs are planted
 * in the same nodes, and the checker must find each one.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import type { AgreeNode } from "../../support/agree-group.ts";
import { withTeardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { SITUATIONS } from "../agree-members.ts";
import { playSeeds, type Seeds, type Verdict } from "../seeds.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../site.ts";
import { needTool } from "../tools.ts";
import { CUT, FAULTS, type Fault } from "./faults.ts";
import { startGroup, type Group } from "./group.ts";
import { PLANTS, type Plant } from "./plants.ts";
import { Workload, type Counts } from "./workload.ts";

export interface Plan {
  readonly faults: readonly Fault[];
  readonly plants: readonly Plant[];
  /** The longest that a fault lasts after the other nodes have written again. */
  readonly faultMs: number;
  /** The mean pause between a client's requests. */
  readonly thinkMs: number;
}

export interface Figures extends Counts {
  readonly broken: string[];
  /** The planted bugs that the checker found. */
  readonly found: string[];
}

const REPLIES_BETWEEN_FAULTS = 100;
const REPLIES_PER_PLANT = 500;
const SITUATION_NAMES = ["a removed founder restarts alone", "three join at once, and nodes beyond seven are clients"];

export async function run(seeds: Seeds): Promise<Verdict> {
  const { from, log } = seeds;
  needTool("strace");
  if (!isInsideNamespace()) return restartInNamespace();
  const plan = { faults: FAULTS, plants: Object.keys(PLANTS) as Plant[], faultMs: 5_000, thinkMs: 10 };
  const figures = await withTeardown(async (t) => runCampaign(seeds, plan, await Site.open(t, 3)));
  // These change the group's members, and are in `agree-members` too. A replay of later seeds leaves them out.
  if (from === 1) for (const name of SITUATION_NAMES) await withTeardown((t) => SITUATIONS[name]!(t, log)).then(() => log(`${name}: ok`));
  return figures;
}

export function runCampaign(seeds: Seeds, plan: Plan, site?: Site): Promise<Figures> {
  const { count, log } = seeds;
  return withTeardown(async (t) => {
    const group = await startGroup(t, site);
    const startClients = async (name: string): Promise<Workload> => {
      await group.settled();
      const clients = new Workload(
        group.nodes.map(({ url }) => url),
        name,
        plan.thinkMs,
      );
      t.teardown(() => clients.stop());
      return clients;
    };
    const clients = await startClients("faults");
    const failed = await playSeeds(seeds, async (seed) => {
      const fault = plan.faults[(seed - 1) % plan.faults.length]!;
      try {
        await serve(group, clients, REPLIES_BETWEEN_FAULTS);
        log(`${seed}. ${await inject(group, fault, seed, plan.faultMs)}`);
        return [];
      } catch (error) {
        await clients.stop();
        return [`${fault.what}: ${String(error)}`, ...clients.violations(), ...clients.errors];
      }
    });
    if (failed.length > 0) return { broken: failed, found: [], ...clients.counts };
    await serve(group, clients, REPLIES_BETWEEN_FAULTS);
    const figures: Figures = { broken: [...(await clients.check()), ...clients.errors], found: [], ...clients.counts };
    for (const violation of figures.broken) log(violation);
    const { replies, refused, unknown, locks, broken } = figures;
    log(
      `${count} faults: ${replies} replies, ${refused} refusals, ${unknown} unknown outcomes, ${locks} locks; ${broken.length} violations`,
    );

    for (const [at, name] of plan.plants.entries()) {
      await group.plant(name);
      const misled = await startClients(`plant${at}`);
      if (name === "a member answers reads by itself") await inject(group, CUT, at, plan.faultMs, "plant");
      await serve(group, misled, REPLIES_PER_PLANT);
      const [violation] = await misled.check();
      if (violation === undefined) broken.push(`the checker missed the planted bug "${name}"`);
      else figures.found.push(name);
      log(`planted "${name}": ${violation === undefined ? "NOT FOUND" : `found, ${violation.split("\n")[0]!}`}`);
    }
    return figures;
  });
}

async function serve({ nodes }: Group, { counts }: Workload, replies: number): Promise<void> {
  const wanted = counts.replies + replies;
  // A slow machine is no fault, so each reply restarts the deadline.
  for (let last = counts.replies; last < wanted; last = counts.replies) await waitFor("a reply", () => counts.replies > last, { nodes });
}

/** Throws unless the other nodes write again during the fault, and a watch at the victim reports that write or a gap afterwards. */
async function inject(group: Group, fault: Fault, seed: number, faultMs: number, name = "seed"): Promise<string> {
  const prng = new Prng(`agree ${seed}`);
  const leader = await group.settled();
  const victim = fault.needsLeader === true || prng.chance(2 / 3) ? leader : prng.pick(group.nodes.filter((node) => node !== leader));
  const others = group.nodes.filter((node) => node !== victim);
  const key = `lock:mark.${name}${seed}`;
  const watch = await openWatch(victim, key);
  let line = `${fault.what} (${victim.name}, ${victim === leader ? "the leader" : "a follower"})`;
  try {
    const end = await fault.begin({ ...group, victim, others, prng });
    try {
      const beganMs = performance.now();
      if (fault.endsMajority !== true) {
        await writeAtAny(others, key);
        line += `: the others wrote after ${Math.round(performance.now() - beganMs)} ms`;
      }
      await sleep(prng.between(faultMs / 5, faultMs));
    } finally {
      await end();
    }
    await group.settled();
    if (fault.endsMajority === true) await writeAtAny(others, key);
    if (fault.endsNode !== true) await waitFor(`the watch at ${victim.name}`, () => watch.hasReported(), { nodes: [victim] });
  } finally {
    watch.close();
  }
  return line;
}

/** Each node tries by itself, because one of them may be cut from the leader. */
async function writeAtAny(nodes: readonly AgreeNode[], key: string): Promise<void> {
  let isWritten = false;
  const write = async (node: AgreeNode) => isWritten || ((await node.send("PUT", `/v1/kv/${key}`, 1)).status === 200 && (isWritten = true));
  await Promise.any(nodes.map((node) => waitFor(`a write at ${node.name}`, () => write(node), { nodes })));
}

async function openWatch({ url }: AgreeNode, key: string): Promise<{ hasReported(): boolean; close(): void }> {
  const stop = new AbortController();
  const { body } = await fetch(`${url}/v1/watch?prefix=${key}`, { signal: stop.signal });
  let text = "";
  const collect = async (): Promise<void> => {
    for await (const chunk of body!) text += Buffer.from(chunk as Uint8Array).toString();
  };
  collect().catch(() => undefined);
  return { hasReported: () => /^event: (put|reset)/m.test(text), close: () => stop.abort() };
}
