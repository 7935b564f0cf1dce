/** Helpers for disk tests: temporary folders, corruption, a small disk, and child processes. */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { ExecutionContext } from "ava";
import { open } from "lmdb";
import type { ErrorCode } from "../../lib/core/errors.ts";
import type { Storage } from "../../lib/core/ports.ts";
import type { FullDiskReport } from "../contract/full-disk.ts";
import type { StorageEngine } from "../contract/storage-engine.ts";
import { testWithSmallDisk, withSmallDisk } from "../support/conditions.ts";
import { scriptOf } from "../support/launch.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { OPEN, type ChildLine, type DiskEngine } from "./child.ts";

const CHILD = [process.execPath, ...scriptOf("test/storage/engine-child.ts")];
/** Fits about 200 batches of `fill`. */
const SMALL_DISK_BYTES = 4 * 1024 * 1024;

/** A folder-based engine for the contract tests. */
export function folderEngine(name: string, engine: DiskEngine): StorageEngine {
  return {
    name,
    modelRuns: 25,
    async open(t) {
      const folder = join(await temporaryFolder(t), "data");
      let storage = await OPEN[engine]({ folder });
      t.teardown(() => storage.close());
      const reopen = async (): Promise<Storage> => {
        await storage.close();
        return (storage = await OPEN[engine]({ folder }));
      };
      return {
        storage,
        reopen,
        async tamper(key, change) {
          await storage.close();
          await tamper(folder, key, change);
          return reopen();
        },
      };
    },
    testFullDisk: testWithSmallDisk,
    fillDisk: (t) => fillSmallDisk(t, engine),
  };
}

/** Corrupts a record of a closed storage. */
export async function tamper(folder: string, key: string, change: (record: Buffer) => Buffer): Promise<void> {
  const options = { path: folder, encoding: "binary", keyEncoding: "binary", maxDbs: 1, overlappingSync: false } as const;
  const database = open<Buffer, Buffer>(options);
  const name = Buffer.from(key, "latin1");
  await database.put(name, change(database.get(name) ?? Buffer.alloc(0)));
  await database.close();
}

export interface Child {
  readonly process: ChildProcess;
  /** The child's next line; undefined after it has exited. */
  next(): Promise<ChildLine | undefined>;
  kill(): Promise<void>;
}

export function startChild(
  t: ExecutionContext,
  what: string,
  folder: string,
  engine: DiskEngine = "disk",
  wrapper: readonly string[] = [],
): Child {
  const [command = "", ...args] = [...wrapper, ...CHILD, what, folder, engine];
  const child = spawn(command, args, { stdio: ["ignore", "pipe", "pipe"] });
  let complaints = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (complaints += text));
  const ended = once(child, "close");
  // Buffer the lines here, because readline's iterator can end before the last lines of a killed process.
  const said: string[] = [];
  let wake = (): void => undefined;
  let isOver = false;
  const lines = createInterface({ input: child.stdout });
  lines.on("line", (line) => {
    said.push(line);
    wake();
  });
  lines.on("close", () => {
    isOver = true;
    wake();
  });
  const kill = async (): Promise<void> => {
    child.kill("SIGKILL");
    await ended;
  };
  t.teardown(kill);
  return {
    process: child,
    kill,
    async next() {
      while (said.length === 0 && !isOver) await new Promise<void>((resolve) => (wake = resolve));
      const line = said.shift();
      if (line !== undefined) return JSON.parse(line) as ChildLine;
      await ended;
      if (child.exitCode !== 0 && child.signalCode !== "SIGKILL") t.log(complaints);
      return undefined;
    },
  };
}

/** Fills a 4 MB tmpfs that only the child process can see. */
async function fillSmallDisk(
  t: ExecutionContext,
  engine: DiskEngine,
): Promise<{ readonly report: FullDiskReport; readonly code: ErrorCode }> {
  const folder = await temporaryFolder(t);
  return { report: await fillIn(t, engine, folder, withSmallDisk(folder, SMALL_DISK_BYTES)), code: "disk-full" };
}

/** Fills a file up to a size limit, which LMDB reports as an I/O error. */
export async function fillUnderLimit(t: ExecutionContext, engine: DiskEngine): Promise<FullDiskReport> {
  // The unit is 512 or 1,024 bytes, depending on the shell. A limit inside a page always cuts a write short.
  const limit = `ulimit -f ${SMALL_DISK_BYTES / 1024 + 1} && exec "$@"`;
  return fillIn(t, engine, await temporaryFolder(t), ["sh", "-c", limit, "sh"]);
}

async function fillIn(t: ExecutionContext, engine: DiskEngine, folder: string, wrapper: readonly string[]): Promise<FullDiskReport> {
  const child = startChild(t, "fill", join(folder, "data"), engine, wrapper);
  const said: ChildLine[] = [];
  for (let line = await child.next(); line !== undefined; line = await child.next()) said.push(line);
  const last = said.at(-1);
  t.deepEqual(said.slice(0, -1), [{ open: true }]);
  if (last === undefined || !("full" in last)) return t.fail(`it said ${JSON.stringify(said)}`);
  t.is(child.process.exitCode, 0);
  return last.full;
}
