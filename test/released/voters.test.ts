/** Voters of 0.6.0 begin one history in a rolling upgrade, and can go back. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import test from "ava";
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
import { NEWEST, releasedProgram } from "./releases.ts";

const extra = ["--voters=node1,node2,node3"];

test.serial("the history begins with the last member, without an error; its folders and backups can go back", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 4, flags: ["--failover=15"], timeout: 15 });
  const program = await releasedProgram(t, NEWEST);
  const old = nodes.map(({ port, options }) => new NodeProcess(t, port, { ...options, program }));
  const votersAt = async (node: NodeProcess) => (await node.status())?.primary?.voters;
  const ask = async ({ port }: NodeProcess, line: string) => (await connectLines(t, port))(line);
  await Promise.all(old.map((node) => node.start({ extra })));
  await waitFor("the voters of 0.6.0", async () => (await votersAt(old[0]!))?.spare === 1, { nodes: old });

  let count = 0;
  for (const [at, node] of nodes.entries()) {
    t.like(await runCommand(mayStop, [`--node=${node.url}`, "--wait=120"]), { exitCode: 0 });
    const client = await connectLines(t, nodes[(at + 1) % nodes.length]!.port);
    const isLast = at === nodes.length - 1;
    let isDone = false;
    const upgrade = async (): Promise<void> => {
      await old[at]!.end("SIGTERM");
      await node.start({ extra });
      const hasJoined = async () => (await votersAt(node))?.spare === 1 && (await votersAt(node))?.hasOneHistory === isLast;
      await waitFor(`${node.name} to join`, hasJoined, { nodes });
    };
    const upgraded = upgrade().finally(() => (isDone = true));
    while (!isDone) t.is(await client("INCR n"), `:${++count}`);
    await upgraded;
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
