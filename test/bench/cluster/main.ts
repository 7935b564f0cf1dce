/** `npm run bench -- cluster`: three nodes beside Valkey and etcd. test/bench/README.md describes the method. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { build, killAll } from "../servers.ts";
import { ROW_NAMES, type Setup } from "./setup.ts";
import { runSize } from "./size.ts";
import { runSustained } from "./sustained.ts";
import { findRedis, versionOf } from "./systems.ts";
import { runTable } from "./table.ts";

const SECTIONS = { table: runTable, size: runSize, sustained: runSustained };
const SECTION_NAMES = ["table", "size", "sustained"] as const;

const USAGE = `Usage: npm run bench -- cluster [table] [size] [sustained] [flags]
  table                      the default; --rows=${ROW_NAMES.join(",")} --rounds=4 --keys=100000
  size                       --sizes=1000000,10000000
  sustained                  --seconds=600 --keys=100000
  --program=dist/cmd/main.js measure this compiled program instead of building one
  --profile=FOLDER           let each node write a CPU profile there
VALKEY_SERVER names the server to compare with. The default is valkey-server, or else redis-server.`;

const FLAGS = {
  rows: { type: "string", default: ROW_NAMES.join(",") },
  rounds: { type: "string", default: "4" },
  keys: { type: "string", default: "100000" },
  sizes: { type: "string", default: "1000000,10000000" },
  seconds: { type: "string", default: "600" },
  program: { type: "string" },
  profile: { type: "string" },
} as const;

interface Plan extends Omit<Setup, "folder"> {
  readonly sections: readonly (keyof typeof SECTIONS)[];
  readonly needsBuild: boolean;
}

export async function run(): Promise<void> {
  let plan: Plan;
  try {
    plan = readPlan(process.argv.slice(3));
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exitCode = 2;
    return;
  }
  if (plan.needsBuild) build();
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  try {
    for (const section of plan.sections) await SECTIONS[section]({ ...plan, folder });
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

function readPlan(args: string[]): Plan {
  const { values, positionals } = parseArgs({ args, options: FLAGS, allowPositionals: true });
  if (process.platform !== "linux") throw new Error("This benchmark needs Linux: it reads CPU time and memory from /proc.");
  const redis = findRedis();
  if (redis === undefined) throw new Error("Found neither Valkey nor Redis. Set VALKEY_SERVER, or run apt-get install redis-server.");
  if (versionOf("redis-benchmark") === "") throw new Error("redis-benchmark is missing. Run apt-get install redis-tools.");
  const profiling = values.profile === undefined ? [] : ["--cpu-prof", `--cpu-prof-dir=${values.profile}`];
  return {
    sections: (positionals.length === 0 ? ["table"] : positionals).map((name) => oneOf(SECTION_NAMES, name)),
    needsBuild: values.program === undefined,
    program: [...profiling, values.program ?? "dist/cmd/main.js"],
    redis,
    rows: values.rows.split(",").map((name) => oneOf(ROW_NAMES, name)),
    rounds: positive("rounds", values.rounds),
    keys: positive("keys", values.keys),
    sizes: values.sizes
      .split(",")
      .map((size) => positive("sizes", size))
      .sort((a, b) => a - b),
    seconds: positive("seconds", values.seconds),
  };
}

function oneOf<Name extends string>(names: readonly Name[], text: string): Name {
  const name = names.find((one) => one === text);
  if (name === undefined) throw new Error(`"${text}" is not one of ${names.join(", ")}.`);
  return name;
}

function positive(flag: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${flag} needs a positive whole number, not "${text}".`);
  return Number(text);
}
