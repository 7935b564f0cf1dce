/** `npm run bench -- cluster`: three nodes beside Valkey and etcd. ../README.md describes the method. */
import { parseArgs } from "node:util";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn } from "../harness.ts";
import { ROW_NAMES, type Setup } from "./setup.ts";
import { runSize } from "./size.ts";
import { runMixed, runSustained } from "./sustained.ts";
import { findRedis, versionOf } from "./systems.ts";
import { runTable } from "./table.ts";

const SECTIONS = { table: runTable, size: runSize, sustained: runSustained, mixed: runMixed };
const SECTION_NAMES = ["table", "size", "sustained", "mixed"] as const;

const USAGE = `Usage: npm run bench -- cluster [table] [size] [sustained] [mixed] [flags]
  table                      the default; --rows=${ROW_NAMES.join(",")} --rounds=6 --keys=100000
  size                       --sizes=1000000,10000000
  sustained, mixed           --seconds=600 --keys=100000
${PROGRAM_USAGE}
VALKEY_SERVER names the server to compare with. The default is valkey-server, or else redis-server.`;

const FLAGS = {
  rows: { type: "string", default: ROW_NAMES.join(",") },
  rounds: { type: "string", default: "6" },
  keys: { type: "string", default: "100000" },
  sizes: { type: "string", default: "1000000,10000000" },
  seconds: { type: "string", default: "600" },
  ...PROGRAM_FLAGS,
} as const;

interface Plan extends Omit<Setup, "folder"> {
  readonly sections: readonly (keyof typeof SECTIONS)[];
  readonly needsBuild: boolean;
}

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    for (const section of plan.sections) await SECTIONS[section]({ ...plan, folder });
  });
}

function readPlan(args: string[]): Plan {
  const { values, positionals } = parseArgs({ args, options: FLAGS, allowPositionals: true });
  const redis = findRedis();
  if (redis === undefined) throw new Error("Found neither Valkey nor Redis. Set VALKEY_SERVER, or run apt-get install redis-server.");
  if (versionOf("redis-benchmark") === "") throw new Error("redis-benchmark is missing. Run apt-get install redis-tools.");
  return {
    ...programOf(values),
    sections: (positionals.length === 0 ? ["table"] : positionals).map((name) => oneOf(SECTION_NAMES, name)),
    redis,
    rows: values.rows.split(",").map((name) => oneOf(ROW_NAMES, name)),
    rounds: positive("rounds", values.rounds),
    keys: positive("keys", values.keys),
    sizes: sizesIn(values.sizes),
    seconds: positive("seconds", values.seconds),
  };
}
