/** `npm run bench -- failover`: --primary and --voters beside Redis with three Sentinels. ../README.md describes the method. */
import { parseArgs } from "node:util";
import { FAILOVER_MS } from "../../../lib/core/interface/primary.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { votersFlag } from "../../torture/primary/cluster.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../../torture/site.ts";
import { redisBenchmark, type Timing } from "../cluster/redis-programs.ts";
import { findRedis, versionOf, type RedisProgram } from "../cluster/systems.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { startConcord, startSentinels, type Server, type System } from "./systems.ts";
import { FAILURES, runTrial, type Figures } from "./trial.ts";

const SECTIONS = ["stop", "kill", "pause", "split", "speed"] as const;

const USAGE = `Usage: npm run bench -- failover ${SECTIONS.map((name) => `[${name}]`).join(" ")} [flags]
  --rounds=3                 how often each failure and each speed is measured
${PROGRAM_USAGE}
VALKEY_SERVER names the server to compare with. The default is valkey-server, or else redis-server.`;

/** The master stops accepting writes when Sentinel gives up on it. The default lag of 10 s would outlast the failure. */
const MIN_REPLICAS = ["min-replicas-to-write 1", `min-replicas-max-lag ${FAILOVER_MS / 1_000}`];

const REQUESTS = 10_000;
const LOADS = { SET: ["-t", "set"], GET: ["-t", "get"], INCR: ["-t", "incr"], "SET, one client": ["-t", "set", "-c", "1", "-n", "500"] };

interface Plan extends Program {
  readonly sections: readonly (typeof SECTIONS)[number][];
  readonly rounds: number;
  readonly redis: RedisProgram;
}

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan) => {
    if (!isInsideNamespace()) return void (process.exitCode = (await restartInNamespace()).broken.length);
    for (const section of plan.sections) await (section === "speed" ? compareSpeed(plan) : compareFailure(plan, section));
  });
}

function readPlan(args: string[]): Plan {
  const options = { rounds: { type: "string", default: "3" }, ...PROGRAM_FLAGS } as const;
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  const redis = findRedis();
  if (redis === undefined) throw new Error("Found neither Valkey nor Redis. Set VALKEY_SERVER, or run apt-get install redis-server.");
  if (versionOf("redis-benchmark") === "") throw new Error("redis-benchmark is missing. Run apt-get install redis-tools.");
  const { program, needsBuild } = programOf(values);
  const sections = positionals.length === 0 ? SECTIONS : positionals.map((name) => oneOf(SECTIONS, name));
  return { program, needsBuild: needsBuild && !isInsideNamespace(), sections, redis, rounds: positive("rounds", values.rounds) };
}

function withSite<T>(body: (t: Teardown, site: Site) => Promise<T>): Promise<T> {
  return withTeardown(async (t) => body(t, await Site.open(t, 3)));
}

async function compareFailure({ program, redis, rounds }: Plan, failure: keyof typeof FAILURES): Promise<void> {
  const systems: Record<string, (t: Teardown, site: Site) => Promise<System>> = {
    "--primary": (t, site) => startConcord(t, site, program, "--primary"),
    "--voters": (t, site) => startConcord(t, site, program, votersFlag(3)),
    [redis.name]: (t, site) => startSentinels(t, site, redis.program),
    "min-replicas-to-write": (t, site) => startSentinels(t, site, redis.program, MIN_REPLICAS),
  };
  for (const [name, start] of Object.entries(systems)) {
    const trials: Figures[] = [];
    for (let round = 0; round < rounds; round++)
      trials.push(await withSite(async (t, site) => runTrial(t, site, await start(t, site), FAILURES[failure])));
    const sum = (field: keyof Figures): string => trials.reduce((total, trial) => total + trial[field], 0).toLocaleString("en");
    const pauses = trials.map(({ pauseMs }) => (pauseMs / 1_000).toFixed(2)).join(", ");
    const harm = `${sum("acknowledged")} of ${sum("sent")} writes acknowledged, ${sum("lost")} of them lost, ${sum("repeated")} numbers repeated`;
    console.log(`${failure.padEnd(6)} ${name.padEnd(21)} ${harm}, pauses of ${pauses} s`);
  }
}

/** The rounds alternate between the targets. The first one warms up, and does not count. */
function compareSpeed({ program, redis, rounds }: Plan): Promise<void> {
  return withSite(async (t, site) => {
    const concord = await startConcord(t, site, program, "--primary");
    const voters = await startConcord(t, site, program, votersFlag(3));
    const sentinels = await startSentinels(t, site, redis.program);
    const primary = await concord.settled();
    const targets: Record<string, Server> = {
      "--primary, at the primary": primary,
      "--voters, at the primary": await voters.settled(),
      "--primary, through another node": concord.servers.find((server) => server !== primary)!,
      [`${redis.name}, at the master`]: await sentinels.settled(),
    };
    for (const [load, flags] of Object.entries(LOADS)) {
      const timings = new Map(Object.keys(targets).map((name) => [name, [] as Timing[]]));
      for (let round = 0; round <= rounds; round++) {
        for (const [name, { machine, port }] of Object.entries(targets)) {
          const timing = await redisBenchmark(`redis://${machine.address}:${port}`, REQUESTS, ["-d", "80", "-r", "10000", ...flags]);
          if (round > 0) timings.get(name)!.push(timing);
        }
      }
      const [without = [], withVoters = []] = timings.values();
      const ratios = withVoters.map(({ rate }, round) => rate / without[round]!.rate).sort((a, b) => a - b);
      for (const [name, all] of timings) {
        const { rate, p50, p99 } = all.sort((a, b) => a.rate - b.rate)[Math.floor(all.length / 2)]!;
        console.log(`${load.padEnd(16)} ${name.padEnd(32)} ${Math.round(rate).toLocaleString("en")} /s, p50 ${p50} ms, p99 ${p99} ms`);
      }
      const [least, median, most] = [0, Math.floor(rounds / 2), rounds - 1].map((at) => ratios[at]!.toFixed(2));
      console.log(`${load.padEnd(16)} ${"--voters / --primary".padEnd(32)} ${median}, from ${least} to ${most}`);
    }
  });
}
