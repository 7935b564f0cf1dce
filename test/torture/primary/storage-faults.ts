/** The faults of the voters' campaign that concern their folders and disks. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { backup } from "../../../cmd/commands/backup.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { VOTERS_FILE } from "../../../lib/storage/voter-record.ts";
import { WAL_FILE } from "../../../lib/storage/wal/wal-file.ts";
import { findWalRecords, firstSalt, WAL_HEADER_BYTES } from "../../../lib/storage/wal/wal-record.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { primaryOf } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { needTool } from "../tools.ts";
import { diskOf, settled } from "./cluster.ts";
import type { Fault } from "./faults.ts";

/** Longer than an election takes. */
const ELECTION_MS = 5_000;

const killAll = (nodes: readonly NodeProcess[]) => Promise.all(nodes.map((node) => node.end("SIGKILL")));
const startAll = (nodes: readonly NodeProcess[]) => Promise.all(nodes.map((node) => node.start()));

/** Flips one bit in the last record of a stopped node's WAL. */
export async function damageLastRecord({ options }: NodeProcess, offset = WAL_HEADER_BYTES): Promise<void> {
  const path = join(options.folder!, WAL_FILE);
  const wal = await readFile(path);
  wal[findWalRecords(wal, firstSalt(wal)).at(-1)!.at + offset]! ^= 1;
  await writeFile(path, wal);
}

/** The victim returns beside the voters that have missed the last writes. Together they would be a majority. */
export const DAMAGED_RECORD: Fault = {
  what: "killed, and its last record damaged",
  async begin({ primary, victim, others, prng }) {
    const missing = others.filter((node) => node !== primary).slice(0, others.length / 2);
    const holders = others.filter((node) => !missing.includes(node));
    await killAll(missing);
    await sleep(prng.between(500, 1_500));
    await killAll([victim, ...holders]);
    await damageLastRecord(victim, prng.below(2 * WAL_HEADER_BYTES));
    await startAll([victim, ...missing]);
    await sleep(ELECTION_MS);
    await startAll(holders);
    return () => undefined;
  },
};

/** The backup is taken when the primary can acknowledge nothing more, so the clients' histories go on. Needs `--cluster`. */
export const OLD_FOLDER: Fault = {
  what: "started on its folder from before a restore",
  async begin({ primary, victim, others }) {
    const nodes = [victim, ...others];
    const file = join(diskOf(victim), "backup");
    await killAll(nodes.filter((node) => node !== primary));
    await succeed(runCommand(backup, [file, `--node=${primary.url}`]));
    await killAll([primary]);
    for (const { options } of nodes) await rename(options.folder!, `${options.folder}-old`);
    await succeed(runCommand(restore, [file, `--data=${others[0]!.options.folder}`]));
    await startAll(nodes);
    await settled(nodes);
    await killAll(nodes);
    await swapFolders(victim);
    await startAll(nodes);
    return async () => {
      await killAll([victim]);
      await swapFolders(victim);
      await victim.start();
    };
  },
};

async function swapFolders({ options: { folder } }: NodeProcess): Promise<void> {
  await rename(folder!, `${folder}-new`);
  await rename(`${folder}-old`, folder!);
  await rename(`${folder}-new`, `${folder}-old`);
}

async function succeed(command: ReturnType<typeof runCommand>): Promise<void> {
  const { exitCode, failure } = await command;
  if (exitCode !== 0) throw new Error(failure);
}

/** The values take half of a disk of 64 MiB, so there is no room for their undo rows. */
export const OVERWRITTEN: Fault = {
  what: "away while half of its disk is overwritten",
  async begin({ primary, victim, others }) {
    await writeHalf(primary, 1);
    await settled([victim, ...others]);
    await victim.end("SIGKILL");
    await writeHalf(await primaryOf(others), 2);
    return () => victim.start();
  },
};

async function writeHalf({ url }: NodeProcess, fill: number): Promise<void> {
  for (let at = 0; at < 150; at++) {
    const response = await fetch(`${url}/v1/kv/half${at}`, { method: "PUT", body: Buffer.alloc(200_000, fill) });
    if (!response.ok) throw new Error(`a large value was refused: ${await response.text()}`);
  }
}

export const SLOW_SYNCS: Fault = {
  what: "killed while each sync takes a second",
  async begin({ victim, others }) {
    const undos = await Promise.all(others.map(slowSyncsOf));
    try {
      await victim.end("SIGKILL");
      await primaryOf(others);
    } finally {
      await Promise.all(undos.map((undo) => undo()));
    }
    return () => victim.start();
  },
};

/** The WAL is written with O_DSYNC, so its writes are its syncs. */
async function slowSyncsOf({ pid, options: { folder } }: NodeProcess): Promise<() => Promise<unknown>> {
  needTool("strace");
  const paths = [folder!, join(folder!, WAL_FILE), join(folder!, `.${VOTERS_FILE}`)].flatMap((path) => ["-P", path]);
  const calls = "fsync,fdatasync,pwrite64";
  const flags = ["-f", "-p", String(pid), ...paths, "-e", `trace=${calls}`, "-e", `inject=${calls}:delay_enter=1000000`, "-o", "/dev/null"];
  const tracer = spawn("strace", flags, { stdio: ["ignore", "ignore", "pipe"] });
  const ended = once(tracer, "exit");
  const [line] = (await once(tracer.stderr, "data")) as [Buffer];
  if (!line.includes("attached")) throw new Error(line.toString());
  return () => {
    tracer.kill();
    return ended;
  };
}
