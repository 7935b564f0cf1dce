/**
 * Throughput, p99 and CPU time of three nodes, beside Valkey with two replicas and beside three etcd members.
 *
 * The two sides of a row alternate in short rounds, so that both meet the same slow periods of the machine. A round ends when the followers
 * hold every write. The CPU time covers all three servers for the whole row, including work that they defer.
 */
import { chooseGenerator, SECONDS, type Calls } from "../load.ts";
import { line, median, perSecondText } from "../measure.ts";
import { command, keyAt, randomKey, runClients, setStep, VALUE, type Step } from "./clients.ts";
import { CLIENTS, redisBenchmark, type Timing } from "./redis-programs.ts";
import type { RowName, Setup } from "./setup.ts";
import { remove, settle, startConcord, startEtcd, startReplicated, versionOf, type System } from "./systems.ts";
import { cpuUs, untilQuiet } from "./usage.ts";

interface Round extends Timing {
  readonly requests: number;
}

/** Loads a server for about SECONDS. `rate`: that of the previous round. */
type Load = (url: string, rate: number) => Promise<Round>;

interface Row {
  readonly title: string;
  readonly ours: Load;
  readonly theirs: Load;
  readonly prepare?: (system: System) => Promise<void>;
}

interface Side {
  readonly system: System;
  readonly load: Load;
  readonly rounds: Round[];
}

const HASH_FIELDS = 10;
const FILL_PIPELINE = 20;
/** Code that runs once per batch takes this long to be compiled. */
const WARM_UP_ROUNDS = 4;
/** Assumed for the first round. */
const FIRST_RATE = 2_000;

export async function runTable(setup: Setup): Promise<void> {
  const { program, folder, redis, rows: names, rounds, keys } = setup;
  console.log(`\nThree servers; ${CLIENTS} clients, ${keys.toLocaleString("en")} keys, 80-byte values; ${rounds} rounds of ${SECONDS} s`);
  const rows = rowsOf(setup);
  const concord = await startConcord(program, folder, 3);
  await fillKeys(concord, keys);
  const overRedis = names.filter((name) => name !== "w2");
  if (overRedis.length > 0) {
    const replicated = await startReplicated(redis, folder, 3);
    await fillKeys(replicated, keys);
    for (const name of overRedis) await compare(rows[name], concord, replicated, rounds);
    await remove(replicated);
  }
  if (names.includes("w2") && versionOf("etcd") === "") line(rows.w2.title, "no etcd", "apt-get install etcd-server");
  else if (names.includes("w2")) {
    const etcd = await startEtcd(folder);
    await compare(rows.w2, concord, etcd, rounds);
    await remove(etcd);
  }
  await remove(concord);
}

function rowsOf({ keys, redis, folder }: Setup): Record<RowName, Row> {
  const plain = (title: string, range: number, ...words: readonly string[]): Row => {
    const load: Load = async (url, rate) => {
      const requests = Math.ceil(rate * SECONDS);
      return { ...(await redisBenchmark(url, requests, ["-r", String(range), ...words])), requests };
    };
    return { title, ours: load, theirs: load };
  };
  const wait: Step = { text: command("WAIT", "1", "0"), lines: 1, expected: /^:[12]\r\n$/ };
  const waitAof: Step = { text: command("WAITAOF", "1", "1", "0"), lines: 3, expected: /^\*2\r\n:1\r\n:[12]\r\n$/ };
  const setThenWait = (clients: number): Row => {
    const loadOf = (step: Step): Load => {
      const next = (elapsedMs: number) => (elapsedMs < 1_000 * SECONDS ? [setStep([randomKey(keys)]), step] : undefined);
      return (url) => runClients(url, next, 0, clients);
    };
    const title = `SET, then WAIT 1${redis.hasWaitAof ? " or WAITAOF 1 1" : ""}${clients === 1 ? ", one client" : ""}`;
    return { title, ours: loadOf(wait), theirs: loadOf(redis.hasWaitAof ? waitAof : wait) };
  };
  const hashes = Math.ceil(keys / HASH_FIELDS);
  const generator = chooseGenerator(folder);
  const posts = (path: string, body: object): Load => {
    const calls: Calls = { method: "POST", path, body: JSON.stringify(body), stride: 7_919, of: keys };
    return async (url) => {
      const timing = await generator.load(url, calls);
      return { ...timing, requests: timing.rate * SECONDS };
    };
  };
  return {
    get: plain("GET", keys, "GET", "key:__rand_int__"),
    set: plain("SET", keys, "SET", "key:__rand_int__", VALUE),
    wait: setThenWait(CLIENTS),
    single: setThenWait(1),
    incr: plain("INCR of one key", 1, "INCR", "counter"),
    hset: {
      ...plain(`HSET, ${HASH_FIELDS} fields per hash`, hashes, "HSET", "hash:key:__rand_int__", "f5", VALUE),
      prepare: (system) => fillHashes(system, hashes),
    },
    w2: {
      title: "POST /store?w=2 or a JSON put",
      ours: posts("/store?w=2", { key: "key%d", value: VALUE }),
      // With seven digits the key has twelve characters, which is valid base64.
      theirs: posts("/v3/kv/put", { key: "a2V5x%d", value: Buffer.from(VALUE).toString("base64") }),
    },
  };
}

/** Sends the steps for the numbers 0, `every`, 2 × `every` and so on, below `count`. */
async function fill(system: System, count: number, every: number, stepAt: (number: number) => Step): Promise<void> {
  let next = 0;
  await runClients(system.servers[0]!.url, () => (next < count ? [stepAt((next += every) - every)] : undefined));
  await settle(system);
}

function fillKeys(system: System, keys: number): Promise<void> {
  return fill(system, keys, FILL_PIPELINE, (first) => setStep(Array.from({ length: FILL_PIPELINE }, (_, i) => keyAt((first + i) % keys))));
}

function fillHashes(system: System, hashes: number): Promise<void> {
  const fields = Array.from({ length: HASH_FIELDS }, (_, field) => [`f${field}`, VALUE]).flat();
  return fill(system, hashes, 1, (hash) => ({ text: command("HSET", `hash:${keyAt(hash)}`, ...fields), lines: 1, expected: /^:\d+\r\n$/ }));
}

async function compare(row: Row, concord: System, other: System, rounds: number): Promise<void> {
  const ours: Side = { system: concord, load: row.ours, rounds: [] };
  const theirs: Side = { system: other, load: row.theirs, rounds: [] };
  const sides = [ours, theirs];
  for (const { system } of sides) await row.prepare?.(system);
  for (let round = 0; round < WARM_UP_ROUNDS; round++) for (const side of sides) await runRound(side);
  const beforeUs = sides.map(({ system }) => cpuUs(system.servers));
  for (let round = 0; round < rounds; round++) for (const side of round % 2 === 0 ? sides : [theirs, ours]) await runRound(side);
  const [mine, baseline] = sides.map(({ system, rounds: all }, i) => {
    const counted = all.slice(WARM_UP_ROUNDS);
    const total = together(counted);
    const cpu = (cpuUs(system.servers) - beforeUs[i]!) / total.requests;
    return {
      counted,
      rate: total.rate,
      details: `p50 ${total.p50.toFixed(2)} ms, p99 ${total.p99.toFixed(1)} ms, ${cpu.toFixed(0)} µs CPU`,
    };
  });
  const ratios = mine!.counted.map(({ rate }, i) => rate / baseline!.counted[i]!.rate);
  const spread = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const ratio = `ratio ${(mine!.rate / baseline!.rate).toFixed(2)} (rounds: ${spread})`;
  line(`${row.title}: ${other.name}`, perSecondText(baseline!.rate), baseline!.details);
  line(`${row.title}: Concord`, perSecondText(mine!.rate), `${mine!.details}; ${ratio}`);
}

async function runRound({ system, load, rounds }: Side): Promise<void> {
  rounds.push(await load(system.servers[0]!.url, rounds.at(-1)?.rate ?? FIRST_RATE));
  await settle(system);
  await untilQuiet(system.servers);
}

/** The rate over the total time, and the medians of the latencies. */
function together(rounds: readonly Round[]): Round {
  const requests = rounds.reduce((sum, round) => sum + round.requests, 0);
  const seconds = rounds.reduce((sum, round) => sum + round.requests / round.rate, 0);
  return { requests, rate: requests / seconds, p50: median(rounds.map(({ p50 }) => p50)), p99: median(rounds.map(({ p99 }) => p99)) };
}
