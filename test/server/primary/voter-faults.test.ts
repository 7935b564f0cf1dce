/** Real voters with a damaged record, and with an old machine after a restore. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../cmd/commands/backup.ts";
import { doctor } from "../../../cmd/commands/doctor.ts";
import { primary } from "../../../cmd/commands/primary.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { status } from "../../../cmd/commands/status.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { freePort } from "../../support/ports.ts";
import { pairs, putAll, sameHash, startProcessCluster } from "../../support/process-clusters.ts";
import { NodeProcess } from "../../support/processes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { settled } from "../../torture/primary/cluster.ts";
import { damageLastRecord } from "../../torture/primary/storage-faults.ts";

const FLAGS = ["--voters=node1,node2,node3", "--cluster=faults", "--failover=6"];

const at = ({ url }: NodeProcess): string => `--node=${url}`;
const ask = async (t: ExecutionContext, { port }: NodeProcess, line: string) => (await connectLines(t, port))(line);

/** The primary comes first. */
async function startThree(t: ExecutionContext) {
  const { nodes } = await startProcessCluster(t, { count: 3, flags: FLAGS, timeout: 15 });
  const first = await settled(nodes);
  return [first, ...nodes.filter((node) => node !== first)] as [NodeProcess, NodeProcess, NodeProcess];
}

function refusalOf(node: NodeProcess, text: string): Promise<unknown> {
  const refuses = async () => (await node.status())?.primary?.whyCutOff?.includes(text) === true;
  return waitFor(`${node.name} to refuse requests`, refuses, { nodes: [node] });
}

test.serial("a voter whose last record is damaged elects nobody without the voter that has the intact copy", async (t) => {
  const [a, b, c] = await startThree(t);
  await c.end("SIGTERM");
  t.is(await ask(t, a, "SET k kept"), "+OK");
  await Promise.all([a.end("SIGKILL"), b.end("SIGKILL")]);
  await damageLastRecord(a);
  await Promise.all([a.start(), c.start()]);
  await refusalOf(c, `${a.name} may have lost its last write`);

  await b.start();
  await settled([a, b, c]);
  await sameHash([a, b, c]);
  t.is(await ask(t, a, "GET k"), "$kept");
});

test.serial("an old machine that returns after a restore is ignored, named and left as it is", async (t) => {
  const [a, b, old] = await startThree(t);
  const file = join(await temporaryFolder(t), "backup");
  await putAll(a, pairs("key", 1_000));
  t.like(await runCommand(backup, [file, at(a)]), { exitCode: 0 });
  t.like(await runCommand(primary, [old.name, at(a)]), { exitCode: 0 });
  t.is(await ask(t, old, "FLUSHALL"), "+OK");
  t.is(await ask(t, old, "SET later 1"), "+OK");
  const hash = await old.client.hash();
  await Promise.all([a, b, old].map((node) => node.end("SIGKILL")));
  for (const { options } of [a, b]) await rm(options.folder!, { recursive: true });
  t.like(await runCommand(restore, [file, `--data=${a.options.folder}`]), { exitCode: 0 });

  // With the old machine in its place, the voters do not serve.
  await Promise.all([a, b, old].map((node) => node.start()));
  await refusalOf(a, `${old.name} at ${old.url} is ignored, because this node was restored from a backup`);
  const options = { name: old.name, folder: await temporaryFolder(t), flags: [...FLAGS, `--join=${a.url}`], timeout: 15 };
  const c = await new NodeProcess(t, await freePort(), options).start();
  await settled([a, b, c]);

  await Promise.all([a, b, c, old].map((node) => node.end("SIGKILL")));
  await Promise.all([a, b, c, old].map((node) => node.start()));
  const first = await settled([a, b, c]);
  await refusalOf(old, "holds writes from outside");
  t.regex((await runCommand(backup, [`${file}2`, at(old)])).failure, /no backup now, because .* is ignored/);
  t.is(await ask(t, b, "DBSIZE"), ":1000");
  t.is((await old.status())!.hash, hash);
  t.regex((await runCommand(status, [at(first)])).stdout, new RegExp(`ignored +${old.name} at ${old.url} is ignored`));
  t.regex((await runCommand(doctor, [at(first)])).stdout, new RegExp(`${old.name} has the data of another history`));
});
