/** `npm run bench -- background`: how much of its rate one client keeps beside a node's background work, and how long that work takes. */
import { randomBytes } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { waitFor } from "../../support/wait.ts";
import { command, keyAt, runClients, setStep } from "../cluster/clients.ts";
import { PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { line } from "../measure.ts";
import { statusOf } from "../recovery/systems.ts";
import { stop, text, type Server } from "../servers.ts";
import { concord, endOf, secondsFor, startOn, untilScrubbed } from "./single.ts";

const STORES = [
  { keys: 100_000, bytes: 80 },
  { keys: 400, bytes: 500_000 },
];
type Contents = (typeof STORES)[number];

const PIPELINE_BYTES = 32_000;
const READ = { text: command("GET", "probe"), lines: 2, expected: /^\$80/ };

export function run(): Promise<void> {
  const readPlan = (args: string[]) => programOf(parseArgs({ args, options: PROGRAM_FLAGS }).values);
  return runBenchmark(`Usage: npm run bench -- background [flags]\n${PROGRAM_USAGE}`, readPlan, async (plan, folder) => {
    for (const contents of STORES) {
      console.log(`\n${contents.keys.toLocaleString("en")} values of ${contents.bytes.toLocaleString("en")} bytes`);
      await measure(plan, join(folder, String(contents.keys)), contents);
    }
  });
}

async function measure(plan: Program, home: string, contents: Contents): Promise<void> {
  const [folder, file] = [join(home, "data"), join(home, "backup")];
  const first = await startOn(plan, folder);
  const fillMs = await fill(first, contents);
  await stop(first);
  const server = await startOn(plan, folder);
  const afterStart = await readBeside(server, untilScrubbed(server));
  const alone = await readBeside(server, sleep(2_000));
  const print = (what: string, { rate, seconds, livezMs }: typeof alone) =>
    line(`${what}, beside a client`, seconds, `it keeps ${Math.round((100 * rate) / alone.rate)} %; /livez within ${livezMs} ms`);
  print("scrub after a start", afterStart);
  for (const args of [["scrub"], ["compact"], ["backup", file]]) {
    const work = () => rm(file, { force: true }).then(() => concord(plan, ...args, `--node=${server.url}`));
    print(args[0]!, await readBeside(server, work()));
    line("  without clients", await secondsFor(work));
  }
  line("restore", await secondsFor(() => concord(plan, "restore", file, `--data=${join(home, "restored")}`)));
  await stop(server);
  // After a restart, a single node removes nothing for ten minutes.
  const fresh = await startOn(plan, join(home, "expiring"));
  const expiryMs = Math.ceil(Date.now() + 2 * fillMs + 3_000);
  await fill(fresh, contents, "PXAT", String(expiryMs));
  await readBeside(fresh, sleep(expiryMs - Date.now()));
  const keys = async () => (await statusOf(fresh)).keys;
  await waitFor("the first sweep", async () => (await keys()) <= contents.keys);
  print(
    "expiry",
    await readBeside(
      fresh,
      waitFor("the last sweep", async () => (await keys()) === 1),
    ),
  );
  await stop(fresh);
}

/** Resolves with the time that it took. */
async function fill({ url }: Server, { keys, bytes }: Contents, ...options: readonly string[]): Promise<number> {
  const beganMs = performance.now();
  let written = 0;
  const set = () => command("SET", keyAt(written++), randomBytes((3 * bytes) / 4).toString("base64url"), ...options);
  const next = () => {
    const lines = Math.min(Math.ceil(PIPELINE_BYTES / bytes), keys - written);
    return lines === 0 ? undefined : [{ ...setStep([]), text: Array.from({ length: lines }, set).join(""), lines }, setStep(["probe"])];
  };
  await runClients(url, next, 0, 4);
  return performance.now() - beganMs;
}

async function readBeside({ url }: Server, work: Promise<unknown>) {
  const hasEnded = endOf(work);
  const slowestLivez = async (): Promise<number> => {
    let slowestMs = 0;
    for (; !hasEnded(); await sleep(50)) {
      const askedMs = performance.now();
      await text(`${url}/livez`);
      slowestMs = Math.max(slowestMs, performance.now() - askedMs);
    }
    return Math.ceil(slowestMs);
  };
  const reads = runClients(url, () => (hasEnded() ? undefined : [READ]), 0, 1);
  const [seconds, { rate }, livezMs] = await Promise.all([secondsFor(() => work), reads, slowestLivez()]);
  return { seconds, rate, livezMs };
}
