/** The child process that test-reads a data file (probe.ts): its script, and how it is started. */
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { CORRUPTED, storageError } from "../failure.ts";

/** Far more than the child prints. */
const OUTPUT_BYTES_MAX = 65_536;

/**
 * Address space, not memory or disk. lmdb doubles the map when the file outgrows it, but keeps the old map, so most stores should never
 * reach this size. A 32-bit process has 2 to 3 GiB for all its maps.
 */
export const MAP_BYTES = (process.arch === "arm" || process.arch === "ia32" ? 0.5 : 16) * 1024 ** 3;

/** Must be in both meta pages. If one were lost, LMDB would use the other and silently drop the last batch. */
const META_MAGIC = "dec0efbe";

/**
 * Runs with `node -e`, so it works both from source and from the built package. Arguments: the lmdb module, the folder, and the time limit
 * in milliseconds.
 */
export const CHILD = `
const { openSync, fstatSync, readSync } = require("node:fs");
const [, lmdb, folder, readMs] = process.argv;
let last;
const report = (finding) => process.stdout.write(JSON.stringify(finding));
try {
  const database = require(lmdb).open({ path: folder, noSubdir: false, readOnly: true, encoding: "binary", keyEncoding: "binary", maxDbs: 1, mapSize: ${MAP_BYTES} });
  const readers = database.readerList().split("\\n").map((line) => parseInt(line, 10));
  const holders = readers.filter((pid) => pid > 0 && pid !== process.pid);
  if (holders.length === 0) {
    const { pageSize, lastPageNumber } = database.getStats();
    const file = openSync(folder + "/data.mdb");
    for (const page of [0, 1]) {
      const head = Buffer.alloc(32);
      readSync(file, head, 0, head.length, page * pageSize);
      if (!head.includes("${META_MAGIC}", 0, "hex")) throw Object.assign(new Error("meta page " + page + " is lost"), { code: ${CORRUPTED} });
    }
    const short = fstatSync(file).size < (lastPageNumber + 1) * pageSize;
    for (const { value } of database.getRange({ reverse: true, limit: 100 })) value.length;
    const deadline = Date.now() + Number(readMs);
    for (const { key, value } of database.getRange()) {
      // The last byte lies beyond the file when the size is wrong.
      value.length > 0 && value[value.length - 1];
      if (last !== undefined && Buffer.compare(last, key) >= 0) throw Object.assign(new Error("keys out of order"), { code: ${CORRUPTED} });
      last = key;
      if (!short && Date.now() > deadline) break;
    }
  }
  report({ holders });
} catch (error) {
  report({ message: error.message, code: error.code });
}
`;

export interface Ending {
  readonly exitCode: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly output: string;
  readonly complaints: string;
}

/** Returns the child's exit status and output. */
export function readInChild(folder: string, readMs: number, giveUpMs: number): Promise<Ending> {
  const lmdb = createRequire(import.meta.url).resolve("lmdb");
  // The child must not inherit loaders or debuggers.
  const { NODE_OPTIONS: _, ...env } = process.env;
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, ["-e", CHILD, lmdb, folder, String(readMs)], {
      env,
      stdio: ["ignore", "pipe", "pipe"],
      timeout: giveUpMs,
      killSignal: "SIGKILL",
      windowsHide: true,
    });
    let output = "";
    let complaints = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => (output = (output + text).slice(0, OUTPUT_BYTES_MAX)));
    child.stderr.setEncoding("utf8").on("data", (text: string) => (complaints = (complaints + text).slice(0, OUTPUT_BYTES_MAX)));
    child.on("error", (error) => reject(storageError(folder, error)));
    child.on("close", (exitCode, signal) => resolve({ exitCode, signal, output, complaints }));
  });
}
