/** `npm run bench -- feed`: what resuming costs a reader, and what the feed costs the nodes. README.md has the method. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect, type Connection } from "../../lib/client/sdk/connect.ts";
import { untilLevelRose } from "../client/sdk/resuming.ts";
import { NEWEST, releasedProgram } from "../released/releases.ts";
import { writeStoreWithWriters } from "../support/used-store.ts";
import { waitFor } from "../support/wait.ts";
import { endOf, startOn } from "./age/single.ts";
import { command, keyAt, runClients, setStep, type Step } from "./cluster/clients.ts";
import { remove, settle, startConcord, type System } from "./cluster/systems.ts";
import { cpuUs, megabytes, memoryBytes, untilQuiet } from "./cluster/usage.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "./harness.ts";
import { line, median } from "./measure.ts";
import { post, stop, type Server } from "./servers.ts";

const PARTS = { resume, writers, writes, watches };
const NAMES = Object.keys(PARTS) as (keyof typeof PARTS)[];

const USAGE = `Usage: npm run bench -- feed [flags]
  --parts=${NAMES.join()}
  --keys=1000000             of the part "resume"
${PROGRAM_USAGE}`;

const WRITERS = 8_000;
const WATCHES = 1_000;
const ROUNDS = 5;
const ROUND_MS = 2_000;

interface Plan extends Program {
  readonly keys: number;
}

interface Page {
  readonly entries: readonly unknown[];
  readonly checkpoint: string;
  readonly more: boolean;
}

export function run(): Promise<void> {
  const readPlan = (args: string[]) => {
    const { values } = parseArgs({ args, options: { ...PROGRAM_FLAGS, parts: { type: "string" }, keys: { type: "string" } } });
    const parts = values.parts?.split(",").map((name) => oneOf(NAMES, name)) ?? NAMES;
    return { ...programOf(values), parts, keys: positive("keys", values.keys ?? "1000000") };
  };
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    for (const name of plan.parts) await PARTS[name](plan, join(folder, name));
  });
}

async function pageOf({ url }: Server, body: object): Promise<Page> {
  return JSON.parse(await post(`${url}/v1/changes`, JSON.stringify(body))) as Page;
}

async function resume(plan: Plan, folder: string): Promise<void> {
  let node = await startOn(plan, folder);
  await untilLevelRose([node]);
  let { checkpoint: since } = await pageOf(node, {});
  const catchUp = async (): Promise<{ keys: number; ms: number }> => {
    const beganMs = performance.now();
    let keys = 0;
    for (let more = true; more;) {
      const page = await pageOf(node, { since });
      ({ checkpoint: since, more } = page);
      keys += page.entries.length;
    }
    return { keys, ms: performance.now() - beganMs };
  };
  let next = 0;
  await runClients(node.url, () => (next < plan.keys ? [setStep(Array.from({ length: 20 }, () => keyAt(next++)))] : undefined));
  await stop(node);
  node = await startOn(plan, folder);
  const reading = catchUp();
  const hasEnded = endOf(reading);
  let peak = 0;
  const get: Step = { text: command("EXISTS", keyAt(0)), lines: 1, expected: /^:1\r\n$/ };
  const probe = () => {
    peak = Math.max(peak, memoryBytes(node));
    return hasEnded() ? undefined : [get];
  };
  const other = await runClients(node.url, probe, 5, 1);
  const backlog = await reading;
  line(`a backlog of ${backlog.keys.toLocaleString("en")} changes`, `${(backlog.ms / 1_000).toFixed(1)} s`, megabytes(peak));
  line("  another client's p99, and longest wait", `${other.p99.toFixed(0)}, ${other.maxMs.toFixed(0)} ms`);
  const times: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    await connect(node.url).putMany([1, 2, 3].map((at) => ({ key: keyAt(Math.floor(plan.keys / (at + 1))), value: round })));
    await stop(node);
    node = await startOn(plan, folder);
    times.push((await catchUp()).ms);
  }
  line("three changes, as the first request of a node", `${median(times).toFixed(1)} ms`);
  await connect(node.url).putMany([1, 2, 3].map((at) => ({ key: keyAt(at), value: 0 })));
  line("three changes, later", `${(await catchUp()).ms.toFixed(1)} ms`);
  await stop(node);
}

async function writers(plan: Plan, folder: string): Promise<void> {
  await writeStoreWithWriters(folder, WRITERS);
  const node = await startOn(plan, folder);
  const sizes: number[] = [];
  const store = connect({
    nodes: [node.url],
    fetch: async (input, init) => {
      const response = await fetch(input, init);
      sizes.push((init.body as string).length + Number(response.headers.get("content-length")));
      return response;
    },
  });
  const writer = connect(node.url);
  const times: number[] = [];
  let sentMs = performance.now();
  for await (const event of store.watch({ prefix: "k", initial: true })) {
    if (event.kind !== "checkpoint") continue;
    if (times.push(performance.now() - sentMs) > 100) break;
    await sleep(20);
    sentMs = performance.now();
    void writer.put("k", times.length);
  }
  line(`a live reader beside ${WRITERS.toLocaleString("en")} writers: a poll`, `${median(sizes)} bytes`, `the first has ${sizes[0]}`);
  line("  from a write to its checkpoint", `${median(times).toFixed(1)} ms`);
  await stop(node);
}

/** Returns the CPU time of the nodes per unit of work, in µs. The systems alternate. */
async function compare(systems: readonly System[], round: (system: System) => Promise<number>): Promise<number[]> {
  const costs = systems.map((): number[] => []);
  for (let count = 0; count <= ROUNDS; count++)
    for (const [at, system] of systems.entries()) {
      const beforeUs = cpuUs(system.servers);
      const units = await round(system);
      await settle(system);
      await untilQuiet(system.servers);
      if (count > 0) costs[at]!.push((cpuUs(system.servers) - beforeUs) / units);
    }
  return costs.map((rounds) => Math.round(median(rounds)));
}

async function writes({ program }: Plan, folder: string): Promise<void> {
  const systems = [await startConcord(program, join(folder, "without"), 3), await startConcord(program, join(folder, "with"), 3)];
  await pageOf(systems[1]!.servers[0]!, {});
  let next = 0;
  const del = (key: string): Step => ({ text: command("DEL", key), lines: 1, expected: /^:1\r\n$/ });
  const loads = { SET: () => [setStep([keyAt(next++ % 10_000)])], "SET, then DEL": () => [setStep([`k${++next}`]), del(`k${next}`)] };
  for (const [name, steps] of Object.entries(loads)) {
    const round = async ({ servers }: System) =>
      (await runClients(servers[0]!.url, (ms) => (ms < ROUND_MS ? steps() : undefined))).requests;
    line(`${name} on three nodes, without and with a feed`, `${(await compare(systems, round)).join(", ")} µs`);
  }
  for (const system of systems) await remove(system);
}

async function watches({ program }: Plan, folder: string): Promise<void> {
  const undo: (() => unknown)[] = [];
  const released = await releasedProgram({ teardown: (step) => void undo.push(step) }, NEWEST);
  const systems = [await startConcord(program, join(folder, "own"), 1), await startConcord(released, join(folder, "released"), 1)];
  for (const [name, prefixes, perSecond] of [
    ["no writes", WATCHES, 0],
    ["a prefix each, 100 writes a second", WATCHES, 100],
    ["one prefix, 2 writes a second", 1, 2],
    ["one prefix, 100 writes a second", 1, 100],
  ] as const) {
    const round = async ({ servers }: System): Promise<number> => {
      const { url } = servers[0]!;
      const scope = `${performance.now()}/`;
      using readers = new Readers(url, (at) => `${scope}${at % prefixes}/`);
      await waitFor("all watches to catch up", () => readers.caughtUp === WATCHES);
      await untilQuiet(servers);
      const [beforeUs, seconds] = [cpuUs(servers), 10];
      let sent = 0;
      const write = (ms: number) => (ms < 1_000 * seconds ? [setStep([`${scope}${sent % prefixes}/${sent++}`])] : undefined);
      await (perSecond === 0 ? sleep(1_000 * seconds) : runClients(url, write, 1_000 / perSecond, 1));
      await waitFor("all events", () => readers.events >= (sent * WATCHES) / prefixes);
      return (cpuUs(servers) - beforeUs) / seconds / 1_000;
    };
    const costs: number[] = [];
    for (const system of systems) costs.push(Math.round(await round(system)));
    line(`${WATCHES.toLocaleString("en")} watches, ${name}`, `${costs.join(", ")} ms/s`, "this version, the last release");
  }
  for (const system of systems) await remove(system);
  for (const step of undo) await step();
}

/** Watches with `initial`, each on a client of its own. */
class Readers implements Disposable {
  caughtUp = 0;
  events = 0;
  readonly #watches = new DisposableStack();

  constructor(url: string, prefixAt: (at: number) => string) {
    for (let at = 0; at < WATCHES; at++) void this.#follow(connect(url), prefixAt(at));
  }

  async #follow(store: Connection, prefix: string): Promise<void> {
    for await (const { kind } of this.#watches.use(store.watch({ prefix, initial: true }))) {
      if (kind === "caught-up") this.caughtUp++;
      if (kind === "put") this.events++;
    }
  }

  [Symbol.dispose](): void {
    this.#watches.dispose();
  }
}
