/** `npm run bench -- absence`: what expired hashes cost while they wait for a dead member, beside a node without them. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Redis } from "ioredis";
import { waitFor } from "../../support/wait.ts";
import { command, keyAt, randomKey, runClients, setStep, type Step } from "../cluster/clients.ts";
import { cpuUs, diskBytes } from "../cluster/usage.ts";
import { positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { line, median } from "../measure.ts";
import { statusOf } from "../recovery/systems.ts";
import { stop, text, type Server } from "../servers.ts";
import { concord, LONG_WAIT, secondsFor, startOn } from "./single.ts";

const USAGE = `Usage: npm run bench -- absence [flags]\n  --hashes=300000            how many expire\n${PROGRAM_USAGE}`;
const LIVE_KEYS = 1_000;
const PIPELINE = 250;
const ROUNDS = 8;
const ROUND_MS = 1_500;
const IDLE_MS = 20_000;

export function run(): Promise<void> {
  const readPlan = (args: string[]) => {
    const { values } = parseArgs({ args, options: { ...PROGRAM_FLAGS, hashes: { type: "string", default: "300000" } } });
    return { ...programOf(values), hashes: positive("hashes", values.hashes) };
  };
  return runBenchmark(USAGE, readPlan, measure);
}

async function measure(plan: Program & { readonly hashes: number }, home: string): Promise<void> {
  const held = await withDeadMember(plan, join(home, "held"), plan.hashes);
  const plain = await withDeadMember(plan, join(home, "plain"), 0);
  const isHeld = async () => (await text(`${held.server.url}/metrics`)).includes(`{node="${held.dead}"} ${plan.hashes}`);
  await waitFor("all hashes to be held", isHeld, LONG_WAIT);
  const servers = [held.server, plain.server];
  const compare = (what: string, [a, b]: readonly number[], unit: string) =>
    line(what, `${a!.toFixed(1)} ${unit}`, `${b!.toFixed(1)} ${unit} without them; ratio ${(a! / b!).toFixed(2)}`);
  const steps: Record<string, () => Step> = {
    GET: () => ({ text: command("GET", randomKey(LIVE_KEYS)), lines: 2, expected: /^\$80/ }),
    SET: () => setStep([randomKey(LIVE_KEYS)]),
    HSET: () => ({ text: command("HSET", `h${randomKey(LIVE_KEYS)}`, "f", "1"), lines: 1, expected: /^:/ }),
  };
  console.log(`\nCPU time and disk of a node with ${plan.hashes.toLocaleString("en")} expired hashes`);
  compare("idle, per second", await Promise.all(servers.map((server) => cpuMsOf(server, () => sleep(IDLE_MS), IDLE_MS / 1_000))), "ms");
  compare("DBSIZE", await inTurns(servers, (server) => withRedis(server, 20, (redis) => redis.dbsize())), "ms");
  compare(
    "a whole SCAN",
    await inTurns(servers, (server) => withRedis(server, 1, (redis) => redis.scanStream({ count: 1_000 }).toArray())),
    "ms",
  );
  for (const [name, step] of Object.entries(steps)) compare(name, await inTurns(servers, (server) => usPerRequest(server, step)), "µs");
  for (const { url } of servers) await concord(plan, "compact", `--node=${url}`);
  compare(
    "disk",
    [held, plain].map(({ folder }) => diskBytes(folder) / 2 ** 20),
    "MiB",
  );
  await concord(plan, "forget", held.dead, `--node=${held.server.url}`);
  const isFreed = async () => (await statusOf(held.server)).keys <= 2 * LIVE_KEYS;
  line("freed after concord forget", await secondsFor(() => waitFor("the last sweep", isFreed, LONG_WAIT)));
  await stop(...servers);
}

/** The member dies after the hashes were written, and before they get their TTLs. */
async function withDeadMember(plan: Program, home: string, hashes: number) {
  const folder = join(home, "data");
  const server = await startOn(plan, folder);
  const member = await startOn(plan, join(home, "member"), server.url);
  await waitFor("the nodes to meet", async () => (await text(`${server.url}/status`)).includes('"alive"'));
  await runClients(
    server.url,
    pipelined(LIVE_KEYS, (at) => setStep([keyAt(at)])),
    0,
    1,
  );
  const counted = (words: (at: number) => string[]) => (at: number) => ({ text: command(...words(at)), lines: 1, expected: /^:/ });
  await runClients(
    server.url,
    pipelined(
      hashes,
      counted((at) => ["HSET", `session:${at}`, "user", String(at), "cart", "3"]),
    ),
    0,
    4,
  );
  await stop(member);
  await runClients(
    server.url,
    pipelined(
      hashes,
      counted((at) => ["PEXPIRE", `session:${at}`, "1000"]),
    ),
    0,
    4,
  );
  return { server, folder, dead: `node${new URL(member.url).port}` };
}

function pipelined(count: number, stepAt: (at: number) => Step): () => Step[] | undefined {
  let sent = 0;
  return () => {
    const steps = Array.from({ length: Math.min(PIPELINE, count - sent) }, () => stepAt(sent++));
    return steps.length === 0 ? undefined : [{ ...steps[0]!, text: steps.map((step) => step.text).join(""), lines: steps.length }];
  };
}

async function inTurns(servers: readonly Server[], figureOf: (server: Server) => Promise<number>): Promise<number[]> {
  const figures = servers.map((): number[] => []);
  for (let round = 0; round < ROUNDS; round++) for (const [at, server] of servers.entries()) figures[at]!.push(await figureOf(server));
  return figures.map(median);
}

async function cpuMsOf(server: Server, work: () => Promise<unknown>, units: number): Promise<number> {
  const beforeUs = cpuUs([server]);
  await work();
  return (cpuUs([server]) - beforeUs) / 1_000 / units;
}

async function withRedis(server: Server, times: number, request: (redis: Redis) => Promise<unknown>): Promise<number> {
  const redis = new Redis(Number(new URL(server.url).port));
  const repeat = async (): Promise<void> => {
    for (let left = times; left > 0; left--) await request(redis);
  };
  return cpuMsOf(server, repeat, times).finally(() => redis.disconnect());
}

async function usPerRequest(server: Server, step: () => Step): Promise<number> {
  const beforeUs = cpuUs([server]);
  const { requests } = await runClients(server.url, (elapsedMs) => (elapsedMs < ROUND_MS ? [step()] : undefined));
  return (cpuUs([server]) - beforeUs) / requests;
}
