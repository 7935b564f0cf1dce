/** Released voters are upgraded one by one under load, and can go back. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { mayStop } from "../../cmd/commands/may-stop.ts";
import { formatOf } from "../../lib/storage/folder.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { runCommand } from "../cmd/terminal.ts";
import { freePort } from "../support/ports.ts";
import { createProcessCluster, primaryOf, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram, SIXTH } from "./releases.ts";

const extra = ["--voters=node1,node2,node3"];

const votersAt = async (node: NodeProcess) => (await node.status())?.primary?.voters;

/** Starts the release. `nodes` run today's version on the same ports and folders, and are not started yet. */
async function startReleased(t: ExecutionContext, release: string, count: number) {
  const { nodes } = await createProcessCluster(t, { count, flags: ["--failover=15"], timeout: 15 });
  const program = await releasedProgram(t, release);
  const old = nodes.map(({ port, options }) => new NodeProcess(t, port, { ...options, program }));
  await Promise.all(old.map((node) => node.start({ extra })));
  await waitFor("the released voters", async () => (await votersAt(old[0]!))?.spare === 1, { nodes: old });
  return { nodes, old, program };
}

/** Counts through `node` until `work` has ended. No increment may fail, be lost or be repeated. Returns the new count. */
async function countDuring(t: ExecutionContext, node: NodeProcess, count: number, work: () => Promise<void>): Promise<number> {
  const client = await connectLines(t, node.port);
  let isDone = false;
  const done = work().finally(() => (isDone = true));
  while (!isDone) t.is(await client("INCR n"), `:${++count}`);
  await done;
  return count;
}

async function replace(t: ExecutionContext, old: NodeProcess, node: NodeProcess, hasOneHistory: boolean): Promise<void> {
  t.like(await runCommand(mayStop, [`--node=${old.url}`, "--wait=120"]), { exitCode: 0 });
  await old.end("SIGTERM");
  await node.start({ extra });
  const hasJoined = async () => (await votersAt(node))?.spare === 1 && (await votersAt(node))?.hasOneHistory === hasOneHistory;
  await waitFor(`${node.name} to join`, hasJoined, { nodes: [node] });
}

test.serial("the last release: each version follows the other, and the history goes on without an error", async (t) => {
  const { nodes, old } = await startReleased(t, NEWEST, 3);
  const running = [...old];
  const primary = old.indexOf(await primaryOf(old));
  const [first, last] = [(primary + 1) % 3, (primary + 2) % 3];
  let count = 0;
  const switchTo = async (version: readonly NodeProcess[], at: number): Promise<void> => {
    count = await countDuring(t, running[(at + 1) % 3]!, count, () => replace(t, running[at]!, version[at]!, true));
    running[at] = version[at]!;
  };
  await switchTo(nodes, first);
  await switchTo(nodes, primary);
  await switchTo(nodes, last);
  // Only now is it certain that the primary runs today's version.
  const follower = (nodes.indexOf(await primaryOf(nodes)) + 1) % 3;
  await switchTo(old, follower);
  await sameHash(running);
  t.is(await (await connectLines(t, running[follower]!.port))("GET n"), `$${count}`);
});

test.serial("0.6.0: the history begins with the last member, without an error; its folders and backups can go back", async (t) => {
  const { nodes, old, program } = await startReleased(t, SIXTH, 4);
  const ask = async ({ port }: NodeProcess, line: string) => (await connectLines(t, port))(line);
  let count = 0;
  for (const [at, node] of nodes.entries()) {
    count = await countDuring(t, nodes[(at + 1) % 4]!, count, () => replace(t, old[at]!, node, at === 3));
    if (at === 2) t.regex((await runCommand(doctor, [`--node=${node.url}`])).stdout, /may still merge late/);
  }
  await primaryOf(nodes);
  t.is(await formatOf(nodes[3]!.options.folder!), 10);

  const [file, folder] = [join(await temporaryFolder(t), "backup"), await temporaryFolder(t)];
  await sameHash(nodes);
  t.like(await runCommand(backup, [file, `--node=${nodes[3]!.url}`]), { exitCode: 0 });
  execFileSync(process.execPath, [...program, "restore", file, `--data=${folder}`]);
  const restored = await new NodeProcess(t, await freePort(), { folder, program }).start();
  t.is(await ask(restored, "GET n"), `$${count}`);

  await Promise.all(nodes.map((node) => node.end("SIGTERM")));
  await old[0]!.launch({ extra });
  t.like(await old[0]!.exited, { code: 4 });
  for (const node of nodes) await (await node.start({ extra: ["--voters=", "--primary"] })).end("SIGTERM");
  await Promise.all(old.map((node) => node.start({ extra })));
  await waitFor("the voters of 0.6.0", async () => (await votersAt(old[0]!))?.spare === 1, { nodes: old });
  t.is(await ask(old[1]!, "INCR n"), `:${count + 1}`);
});
