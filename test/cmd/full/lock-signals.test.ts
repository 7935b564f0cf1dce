/** `concord lock` keeps its lock for as long as a signalled job runs. The job is a shell, whose worker outlives it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import { startSteadyVoters } from "../../server/primary/support.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { testOnLinux } from "../../support/linux.ts";
import { until } from "../../support/nodes.ts";
import { temporaryFolder } from "../../support/teardown.ts";

/** After a signal it writes `signalled`, and ends when `finish` exists. */
const WORKER = `const fs = require("node:fs");
  for (const name of ["SIGTERM", "SIGQUIT", "SIGUSR2"]) process.on(name, () => fs.writeFileSync("signalled", ""));
  setInterval(() => fs.existsSync("finish") && process.exit(), 20);
  fs.writeFileSync("pids", process.pid + " " + process.env.SHELL_PID);`;

function isRunning(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

async function startJob(t: ExecutionContext, ending: string, wrapper = "") {
  const [nodes, folder] = await Promise.all([startSteadyVoters(t), temporaryFolder(t)]);
  const node = nodes[0];
  writeFileSync(join(folder, "worker.cjs"), WORKER);
  const job = `ulimit -c 0; cd ${folder}; export SHELL_PID=$$; ${wrapper} ${process.execPath} worker.cjs & until test -s pids; do sleep 0.1; done; ${ending}`;
  const child = spawn(process.execPath, [...MAIN, "lock", "k", `--node=${node.url}`, "--", "sh", "-c", job], {
    cwd: ROOT,
    stdio: "ignore",
  });
  t.teardown(() => child.kill("SIGKILL"));
  const exited = once(child, "exit");
  const pids = (): number[] => readFileSync(join(folder, "pids"), { encoding: "utf8", flag: "a+" }).split(" ").map(Number);
  await until("the worker to run", () => pids().length === 2, nodes);
  const [worker, shell] = pids() as [number, number];
  t.teardown(() => isRunning(worker) && process.kill(worker, "SIGKILL"));
  return { nodes, node, folder, child, exited, worker, shell };
}

// `timeout` puts the worker into a process group of its own.
for (const [signal, exitCode, wrapper] of [
  ["SIGTERM", 143, ""],
  ["SIGQUIT", 131, ""],
  ["SIGTERM", 143, "timeout 600"],
  ["SIGUSR2", 140, "timeout 600"],
] as const)
  testOnLinux(`after ${signal}, the lock is renewed until the worker has ended${wrapper && `, also under ${wrapper}`}`, async (t) => {
    const { nodes, node, folder, child, exited, shell } = await startJob(t, "wait", wrapper);
    child.kill(signal);
    await until("the shell to die", () => existsSync(join(folder, "signalled")) && !isRunning(shell), nodes);
    let leftMs = Infinity;
    const isRenewed = (): boolean => leftMs < (leftMs = node.kv.get("k")?.expiresInMs ?? 0);
    await until("a renewal or a release", () => isRenewed() || leftMs === 0, nodes);
    t.not(node.kv.get("k"), undefined);
    writeFileSync(join(folder, "finish"), "");
    t.deepEqual([await exited, node.kv.get("k")], [[exitCode, null], undefined]);
  });

testOnLinux("after a lost lock, a worker that ignores SIGTERM is killed", async (t) => {
  const { node, exited, worker } = await startJob(t, "wait", "timeout 600");
  await node.command("DEL k");
  t.deepEqual([await exited, isRunning(worker)], [[76, null], false]);
});

testOnLinux("a job that ends by itself frees the lock, whatever it leaves running", async (t) => {
  const { node, exited, worker } = await startJob(t, "exit 0");
  t.deepEqual([await exited, node.kv.get("k"), isRunning(worker)], [[0, null], undefined, true]);
});
