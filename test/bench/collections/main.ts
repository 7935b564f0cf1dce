/** `npm run bench -- collections`: the cost of changing one member as a collection grows, beside Redis. ../README.md has the method. */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { WAL_LIMITS } from "../../../lib/storage/wal/wal-segment.ts";
import { versionOf } from "../cluster/systems.ts";
import { untilQuiet } from "../cluster/usage.ts";
import { positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn, type Program } from "../harness.ts";
import { withTeardown } from "../../support/teardown.ts";
import { startNodes, startPrimaryAndReplica, type Pair, type Usage } from "./pairs.ts";

const USAGE = `Usage: npm run bench -- collections [flags]
  --sizes=100,10000,1000000  members of each collection
  --types=hash,set,zset,list
  --rounds=100               pipelines of each command at each size
${PROGRAM_USAGE}`;

const FLAGS = {
  sizes: { type: "string", default: "100,10000,1000000" },
  types: { type: "string", default: "hash,set,zset,list" },
  rounds: { type: "string", default: "100" },
  ...PROGRAM_FLAGS,
} as const;

/** Commands in one measured pipeline. */
const PIPELINE = 50;

/** Loading sends this many members in a command, and this many commands before it waits for the second server. */
const LOAD_MEMBERS = 1_000;
const LOAD_COMMANDS = 10;

interface Type {
  readonly key: string;
  readonly add: string;
  readonly remove: string;
  readonly count: string;
  /** The arguments that add, and that remove, the nth member. */
  readonly added: (n: number) => string[];
  readonly removed: (n: number) => string[];
}

/** A permutation, so that consecutive members lie far apart in the collection. */
const scatter = (n: number): number => Math.imul(n, 0x9e3779b1) >>> 0;
const scattered = (n: number): string => String(scatter(n)).padStart(10, "0");
const name = (n: number): string[] => [`member${scattered(n)}`];

const TYPES: readonly Type[] = [
  { key: "hash", add: "hset", remove: "hdel", count: "hlen", added: (n) => [...name(n), `value-${scattered(n)}`], removed: name },
  { key: "set", add: "sadd", remove: "srem", count: "scard", added: name, removed: name },
  { key: "zset", add: "zadd", remove: "zrem", count: "zcard", added: (n) => [String(scatter(n)), ...name(n)], removed: name },
  { key: "list", add: "lpush", remove: "rpop", count: "llen", added: name, removed: () => [] },
];

interface Plan extends Program {
  readonly sizes: readonly number[];
  readonly types: readonly Type[];
  readonly rounds: number;
}

/** The usage of one call of each command. */
type Costs = Map<string, Usage>;

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    const redis = await withTeardown(async (t) => measureSizes("Redis", await startPrimaryAndReplica(t, folder), plan, 0));
    const concord = await withTeardown(async (t) =>
      measureSizes("Concord", await startNodes(t, plan.program, folder), plan, WAL_LIMITS.burst.forMs),
    );
    report(plan, concord, redis);
  });
}

function readPlan(args: string[]): Plan {
  const { values } = parseArgs({ args, options: FLAGS });
  if (versionOf("redis-server") === "") throw new Error("redis-server is missing. Run apt-get install redis-server.");
  const types = values.types.split(",").map((key) => {
    const type = TYPES.find((one) => one.key === key);
    if (type === undefined) throw new Error(`There is no type "${key}".`);
    return type;
  });
  return { ...programOf(values), sizes: sizesIn(values.sizes), types: [...new Set(types)], rounds: positive("rounds", values.rounds) };
}

/** Each collection holds the members from `oldest` up to, but not including, `next`. */
class Collections {
  readonly #pair: Pair;
  readonly #types: readonly Type[];
  #oldest = 0;
  #next = 0;

  constructor(pair: Pair, types: readonly Type[]) {
    this.#pair = pair;
    this.#types = types;
  }

  async growTo(size: number): Promise<void> {
    // Loading is not measured, and a B-tree takes members fastest in the order of their names.
    const numbers = range(this.#next, size - (this.#next - this.#oldest)).sort((a, b) => scatter(a) - scatter(b));
    this.#next += numbers.length;
    for (const { key, add, added } of this.#types) {
      const members = numbers.map(added);
      for (const some of chunks(members, LOAD_MEMBERS * LOAD_COMMANDS))
        await this.#pair.replicate(chunks(some, LOAD_MEMBERS).map((args) => [add, key, ...args.flat()]));
    }
  }

  /** Adds new members to each collection, and removes as many of its oldest. */
  async round(send: (command: string, pipeline: string[][]) => Promise<unknown>): Promise<void> {
    for (const { key, add, remove, added, removed } of this.#types) {
      const additions = range(this.#next, PIPELINE).map((n) => [add, key, ...added(n)]);
      const removals = range(this.#oldest, PIPELINE).map((n) => [remove, key, ...removed(n)]);
      await send(add, additions);
      await send(remove, removals);
    }
    this.#next += PIPELINE;
    this.#oldest += PIPELINE;
  }

  async checkSize(size: number): Promise<void> {
    const counts = await this.#pair.replicate(this.#types.map(({ key, count }) => [count, key]));
    if (counts.some((count) => count !== size)) throw new Error(`expected ${size} members, but found ${counts.join(", ")}`);
  }
}

/** `deferredMs`: the system may put off work that loading has caused for this long. */
async function measureSizes(system: string, pair: Pair, { sizes, types, rounds }: Plan, deferredMs: number): Promise<Costs[]> {
  const collections = new Collections(pair, types);
  const found: Costs[] = [];
  try {
    for (const size of sizes) {
      const startedMs = performance.now();
      await collections.growTo(size);
      console.log(`${system}: loaded ${size.toLocaleString("en")} members in ${((performance.now() - startedMs) / 1000).toFixed(1)} s`);
      // Without a JIT warm-up the first size would look expensive, and the others cheap beside it.
      if (found.length === 0) for (let i = 0; i < rounds; i++) await collections.round((_, pipeline) => pair.replicate(pipeline));
      await sleep(deferredMs);
      await untilQuiet(pair.servers);
      found.push(await measure(pair, collections, rounds));
      await collections.checkSize(size);
    }
  } finally {
    await pair.stop();
  }
  return found;
}

async function measure(pair: Pair, collections: Collections, rounds: number): Promise<Costs> {
  const sums: Costs = new Map();
  let last = pair.usage();
  const sinceLast = (): Usage => {
    const before = last;
    last = pair.usage();
    return { cpuUs: last.cpuUs - before.cpuUs, bytes: last.bytes - before.bytes };
  };
  for (let i = 0; i < rounds; i++)
    await collections.round(async (command, pipeline) => {
      await pair.replicate(pipeline);
      sums.set(command, plus(sinceLast(), sums.get(command)));
    });
  await untilQuiet(pair.servers);
  // Work that is still running, such as a checkpoint, is shared equally.
  const deferred = divided(sinceLast(), sums.size);
  return new Map([...sums].map(([command, sum]) => [command, divided(plus(sum, deferred), rounds * PIPELINE)]));
}

/** Prints the table of ../README.md. */
function report({ sizes }: Plan, concord: readonly Costs[], redis: readonly Costs[]): void {
  const row = (cells: readonly string[]): void => console.log(`| ${cells.map((cell) => cell.padEnd(19)).join(" | ")} |`);
  const shown = ({ cpuUs, bytes }: Usage): string => `${cpuUs.toFixed(cpuUs < 10 ? 1 : 0)} µs, ${bytes.toFixed(0)} B`;
  const labels = sizes.map((size) => size.toLocaleString("en"));
  const head = ["command", ...labels.map((label) => `${label} members`), "growth", `Redis, ${labels[0]}`, `Redis, ${labels.at(-1)}`];
  row(head);
  row(head.map(() => "---"));
  for (const command of concord[0]!.keys()) {
    const [ours, theirs] = [concord, redis].map((costs) => costs.map((atSize) => atSize.get(command)!)) as [Usage[], Usage[]];
    const growth = (["cpuUs", "bytes"] as const).map((of) => (Math.max(...ours.map((one) => one[of])) / ours[0]![of]).toFixed(2));
    row([`\`${command.toUpperCase()}\``, ...ours.map(shown), growth.join(", "), shown(theirs[0]!), shown(theirs.at(-1)!)]);
  }
  console.log("growth: the highest CPU time, and bytes, relative to the smallest size (aim: at most 2)");
}

function plus(a: Usage, b: Usage = { cpuUs: 0, bytes: 0 }): Usage {
  return { cpuUs: a.cpuUs + b.cpuUs, bytes: a.bytes + b.bytes };
}

function divided({ cpuUs, bytes }: Usage, by: number): Usage {
  return { cpuUs: cpuUs / by, bytes: bytes / by };
}

function range(from: number, length: number): number[] {
  return Array.from({ length }, (_, i) => from + i);
}

function chunks<T>(items: readonly T[], length: number): T[][] {
  return range(0, Math.ceil(items.length / length)).map((i) => items.slice(i * length, (i + 1) * length));
}
