/**
 * Stands in for lib/storage/lmdb/probe-child.ts in the processes of `npm test` (.ci/test-processes.mjs), which open some hundred folders each: one child looks at all of
 * them, in turn, and another one goes on when a file has killed it. To start one for each took half of the time of the tests of the storage. A node does.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { createRequire } from "node:module";
import { CHILD, type Ending } from "../../lib/storage/lmdb/probe-child.ts";

/** Each line names a folder. What was opened for it is closed before the answer, as when a process ends. */
const CHILD_FOR_ALL = `
const fs = require("node:fs");
const look = new Function("require", "process", ${JSON.stringify(CHILD)});
require("node:readline").createInterface({ input: process.stdin }).on("line", async (line) => {
  const [lmdb, folder, readMs] = JSON.parse(line);
  const [databases, files] = [[], []];
  const kept = (list, one) => (list.push(one), one);
  const modules = {
    [lmdb]: { open: (options) => kept(databases, require(lmdb).open(options)) },
    "node:fs": { ...fs, openSync: (path) => kept(files, fs.openSync(path)) },
  };
  let output = "";
  look((name) => modules[name], { argv: ["node", lmdb, folder, readMs], pid: process.pid, stdout: { write: (text) => (output += text) } });
  for (const database of databases) await database.close();
  for (const file of files) fs.closeSync(file);
  process.stdout.write(JSON.stringify(output) + "\\n");
});`;

interface Child {
  readonly process: ChildProcess;
  readonly closed: Promise<readonly [number | null, NodeJS.Signals | null]>;
}

const lmdb = createRequire(import.meta.url).resolve("lmdb");
let child: Child | undefined;
let turn: Promise<unknown> = Promise.resolve();

export function readInChild(folder: string, readMs: number): Promise<Ending> {
  const ending = turn.then(() => ask(folder, readMs));
  turn = ending;
  return ending;
}

async function ask(folder: string, readMs: number): Promise<Ending> {
  child ??= start();
  const { process: asked, closed } = child;
  // It keeps this process only while it is waited for.
  for (const one of handlesOf(asked)) one.ref();
  const answered = lineOf(asked);
  asked.stdin!.write(`${JSON.stringify([lmdb, folder, String(readMs)])}\n`);
  const ending = await Promise.race([answered, closed]);
  for (const one of handlesOf(asked)) one.unref();
  if (typeof ending === "string") return { exitCode: 0, signal: null, output: JSON.parse(ending) as string, complaints: "" };
  child = undefined;
  return { exitCode: ending[0], signal: ending[1], output: "", complaints: "" };
}

function start(): Child {
  const { NODE_OPTIONS: _, ...env } = process.env;
  const started = spawn(process.execPath, ["-e", CHILD_FOR_ALL], { env, stdio: ["pipe", "pipe", "ignore"] });
  started.stdin.on("error", () => undefined);
  started.stdout.setEncoding("utf8");
  return { process: started, closed: new Promise((resolve) => started.once("close", (code, signal) => resolve([code, signal]))) };
}

function lineOf({ stdout }: ChildProcess): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    const take = (chunk: string): void => {
      text += chunk;
      if (!text.endsWith("\n")) return;
      stdout!.off("data", take);
      resolve(text);
    };
    stdout!.on("data", take);
  });
}

interface Handle {
  ref(): unknown;
  unref(): unknown;
}

function handlesOf(process: ChildProcess): Handle[] {
  return [process, process.stdin, process.stdout] as unknown as Handle[];
}
