/** Machines that reboot with clocks of their own, on which hours pass at once. The real machine's clock is not changed. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { ClockView } from "../../lib/core/interface/status.ts";
import { TRUST, type SavedTime } from "../../lib/core/time/time-report.ts";
import { TIME_FILE } from "../../lib/server/node-time.ts";
import { createSetClock, type SetClock } from "../torture/clock-wrap.ts";
import { MAIN } from "./launch.ts";
import { createLeapingClocks } from "./leap.ts";
import type { NodeProcess, ProcessOptions } from "./processes.ts";
import { temporaryFolder, type Teardown } from "./teardown.ts";
import { waitFor } from "./wait.ts";

const OTHER_BOOT = "another";

export async function savedTimeOf({ options }: NodeProcess): Promise<SavedTime> {
  return JSON.parse(await readFile(join(options.folder!, TIME_FILE), "utf8")) as SavedTime;
}

/** Just after a leap a node closes its idle connections. A voter takes the leap for a freeze, and closes all. */
export function clockOf(node: NodeProcess): Promise<ClockView> {
  return waitFor(`the time of ${node.name}`, async () => (await node.status())?.clock, { nodes: [node] });
}

/** The node must be stopped. */
export async function simulateReboot(node: NodeProcess): Promise<void> {
  const saved = await savedTimeOf(node);
  await writeFile(join(node.options.folder!, TIME_FILE), JSON.stringify({ ...saved, boot: { ...saved.boot, id: OTHER_BOOT } }));
}

export async function createMachines(t: Teardown) {
  const [folder, leaping] = [await temporaryFolder(t), await createLeapingClocks(t)];
  const clocks = new Map<string, SetClock>();
  let leaptMs = 0;
  const leap = (byMs: number): Promise<void> => {
    leaptMs += byMs;
    return leaping.leap(byMs);
  };
  const setClock = (node: NodeProcess, aheadMs: number) => clocks.get(node.name)!.set(aheadMs / 1_000);
  /** Lets time pass in steps that the peers' reports outlast. */
  const passUntil = (what: string, nodes: readonly NodeProcess[], isDone: () => Promise<boolean>) =>
    waitFor(what, async () => (await isDone()) || leap(60_000).then(() => false), { nodes });
  const untilConfirmed = (nodes: readonly NodeProcess[]) =>
    passUntil("a confirmed time", nodes, async () => {
      const saved = await Promise.all(nodes.map((node) => savedTimeOf(node).catch(() => undefined)));
      return saved.every((one) => one?.told.trust === TRUST.sure && one.boot.id !== OTHER_BOOT);
    });
  return {
    leap,
    setClock,
    passUntil,
    untilConfirmed,
    optionsOf: async (name: string, program: readonly string[] = MAIN): Promise<ProcessOptions> => {
      clocks.set(name, await createSetClock(join(folder, name), "UTC"));
      return { name, program: [leaping.preload, ...program], wrap: clocks.get(name)!.wrap };
    },
    /** `aheadMs`: of each machine's clock at its boot. */
    cutPower: async (nodes: readonly NodeProcess[], offForMs: number, aheadMs: readonly number[]): Promise<void> => {
      await Promise.all(nodes.map((node) => node.end("SIGKILL")));
      await leap(offForMs);
      await Promise.all(nodes.flatMap((node, at) => [simulateReboot(node), setClock(node, aheadMs[at]!)]));
      await Promise.all(nodes.map((node) => node.start()));
    },
    /** Each node's cluster time minus the true time, in whole minutes. */
    errorsOf: (nodes: readonly NodeProcess[]): Promise<number[]> =>
      Promise.all(nodes.map(async (node) => Math.round(((await clockOf(node)).nowMs - Date.now() - leaptMs) / 60_000) + 0)),
  };
}
