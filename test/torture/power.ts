/**
 * Simulated power loss. strace records a node's disk operations, and power-image.ts builds possible disk states from the recording. A node
 * started on such an image must have every write acknowledged before the power loss, no partial batch, and no value that was never written.
 */
import { mkdir, realpath, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { Prng } from "../../lib/sim/prng.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder, withTeardown, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { LineChild } from "./child.ts";
import type { ImageReport, ImageTask } from "./power-child.ts";
import { imageAt, type Image } from "./power-image.ts";
import { writeLoad, type Load } from "./power-load.ts";
import { readTrace, TRACED, type DiskEvent } from "./power-trace.ts";
import { playSeeds, type Seeds } from "./seeds.ts";
import { needTool } from "./tools.ts";

const CHILD = "test/torture/power-child.ts";
/** The number of images per recording, and of writes per writer. */
const IMAGES_PER_RECORDING = 500;
const WRITES_PER_WRITER = 40;
/** The fraction of images taken during startup, when files are still being created or are empty. */
const EARLY_SHARE = 0.15;

export interface PowerFigures {
  images: number;
  /** Images that lack some unsynced data. */
  torn: number;
  answers: number;
  broken: string[];
}

interface Recording extends Load {
  readonly events: readonly DiskEvent[];
}

export async function run(seeds: Seeds): Promise<PowerFigures> {
  const { from, log } = seeds;
  needTool("strace");
  const figures: PowerFigures = { images: 0, torn: 0, answers: 0, broken: [] };
  await withTeardown(async (t) => {
    const child = new LineChild<ImageTask, ImageReport>(CHILD);
    t.teardown(() => child.end());
    const home = await temporaryFolder(t);
    let recording: Recording | undefined;
    let recorded = -1;
    const play = async (seed: number): Promise<string | undefined> => {
      // Depends only on the seed, so that an image can be reproduced.
      const record = Math.floor(seed / IMAGES_PER_RECORDING);
      if (record !== recorded || recording === undefined) recording = await recordNode(t, record);
      recorded = record;
      return checkImage(child, join(home, "image"), recording, seed, figures);
    };
    figures.broken = await playSeeds(seeds, play, { areIndependent: true });
  });
  const { images, torn, answers, broken } = figures;
  log(
    `${images} images after a power loss from seed ${from}: ${torn} with some sectors missing, ` +
      `${answers} acknowledged writes checked; ${broken.length} violations`,
  );
  return figures;
}

/** Records one run of a node, starting with an empty folder. */
async function recordNode(t: Teardown, seed: number): Promise<Recording> {
  const folder = await realpath(await temporaryFolder(t));
  const trace = join(folder, "trace");
  const data = join(folder, "data");
  const port = await freePort();
  const node = new NodeProcess(t, port, { name: "node", folder: data });
  const wrap = ["strace", "-D", "-f", "-y", "-xx", "--seccomp-bpf", "-s", "100000000", "-e", `trace=${TRACED}`, "-e", "signal=none"];
  await node.start({ wrap: [...wrap, "-o", trace] });
  // The compaction replaces the data file during the load.
  const [load] = await Promise.all([writeLoad(node.url, seed, WRITES_PER_WRITER), compactToEnd(node)]);
  const exit = await node.end("SIGTERM");
  if (exit.code !== 0) throw new Error(`the recorded node ended with ${exit.code}: ${node.lines.join("\n")}`);
  const events = await readTrace(trace, data);
  const acknowledged = events.filter(({ kind }) => kind === "response").length;
  if (acknowledged === 0 || !events.some(({ kind }) => kind === "sync"))
    throw new Error(`strace recorded ${events.length} events, ${acknowledged} responses`);
  await rm(folder, { recursive: true });
  return { ...load, events };
}

async function compactToEnd({ client }: NodeProcess): Promise<void> {
  await client.compact();
  await waitFor("the compaction", async () => {
    const { last } = (await client.status()).compaction ?? {};
    if (last?.why !== undefined) throw new Error(`the data file was not compacted: ${last.why}`);
    return last;
  });
}

async function checkImage(
  child: LineChild<ImageTask, ImageReport>,
  folder: string,
  recording: Recording,
  seed: number,
  figures: PowerFigures,
): Promise<string | undefined> {
  const { events, steps, together } = recording;
  const prng = new Prng(`power image ${seed}`);
  const cut = prng.chance(EARLY_SHARE) ? prng.below(Math.min(60, events.length)) : prng.below(events.length);
  const image = imageAt(events, cut, prng);
  await writeImage(folder, image);
  figures.images++;
  if (image.kept < image.unsynced) figures.torn++;
  const keys = [...steps.keys()];
  const report = await child.request({ folder, keys });
  if (report === undefined) return `cut at event ${cut}: the node crashed on it`;
  if (report.refused !== undefined) return `cut at event ${cut}: the node refused to start: ${report.refused}`;
  if (report.warnings.length > 0) return `cut at event ${cut}: ${report.warnings[0]}`;
  const acknowledged = acknowledgedBefore(events, cut);
  for (const count of acknowledged.values()) figures.answers += count;
  const shown = new Map(keys.map((key, i) => [key, report.values[i] ?? undefined]));
  return findViolation(shown, acknowledged, { steps, together });
}

async function writeImage(folder: string, { files }: Image): Promise<void> {
  await rm(folder, { recursive: true, force: true });
  await mkdir(folder);
  for (const [name, content] of files) {
    await mkdir(dirname(join(folder, name)), { recursive: true });
    await writeFile(join(folder, name), content);
  }
}

/** The number of acknowledged writes for each key. */
function acknowledgedBefore(events: readonly DiskEvent[], cut: number): Map<string, number> {
  const counts = new Map<string, number>();
  for (const event of events.slice(0, cut)) {
    if (event.kind !== "response") continue;
    for (const key of event.keys) counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  return counts;
}

/** Each key must have the value of its last acknowledged write or of a later one. */
function findViolation(
  shown: ReadonlyMap<string, string | undefined>,
  acknowledged: ReadonlyMap<string, number>,
  load: Load,
): string | undefined {
  const brief = (value: string | undefined): string => (value === undefined ? "nothing" : value.slice(0, 30));
  for (const [key, list] of load.steps) {
    const states = [undefined, ...list].slice(acknowledged.get(key) ?? 0);
    const value = shown.get(key);
    if (!states.includes(value))
      return `${key} shows ${brief(value)}; ${acknowledged.get(key) ?? 0} writes were acknowledged, the last with ${brief(states[0])}`;
  }
  const partial = load.together.find((keys) => new Set(keys.map((key) => shown.get(key))).size > 1);
  return partial === undefined ? undefined : `a batch is partial: ${partial.map((key) => `${key} ${brief(shown.get(key))}`).join(", ")}`;
}
