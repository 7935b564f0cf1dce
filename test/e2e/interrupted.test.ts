/**
 * The commands that write files, killed before each system call that changes a folder or syncs it. strace sends the signal. For power
 * cuts, the trace of a whole run must show that each file is synced before it gets its name, and each name before the command ends.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, statSync } from "node:fs";
import { mkdir, readdir, readFile, realpath, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { createNode } from "../../lib/server/embedded.ts";
import { runCommand } from "../cmd/terminal.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { pairs, putAll, startProcessCluster } from "../support/process-clusters.ts";
import { plainEnvironment, type NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { keysIn } from "../torture/backup-checks.ts";
import { needTool } from "../torture/tools.ts";

needTool("strace");

const KEYS = 300;

/** Each list has the names of one call on all architectures. */
const CALLS = ["mkdir,?mkdirat", "fsync", "link,?linkat", "rename,?renameat,?renameat2", "unlink,?unlinkat", "rmdir"].map(
  (one) => `?${one}`,
);

/** strace counts the calls of each thread, so all must come from one. It would also see the files of Node's compile cache. */
const env = { ...plainEnvironment(), UV_THREADPOOL_SIZE: "1", NODE_DISABLE_COMPILE_CACHE: "1" };

const killAt = (calls: string, when: number): string[] => ["-e", `trace=${calls}`, "-e", `inject=${calls}:signal=KILL:when=${when}`];

/** Resolves with whether the command has succeeded. */
async function succeeds(flags: readonly string[], argv: readonly string[]): Promise<boolean> {
  const child = spawn("strace", ["-f", ...flags, process.execPath, ...MAIN, ...argv], { cwd: ROOT, env, stdio: "ignore" });
  return (await once(child, "exit"))[0] === 0;
}

interface Subject {
  readonly argv: readonly string[];
  /** Makes the old state. */
  readonly reset: () => Promise<unknown>;
  /** Names the state, and throws if it is neither the old one, the new one nor a refusal. */
  readonly inspect: () => Promise<string>;
}

/** Resolves with the states that the kills have left. */
async function interrupt(t: ExecutionContext, { argv, reset, inspect }: Subject): Promise<string[]> {
  const log = join(await temporaryFolder(t), "trace");
  await reset();
  t.true(await succeeds(["-y", "-o", log, "-e", `trace=${CALLS.join()},fdatasync,write,pwrite64,writev`], argv));
  const trace = await readFile(log, "utf8");
  t.deepEqual(unsyncedIn(trace), []);
  t.is(await inspect(), "new");
  const states = new Set<string>();
  for (const calls of CALLS.filter((names) => new RegExp(` (${names.replaceAll("?", "").replaceAll(",", "|")})\\(`).test(trace))) {
    for (let when = 1; ; when++) {
      await reset();
      if (await succeeds(["-o", "/dev/null", ...killAt(calls, when)], argv)) break;
      states.add(await inspect());
    }
  }
  return [...states].sort();
}

/** What a power cut after the end could undo. */
function unsyncedIn(trace: string): string[] {
  const dirty = new Set<string>();
  const names = new Set<string>();
  const problems: string[] = [];
  for (const [, call = "", rest = ""] of trace.matchAll(/^\d+ +(\w+)\((.*)$/gm)) {
    const open = /^\d+<([^>]*)>/.exec(rest)?.[1] ?? "";
    const [from = "", to = from] = Array.from(rest.matchAll(/"([^"]*)"/g), ([, path]) => path);
    if (call.includes("write")) dirty.add(open);
    if (call.endsWith("sync")) dirty.delete(open);
    if (call.endsWith("sync")) for (const name of names) if (dirname(name) === open) names.delete(name);
    if (!/^(mkdir|link|rename)/.test(call) || rest.includes("= -1")) continue;
    if (dirty.has(from)) problems.push(`the content of ${to}`);
    names.add(to);
  }
  return [...problems, ...[...names].filter((name) => existsSync(name))];
}

async function startSource(t: ExecutionContext): Promise<{ node: NodeProcess; home: string; at: string }> {
  const [node] = (await startProcessCluster(t, { count: 1 })).nodes as [NodeProcess];
  await putAll(node, pairs("key", KEYS));
  return { node, home: await realpath(await temporaryFolder(t)), at: `--node=${node.url}` };
}

const remove = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

function restoring(t: ExecutionContext, source: string, home: string): Subject {
  const folder = join(home, "new", "data");
  const flags = [source, `--data=${folder}`];
  return {
    argv: ["restore", ...flags],
    reset: () => remove(dirname(folder)),
    async inspect() {
      const names = await readdir(folder).catch((): string[] => []);
      if (names.length === 0) return "old";
      const isWhole = names.includes("concord-format.json");
      if (!isWhole) await t.throwsAsync(createNode({ folder }), { message: /was interrupted: .* run the same concord restore again/ });
      if (!isWhole) t.like(await runCommand(restore, flags), { exitCode: 0, failure: "" });
      t.is((await keysIn(folder)).size, KEYS);
      return isWhole ? "new" : "refused";
    },
  };
}

test.serial("a node refuses the folder of an interrupted restore, and the restore can be repeated", async (t) => {
  const { home, at } = await startSource(t);
  await runCommand(backup, [join(home, "file"), at]);
  t.deepEqual(await interrupt(t, restoring(t, join(home, "file"), home)), ["new", "old", "refused"]);
});

test.serial("so it is with a rescue, which also moves the node's other files", async (t) => {
  const { node, home } = await startSource(t);
  await node.end("SIGKILL");
  t.deepEqual(await interrupt(t, restoring(t, node.options.folder!, home)), ["new", "old", "refused"]);
});

test.serial("a backup is whole or absent", async (t) => {
  const { home, at } = await startSource(t);
  const file = join(home, "file");
  const inspect = async (): Promise<string> => {
    if (!existsSync(file)) return "old";
    t.regex((await runCommand(restore, [file, "--dry-run"])).stdout, new RegExp(`is intact, with ${KEYS} keys`));
    return "new";
  };
  t.deepEqual(await interrupt(t, { argv: ["backup", file, at], reset: () => remove(file), inspect }), ["new", "old"]);
});

test.serial("an export replaces the earlier one whole or not at all", async (t) => {
  const { home, at } = await startSource(t);
  const file = join(home, "e.jsonl");
  const inspect = async (): Promise<string> => {
    const text = await readFile(file, "utf8");
    if (text === "earlier") return "old";
    t.is(text.trimEnd().split("\n").length, KEYS + 2);
    return "new";
  };
  t.deepEqual(await interrupt(t, { argv: ["export", `--out=${file}`, at], reset: () => writeFile(file, "earlier"), inspect }), [
    "new",
    "old",
  ]);
});

test.serial("a key is whole or absent", async (t) => {
  const file = join(await realpath(await temporaryFolder(t)), "cluster.key");
  const inspect = async (): Promise<string> => {
    if (!existsSync(file)) return "old";
    t.regex(await readFile(file, "utf8"), /^\S{32,}\n$/);
    t.is(statSync(file).mode & 0o777, 0o600);
    return "new";
  };
  t.deepEqual(await interrupt(t, { argv: ["keygen", file], reset: () => remove(file), inspect }), ["new", "old"]);
});

test.serial("a node that is killed in a compaction keeps its keys", async (t) => {
  const { node } = await startSource(t);
  const folder = await realpath(node.options.folder!);
  const inner = join(folder, ".concord-compaction");
  const paths = [folder, inner, join(inner, "data.mdb")].flatMap((path) => ["-P", path]);
  const killed = new Set<string>();
  for (const calls of [...CALLS, "fdatasync"]) {
    for (let when = 1; ; when++) {
      await node.end("SIGKILL");
      await node.start({ wrap: ["env", "UV_THREADPOOL_SIZE=1"] });
      t.is((await node.client.status()).keys, KEYS);
      t.false(existsSync(inner));
      const tracer = spawn("strace", ["-f", "-p", String(node.pid), "-o", "/dev/null", ...paths, ...killAt(calls, when)]);
      t.teardown(() => void tracer.kill());
      await once(tracer.stderr, "data");
      if (await succeeds(["-o", "/dev/null", "-e", "trace=none"], ["compact", `--node=${node.url}`])) break;
      killed.add(calls);
    }
  }
  t.true(killed.size >= 4, [...killed].join(" "));
});

test.serial("a repeated restore deletes nothing that the interrupted one has not written", async (t) => {
  const { home, at } = await startSource(t);
  const [file, folder] = [join(home, "file"), join(home, "data")];
  await runCommand(backup, [file, at]);
  await mkdir(join(folder, ".concord-restore"), { recursive: true });
  await writeFile(join(folder, "notes"), "");
  t.regex((await runCommand(restore, [file, `--data=${folder}`])).failure, /holds notes/);
  await rm(join(folder, "notes"));
  t.is((await runCommand(restore, [join(home, "misspelt"), `--data=${folder}`])).exitCode, 2);
  await t.throwsAsync(createNode({ folder }), { message: /was interrupted/ });
});
