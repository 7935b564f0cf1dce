/** `npm run bench -- clients`: what thousands of clients cost one node and its other clients, beside Valkey. ../README.md has the method. */
import { fork, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { TlsPaths } from "../../../lib/net/auth/tls-files.ts";
import { NEWEST, releasedProgram } from "../../released/releases.ts";
import { certificatesFor } from "../../support/secrets.ts";
import type { Teardown } from "../../support/teardown.ts";
import { findRedis } from "../cluster/systems.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { keep } from "../servers.ts";
import { RefusedError } from "./connections.ts";
import { BUSY_CLIENTS, LOADS, type ClientLoad } from "./loads.ts";
import { Table } from "./table.ts";
import { concordTarget, startTarget, valkeyTarget, type Started, type Target } from "./targets.ts";
import { Trial, type TrialSetup } from "./trial.ts";

const ROWS = Object.keys(LOADS) as (keyof typeof LOADS)[];
const SYSTEMS = ["concord", "released", "valkey"] as const;

const USAGE = `Usage: npm run bench -- clients [flags]
  --rows=${ROWS.join()}
  --clients=20,800,8000
  --systems=concord,valkey   also released, which is the last release
  --other=FILE               also measure this compiled program, such as another checkout's dist/cmd/main.js
  --tls                      all connections use TLS
  --seconds=1                how long each figure is measured, after half as long a warm-up
${PROGRAM_USAGE}`;

const FLAGS = {
  rows: { type: "string", default: ROWS.join() },
  clients: { type: "string", default: "20,800,8000" },
  systems: { type: "string", default: "concord,valkey" },
  other: { type: "string" },
  tls: { type: "boolean", default: false },
  seconds: { type: "string", default: "1" },
  ...PROGRAM_FLAGS,
} as const;

/** A trial may take this long, beyond the time for which it measures. */
const PATIENCE_SECONDS = 60;
/** The longest load measures and warms up for under this multiple of `--seconds`. */
const PHASES_MAX = 4;
/** For the bystanders and the clients that send a load's requests. */
const SPARE_CLIENTS = BUSY_CLIENTS + 100;
const STOP_MS = 10_000;

interface Plan extends Program {
  readonly rows: typeof ROWS;
  readonly counts: readonly number[];
  readonly systems: readonly (typeof SYSTEMS)[number][];
  readonly other: string | undefined;
  readonly hasTls: boolean;
  readonly seconds: number;
}

class TooSlowError extends Error {}

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    const undo: (() => unknown)[] = [];
    const t: Teardown = { teardown: (step) => void undo.push(step) };
    try {
      const tls = plan.hasTls ? (await certificatesFor(t, ["localhost"])).paths("localhost") : undefined;
      await measureAll(plan, await targetsOf(t, plan), folder, tls);
    } finally {
      for (const step of undo.reverse()) await step();
    }
  });
}

function readPlan(args: string[]): Plan {
  const { values } = parseArgs({ args, options: FLAGS });
  return {
    ...programOf(values),
    rows: values.rows.split(",").map((name) => oneOf(ROWS, name)),
    counts: values.clients.split(",").map((count) => positive("clients", count)),
    systems: values.systems.split(",").map((name) => oneOf(SYSTEMS, name)),
    other: values.other,
    hasTls: values.tls,
    seconds: positive("seconds", values.seconds),
  };
}

async function targetsOf(t: Teardown, { systems, program, other }: Plan): Promise<Target[]> {
  const targets: Target[] = [];
  if (systems.includes("concord")) targets.push(concordTarget("Concord", program));
  if (other !== undefined) targets.push(concordTarget("other", [other]));
  if (systems.includes("released")) targets.push(concordTarget("released", await releasedProgram(t, NEWEST)));
  if (!systems.includes("valkey")) return targets;
  const redis = findRedis();
  if (redis === undefined) console.log("valkey is not installed, and is skipped. test/bench/README.md says how to get it.");
  else targets.push(valkeyTarget(redis));
  return targets;
}

async function measureAll({ rows, counts, seconds }: Plan, targets: Target[], parent: string, tls: TlsPaths | undefined): Promise<void> {
  const columns = counts.flatMap((clients) => targets.map((target) => ({ clients, target })));
  const table = new Table(columns.map(({ clients, target }) => [clients.toLocaleString("en"), target.name]));
  for (const name of rows)
    for (const [column, { clients, target }] of columns.entries()) {
      const load: ClientLoad = LOADS[name];
      if (load.hasWatchers && !target.hasHttp) continue;
      const title = `${target.name}, ${clients} clients`;
      const record: TrialSetup["record"] = (section, row, figure) => {
        console.error(`${title}: ${section}: ${row}: ${typeof figure === "number" ? Number(figure.toPrecision(3)) : figure}`);
        table.set(name, section, row, column, typeof figure === "number" ? figure : "failed");
      };
      const folder = await mkdtemp(join(parent, "server-"));
      // Half of a node's limit may be watches.
      const clientsMax = (load.hasWatchers ? 2 * clients : clients) + SPARE_CLIENTS;
      const bystanders = startBystanders();
      const server = await startTarget(target, { folder, tls, clientsMax });
      try {
        await runTrial(load, { server, hasHttp: target.hasHttp, clients, seconds, bystanders, record });
      } catch (error) {
        console.error(`${title}: ${name}: ${(error as Error).message}`);
        table.fail(name, column, cellOf(error));
      }
      bystanders.kill();
      await stopServer(server);
      await rm(folder, { recursive: true });
    }
  table.print();
}

function startBystanders(): ChildProcess {
  const child = fork(join(import.meta.dirname, "bystanders-process.ts"));
  keep(child);
  return child;
}

async function runTrial(load: ClientLoad, setup: TrialSetup): Promise<void> {
  const trial = new Trial(setup);
  const seconds = PATIENCE_SECONDS + PHASES_MAX * setup.seconds;
  const giveUp = async (): Promise<never> => {
    await sleep(1_000 * seconds, undefined, { ref: false });
    throw new TooSlowError(`not finished after ${seconds} s`);
  };
  await Promise.race([load.run(trial), giveUp()]).finally(() => trial.dialer.destroyAll());
}

function cellOf(error: unknown): string {
  if (error instanceof RefusedError) return "refused";
  return error instanceof TooSlowError ? "too slow" : "failed";
}

/** A node writes its profile only at a clean stop. A server that has crashed or hangs must not end the run. */
async function stopServer({ child }: Started): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const timer = setTimeout(() => child.kill("SIGKILL"), STOP_MS);
  child.kill("SIGTERM");
  await once(child, "exit");
  clearTimeout(timer);
}
