/** `npm run bench -- capacity`: the disk, the memory and the long operations of a node with a large used store. */
import { existsSync } from "node:fs";
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { writeUsedStore } from "../../support/used-store.ts";
import { waitFor } from "../../support/wait.ts";
import { runClients, setStep } from "../cluster/clients.ts";
import { diskBytes, megabytes, memoryBytes, writtenBytes } from "../cluster/usage.ts";
import { PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn, type Program } from "../harness.ts";
import { line } from "../measure.ts";
import { statusOf } from "../recovery/systems.ts";
import { stop, text, type Server } from "../servers.ts";
import { concord, endOf, LONG_WAIT, secondsFor, startOn, untilScrubbed } from "./single.ts";

const USAGE = `Usage: npm run bench -- capacity [flags]
  --sizes=1000000            numbers of keys, such as 1000000,10000000
  --keep=FOLDER              keep the used stores there, for the next run
${PROGRAM_USAGE}`;

const WRITE_EVERY_MS = 100;
const WRITES_AT_ONCE = 20;

export function run(): Promise<void> {
  const readPlan = (args: string[]) => {
    const { values } = parseArgs({ args, options: { ...PROGRAM_FLAGS, sizes: { type: "string" }, keep: { type: "string" } } });
    return { ...programOf(values), sizes: sizesIn(values.sizes ?? "1000000"), keep: values.keep };
  };
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    for (const keys of plan.sizes) {
      console.log(`\n${keys.toLocaleString("en")} keys`);
      const [used, home] = [join(plan.keep ?? folder, `used-${keys}`), join(folder, String(keys))];
      if (!existsSync(used)) await writeUsedStore(used, { keys, valueBytes: 80 });
      await cp(used, join(home, "source"), { recursive: true });
      line("disk", megabytes(diskBytes(used)));
      await measure(plan, home, keys);
      await rm(home, { recursive: true });
    }
  });
}

async function measure(plan: Program, home: string, keys: number): Promise<void> {
  const starting = startOn(plan, join(home, "source"));
  line("start", await secondsFor(() => starting));
  const source = await starting;
  const [node, file] = [`--node=${source.url}`, join(home, "backup")];
  await report("scrub", [source], untilScrubbed(source));
  const target = await startOn(plan, join(home, "target"), source.url);
  const { hash } = await statusOf(source);
  await report(
    "refill",
    [source, target],
    waitFor("equal hashes", async () => (await statusOf(target)).hash === hash, LONG_WAIT),
  );
  const { bytesIn } = await waitFor("a receipt", async () => (await statusOf(target)).lastRepair);
  line("  received, and written to disk", `${megabytes(bytesIn)}, ${megabytes(writtenBytes(target))}`);
  await stop(target);
  await report("backup under writes", [source], writeDuring(source, keys, concord(plan, "backup", file, node)));
  await report("export", [source], concord(plan, "export", `--out=${join(home, "export.jsonl")}`, node));
  await stop(source);
  line("restore", await secondsFor(() => concord(plan, "restore", file, `--data=${join(home, "restored")}`)));
}

function writeDuring({ url }: Server, keys: number, work: Promise<void>): Promise<unknown> {
  const hasEnded = endOf(work);
  const someKeys = () => Array.from({ length: WRITES_AT_ONCE }, () => `order:${Math.floor(Math.random() * keys)}`);
  return Promise.all([work, runClients(url, () => (hasEnded() ? undefined : [setStep(someKeys())]), WRITE_EVERY_MS, 1)]);
}

async function report(what: string, servers: readonly Server[], work: Promise<unknown>): Promise<void> {
  const hasEnded = endOf(work);
  const peaksOf = async (server: Server): Promise<string> => {
    let [bytes, lagS] = [0, 0];
    while (!hasEnded()) {
      await sleep(500);
      bytes = Math.max(bytes, memoryBytes(server));
      lagS = Math.max(lagS, Number(/lag\w*\{quantile="1"\} (\S+)/.exec(await text(`${server.url}/metrics`))?.[1]));
    }
    return `${megabytes(bytes)}, longest recent pause ${Math.round(1_000 * lagS)} ms`;
  };
  const [seconds, ...peaks] = await Promise.all([secondsFor(() => work), ...servers.map(peaksOf)]);
  line(what, seconds, peaks.join("; "));
}
