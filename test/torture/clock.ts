/**
 * Three nodes in different time zones, with clocks that are hours apart, jump, and cross daylight saving changes. The nodes must keep
 * pinging, lose no write, and converge.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../lib/sim/prng.ts";
import { temporaryFolder, withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { startClients } from "./clients.ts";
import { createSetClock, type SetClock } from "./clock-wrap.ts";
import { agreedContents, startTortureCluster, type TortureCluster } from "./cluster.ts";
import { Ledger } from "./ledger.ts";
import { playSeeds, type Seeds } from "./seeds.ts";

export interface ClockFigures {
  cases: number;
  acknowledged: number;
  pings: number;
  broken: string[];
}

const HOUR_S = 3_600;
const ZONES = ["Europe/Berlin", "America/New_York", "Australia/Lord_Howe"] as const;
/** Daylight saving changes in these zones, in both directions. */
const CHANGES = [
  ["Europe/Berlin, forward", "2026-03-29T01:00:00Z"],
  ["Europe/Berlin, back", "2026-10-25T01:00:00Z"],
  ["America/New_York, forward", "2026-03-08T07:00:00Z"],
  ["America/New_York, back", "2026-11-01T06:00:00Z"],
  ["Australia/Lord_Howe, half an hour back", "2026-04-04T15:00:00Z"],
] as const;
const PINGS_SEEN = 3;
/** A light load is enough, because this suite tests clocks. */
const CLIENTS = 2;
const THINK_MS = 30;

interface Scenario {
  readonly what: string;
  inject(clocks: readonly SetClock[]): Promise<void>;
}

export async function run(seeds: Seeds): Promise<ClockFigures> {
  const { from, log } = seeds;
  const figures: ClockFigures = { cases: 0, acknowledged: 0, pings: 0, broken: [] };
  await withTeardown(async (t) => {
    const home = await temporaryFolder(t);
    const clocks = await Promise.all(ZONES.map((zone, i) => createSetClock(join(home, `clock${i}`), zone)));
    const cluster = await startTortureCluster(t, (node) => clocks[node]!.wrap);
    figures.broken = await playSeeds(seeds, async (seed) => {
      const scenario = scenarioOf(seed);
      return (await play(cluster, clocks, scenario, { seed, figures })).map((problem) => `${scenario.what}: ${problem}`);
    });
  });
  const { cases, acknowledged, pings, broken } = figures;
  log(
    `${cases} clock scenarios from seed ${from}: ${acknowledged} acknowledged writes, ${pings} pings afterwards; ${broken.length} violations`,
  );
  return figures;
}

async function play(
  cluster: TortureCluster,
  clocks: readonly SetClock[],
  scenario: Scenario,
  { seed, figures }: { readonly seed: number; readonly figures: ClockFigures },
): Promise<string[]> {
  const ledger = new Ledger();
  const clients = startClients({
    urls: cluster.urls,
    ledger,
    seed: `clock ${seed}`,
    prefix: `clock${seed}/`,
    clients: CLIENTS,
    thinkMs: THINK_MS,
  });
  await scenario.inject(clocks);
  // A short partition, so that only pings can detect the differences.
  for (const proxy of cluster.proxies) proxy.begin({ kind: "refuse" });
  await sleep(500);
  await clients.stop();
  for (const proxy of cluster.proxies) proxy.end();
  try {
    ledger.settle(await agreedContents(cluster, ledger.keys()));
    await seePings(cluster);
    figures.pings += PINGS_SEEN * cluster.proxies.length;
  } catch (error) {
    ledger.broken.push((error as Error).message);
  }
  figures.cases++;
  figures.acknowledged += ledger.counts().acknowledged;
  return [...new Set(ledger.broken)];
}

/** The clients have stopped, so all remaining traffic is pings. */
async function seePings({ proxies, nodes }: TortureCluster): Promise<void> {
  for (let ping = 0; ping < PINGS_SEEN; ping++) {
    const before = proxies.map(({ counts }) => counts.up);
    await waitFor("each node to be pinged", () => proxies.every(({ counts }, i) => counts.up > before[i]!), { nodes });
  }
}

function scenarioOf(seed: number): Scenario {
  const prng = new Prng(`clock ${seed}`);
  const kind = seed % 3;
  if (kind === 1) return steppingClocks(prng);
  const change = CHANGES[kind === 2 ? 0 : prng.between(1, CHANGES.length - 1)]!;
  return daylightSavingChange(change);
}

/** The clocks start an hour apart and then jump to random offsets. */
function steppingClocks(prng: Prng): Scenario {
  const first = [HOUR_S, 0, -HOUR_S];
  const then = first.map(() => prng.between(-HOUR_S, HOUR_S));
  return {
    what: `clocks off by ${first.join(", ")} s, then by ${then.join(", ")} s`,
    async inject(clocks) {
      await Promise.all(clocks.map((clock, i) => clock.set(first[i]!)));
      await sleep(3_000);
      await Promise.all(clocks.map((clock, i) => clock.set(then[i]!)));
      await sleep(3_000);
    },
  };
}

function daylightSavingChange([name, instant]: (typeof CHANGES)[number]): Scenario {
  return {
    what: `a daylight saving change: ${name}`,
    async inject(clocks) {
      // Two seconds before the change, with the nodes half a second apart.
      const beforeMs = Date.parse(instant) - 2_000;
      await Promise.all(clocks.map((clock, i) => clock.set((beforeMs - Date.now() - i * 500) / 1000)));
      await sleep(6_000);
    },
  };
}
