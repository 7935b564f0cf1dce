/**
 * Disk faults: system calls that fail with EIO, ENOSPC and similar errors (injected by strace), slow syncs, and a small disk that fills up.
 *
 * When the disk fails, the node must exit with code 4 and recovery advice. When the disk is full, it must reject writes that do not fit and
 * keep running. When the disk is slow, it must still serve pings and reads. After a restart on a healthy disk, it must have every
 * acknowledged write.
 */
import { spawnSync } from "node:child_process";
import { cp, mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { PATIENCE_MS } from "../support/patience.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder, withTeardown, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { tryRequest } from "./clients.ts";
import { LineChild } from "./child.ts";
import { diskFault, type DiskFault } from "./disk-faults.ts";
import type { ImageReport, ImageTask } from "./power-child.ts";
import { playSeeds, type Seeds } from "./seeds.ts";
import { needTool } from "./tools.ts";

export interface DiskFigures {
  cases: number;
  /** The node exited with the expected code and message: while running (`stopped`) or at startup (`refused`). */
  stopped: number;
  refused: number;
  /** The node did not make the call often enough to trigger the fault. */
  notReached: number;
  slow: number;
  acknowledged: number;
  broken: string[];
}

const CHECKER = "test/torture/power-child.ts";
const WRITES = 60;
const VALUE_CHARS = 3_000;
/** Larger than a WAL record, so that some writes go directly to LMDB. */
const LARGE_CHARS = 300_000;
const LARGE_EVERY = 5;
const LAST_LINE =
  /^concord serve: (the node has stopped: )?(the (disk that holds .* is full|storage in .* failed) \(.*\): .* start this node again|the data in .* is damaged|too many files are open .* ulimit -n)/;

export async function run(seeds: Seeds): Promise<DiskFigures> {
  const { from, log } = seeds;
  needTool("strace");
  const figures: DiskFigures = { cases: 0, stopped: 0, refused: 0, notReached: 0, slow: 0, acknowledged: 0, broken: [] };
  const checker = new LineChild<ImageTask, ImageReport>(CHECKER);
  const runCase = async (what: string, body: (t: Teardown) => Promise<string | undefined>): Promise<string | undefined> => {
    const problem = await withTeardown(body);
    figures.cases++;
    return problem && `${what}: ${problem}`;
  };
  await withTeardown(async (t) => {
    t.teardown(() => checker.end());
    const fixture: Fixture = { figures, checker, filled: await fillFolder(t) };
    const play = (seed: number): Promise<string | undefined> => {
      const fault = diskFault(seed);
      return runCase(fault.what, (each) => (fault.isSlow ? playSlow(each, fault, fixture) : playFailing(each, fault, fixture)));
    };
    figures.broken = await playSeeds(seeds, play, { areIndependent: true });
    const problem = await runCase("a disk that is really full", (each) => playFull(each, fixture, log));
    if (problem === undefined) return;
    figures.broken.push(problem);
    log(problem);
  });
  const { cases, stopped, refused, notReached, slow, acknowledged, broken } = figures;
  log(
    `${cases} disk faults from seed ${from}: ${stopped} stopped the node, ${refused} prevented its start, ${slow} were slow, ${notReached} were not ` +
      `triggered; ${acknowledged} acknowledged writes checked; ${broken.length} violations`,
  );
  return figures;
}

/** State shared by all cases. */
interface Fixture {
  readonly figures: DiskFigures;
  /** Reads a data folder after the fault. */
  readonly checker: LineChild<ImageTask, ImageReport>;
  /** A folder with one key, to be copied. */
  readonly filled: string;
}

async function playFailing(t: Teardown, fault: DiskFault, fixture: Fixture): Promise<string | undefined> {
  const { node, trace } = await prepare(t, fault.isFresh ? undefined : fixture.filled);
  await node.launch({ wrap: fault.wrap(node.options.folder!, trace) });
  const acknowledged = await writeUntilItStops(node);
  const isThere = (await node.status()) !== undefined;
  if (isThere && !(await readFile(trace, "utf8")).includes("(INJECTED)")) {
    fixture.figures.notReached++;
    await node.end("SIGKILL");
    return await checkAcknowledged(node, acknowledged, fixture);
  }
  return (await checkExit(node, acknowledged, fixture.figures)) ?? (await checkAcknowledged(node, acknowledged, fixture));
}

/** The node must exit by itself. */
async function checkExit(node: NodeProcess, acknowledged: readonly string[], figures: DiskFigures): Promise<string | undefined> {
  const exit = await Promise.race([node.exited, sleep(PATIENCE_MS)]);
  if (exit === undefined) return `the node is still running; its last line: ${node.lines.at(-1) ?? "none"}`;
  if (exit.code !== 4) return `exit code ${exit.code}, ${exit.signal}: ${node.lines.slice(-5).join(" / ")}`;
  if (!node.lastLines.some((line) => LAST_LINE.test(line))) return `its last line has no recovery advice: ${node.lastLines.join(" / ")}`;
  if (acknowledged.length > 0 || node.lines.some((line) => line.includes("listens on"))) figures.stopped++;
  else figures.refused++;
  return undefined;
}

async function playSlow(t: Teardown, fault: DiskFault, fixture: Fixture): Promise<string | undefined> {
  const { node, trace } = await prepare(t, fixture.filled);
  await node.start({ wrap: fault.wrap(node.options.folder!, trace) });
  let answered = 0;
  const acknowledged: string[] = [];
  for (let i = 0; i < 5; i++) {
    let isWritten = false;
    const writing = write(node, `slow${i}`).then((ok) => {
      isWritten = true;
      if (ok) acknowledged.push(`slow${i}`);
    });
    while (!isWritten) {
      const ping = await tryRequest(`${node.url}/ping`, "GET", {}, undefined, PATIENCE_MS);
      const read = await tryRequest(`${node.url}/store/key?key=before`, "GET", {}, undefined, PATIENCE_MS);
      if (ping?.status !== 200 || read?.status !== 200) return "a ping or a read was not answered";
      if (!isWritten) answered++;
    }
    await writing;
  }
  fixture.figures.slow++;
  if (acknowledged.length < 5) return `only ${acknowledged.length} of 5 writes were acknowledged`;
  if (answered < 5) return `only ${answered} pings and reads were answered while 5 writes waited for the disk`;
  await node.end("SIGKILL");
  return checkAcknowledged(node, acknowledged, fixture);
}

/** Uses a 16 MiB file system, or a file size limit without the privilege to mount one. */
async function playFull(t: Teardown, fixture: Fixture, log: (line: string) => void): Promise<string | undefined> {
  const { node } = await prepare(t, undefined);
  const folder = node.options.folder!;
  await mkdir(folder, { recursive: true });
  const mounted = spawnSync("mount", ["-t", "tmpfs", "-o", "size=16m", "tmpfs", folder]);
  if (mounted.status === 0) t.teardown(() => spawnSync("umount", ["-l", folder]));
  else log("cannot mount a small file system; using a file size limit instead");
  t.teardown(() => node.end("SIGKILL"));
  const limit = ["sh", "-c", 'ulimit -f 6144 && exec "$@"', "sh"];
  await node.start(mounted.status === 0 ? {} : { wrap: limit });
  const acknowledged = await writeUntilItStops(node, 2_000);
  if (mounted.status !== 0)
    return (await checkExit(node, acknowledged, fixture.figures)) ?? (await checkAcknowledged(node, acknowledged, fixture));
  const problem = await checkFullDisk(node, acknowledged);
  if (problem !== undefined) return problem;
  await node.end("SIGKILL");
  return checkAcknowledged(node, acknowledged, fixture);
}

/**
 * On a full disk, reads and deletes must work, and deletes must free space for a large value. Removes the deleted keys from `acknowledged`.
 */
async function checkFullDisk(node: NodeProcess, acknowledged: string[]): Promise<string | undefined> {
  const isThere = await tryRequest(`${node.url}/store/key?key=${acknowledged[0]}`, "GET", {}, undefined, PATIENCE_MS);
  if (isThere?.status !== 200) return "a node whose disk is full does not answer a read";
  while (acknowledged.length > 3) {
    const response = await tryRequest(`${node.url}/v1/kv/${acknowledged.pop()}`, "DELETE", {}, undefined, PATIENCE_MS);
    if (response?.status !== 200) return `a node whose disk is full answers a deletion with ${response?.status}`;
  }
  const large = `k${LARGE_EVERY - 1}`;
  if (!(await write(node, large))) return "after the deletions there is no space for a large value";
  acknowledged.push(large);
  return undefined;
}

/** `filled`: a folder to copy as the initial data. */
async function prepare(t: Teardown, filled: string | undefined): Promise<{ readonly node: NodeProcess; readonly trace: string }> {
  const home = await temporaryFolder(t);
  const port = await freePort();
  const folder = join(home, "data");
  if (filled !== undefined) await cp(filled, folder, { recursive: true });
  return { node: new NodeProcess(t, port, { name: "node", folder }), trace: join(home, "trace") };
}

async function fillFolder(t: Teardown): Promise<string> {
  const { node } = await prepare(t, undefined);
  await node.start();
  await write(node, "before");
  await node.end("SIGTERM");
  return node.options.folder!;
}

async function writeUntilItStops(node: NodeProcess, writes = WRITES): Promise<string[]> {
  let hasExited = false;
  void node.exited.then(() => (hasExited = true));
  await waitFor("the node to answer or to end", async () => hasExited || (await tryRequest(`${node.url}/ping`, "GET", {})) !== undefined, {
    nodes: [node],
    withinMs: 60_000,
  });
  const acknowledged: string[] = [];
  for (let i = 0; i < writes && !hasExited; i++) {
    if (!(await write(node, `k${i}`))) break;
    acknowledged.push(`k${i}`);
  }
  return acknowledged;
}

async function write(node: NodeProcess, key: string): Promise<boolean> {
  const response = await tryRequest(`${node.url}/store`, "POST", {}, JSON.stringify({ key, value: valueOf(key) }), PATIENCE_MS);
  return response?.status === 200;
}

function valueOf(key: string): string {
  const isLarge = (Number(/\d+$/.exec(key)?.[0] ?? 0) + 1) % LARGE_EVERY === 0;
  return key.repeat(Math.ceil((isLarge ? LARGE_CHARS : VALUE_CHARS) / key.length));
}

/** Restarts the node on a healthy disk and checks the acknowledged writes. */
async function checkAcknowledged(
  node: NodeProcess,
  acknowledged: readonly string[],
  { checker, figures }: Fixture,
): Promise<string | undefined> {
  const report = await checker.request({ folder: node.options.folder!, keys: acknowledged });
  if (report === undefined) return "the node crashed on restart";
  if (report.refused !== undefined) return `the node does not restart: ${report.refused}`;
  for (const [i, key] of acknowledged.entries()) {
    const value = report.values[i];
    if (value !== valueOf(key)) return `${key} was acknowledged and is ${value === null ? "lost" : "not what was written"}`;
    figures.acknowledged++;
  }
  return undefined;
}
