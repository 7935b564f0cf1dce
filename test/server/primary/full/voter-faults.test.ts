/** Real voters that refuse service or have a full disk. The tests do what doctor and the manual say, and count the keys. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../../cmd/commands/backup.ts";
import { doctor } from "../../../../cmd/commands/doctor.ts";
import { forget } from "../../../../cmd/commands/members.ts";
import { primary } from "../../../../cmd/commands/primary.ts";
import { restore } from "../../../../cmd/commands/restore.ts";
import { status } from "../../../../cmd/commands/status.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { testWithSmallDisk, unshareFlag, withSmallDisk } from "../../../support/conditions.ts";
import { freePort } from "../../../support/ports.ts";
import { pairs, putAll, sameHash, startProcessCluster } from "../../../support/process-clusters.ts";
import { NodeProcess } from "../../../support/processes.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { restoredKeys } from "../../../torture/backup-checks.ts";
import { settled } from "../../../torture/primary/cluster.ts";
import { damageLastRecord } from "../../../torture/primary/storage-faults.ts";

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
  t.regex((await runCommand(backup, [`${file}2`, at(old)])).stdout, /warning: .* is ignored/);
  t.is(await ask(t, b, "DBSIZE"), ":1000");
  t.is((await old.status())!.hash, hash);
  t.regex((await runCommand(status, [at(first)])).stdout, new RegExp(`ignored +${old.name} at ${old.url} is ignored`));
  t.regex((await runCommand(doctor, [at(first)])).stdout, new RegExp(`${old.name} has the data of another history`));
});

/** Waits until doctor's text matches. */
function doctorSays(node: NodeProcess, pattern: RegExp): Promise<unknown> {
  const says = async () => pattern.test((await runCommand(doctor, [at(node)])).stdout.replace(/\s+/g, " "));
  return waitFor(`doctor to say ${pattern}`, says, { nodes: [node] });
}

async function replace(t: ExecutionContext, { name }: NodeProcess, member: NodeProcess): Promise<NodeProcess> {
  const options = { name, folder: await temporaryFolder(t), flags: [...FLAGS, `--join=${member.url}`], timeout: 15 };
  return new NodeProcess(t, await freePort(), options).start();
}

const LOSSES: Record<string, (node: NodeProcess) => Promise<void>> = {
  "a torn last record": damageLastRecord,
  "no record of its votes": ({ options }) => rm(join(options.folder!, "concord-voters.json")),
};

for (const [loss, inflict] of Object.entries(LOSSES)) {
  test.serial(`with the primary lost and ${loss} on a follower, doctor says that a new node under that name ends the stop`, async (t) => {
    const [a, b, c] = await startThree(t);
    await putAll(a, pairs("key", 500));
    await sameHash([a, b, c]);
    // So many rows start a checkpoint, after which damage to their record loses nothing.
    t.is(await ask(t, a, "SET key0 last"), "+OK");
    await sameHash([a, b, c]);
    await Promise.all([a, b, c].map((node) => node.end("SIGKILL")));
    await inflict(b);
    await Promise.all([b.start(), c.start()]);
    await doctorSays(c, new RegExp(`! The cluster has stopped .* Start ${a.name}, .* start a node with its --id, the same --voters`));
    t.notRegex((await runCommand(doctor, [at(c)])).stdout, /One more failure|more may fail/);
    await settled([await replace(t, a, c), b, c]);
    t.is(await ask(t, b, "DBSIZE"), ":500");
  });
}

test.serial("the last voter is sent to the manual, whose steps make it serve all keys", async (t) => {
  const [a, b, c] = await startThree(t);
  await putAll(a, pairs("key", 500));
  await sameHash([a, b, c]);
  await Promise.all([a.end("SIGKILL"), b.end("SIGKILL")]);
  await doctorSays(c, /follow "The majority is permanently lost"/);
  await c.end("SIGTERM");
  const alone = await new NodeProcess(t, c.port, { ...c.options, flags: ["--cluster=faults", "--primary", "--voters=none"] }).start();
  await waitFor("the survivor to lead", async () => (await runCommand(primary, [c.name, at(alone)])).exitCode === 0, { nodes: [alone] });
  for (const { name } of [a, b]) t.like(await runCommand(forget, [name, at(alone)]), { exitCode: 0 });
  t.is(await ask(t, alone, "DBSIZE"), ":500");
});

test.serial("a survivor that a restored voter ignores is backed up, and its later keys return", async (t) => {
  const [a, b, survivor] = await startThree(t);
  const home = await temporaryFolder(t);
  await putAll(a, pairs("early", 100));
  await runCommand(backup, [join(home, "old"), at(a)]);
  await putAll(a, pairs("later", 500));
  await sameHash([a, b, survivor]);
  await Promise.all([a.end("SIGKILL"), b.end("SIGKILL")]);
  for (const { options } of [a, b]) await rm(options.folder!, { recursive: true });
  await runCommand(restore, [join(home, "old"), `--data=${a.options.folder}`]);
  await Promise.all([a.start(), b.start()]);
  await doctorSays(
    survivor,
    /is ignored, .* Run concord backup on the node whose data you give up, and then stop it, move its folder away/,
  );

  t.like(await runCommand(backup, [join(home, "new"), at(survivor)]), { exitCode: 0 });
  await survivor.end("SIGTERM");
  await rename(survivor.options.folder!, `${survivor.options.folder}-old`);
  await survivor.start();
  await settled([a, b, survivor]);
  t.is(await ask(t, a, "DBSIZE"), ":100");
  t.like(await runCommand(restore, [join(home, "new"), at(a)]), { exitCode: 0 });
  t.is(await ask(t, survivor, "DBSIZE"), ":600");
});

testWithSmallDisk("a follower whose disk another program fills gives a backup with every job, and keeps its vote", async (t) => {
  const [disk, home] = [await temporaryFolder(t), await temporaryFolder(t)];
  const [unshare, ...mount] = withSmallDisk(disk, 48 * 2 ** 20);
  const holder = spawn(unshare, [...mount, "sh", "-c", "echo && exec cat"]);
  t.teardown(() => void holder.kill());
  await once(holder.stdout, "data");
  const asUser = unshareFlag() === "-rm" ? ["--user", "--preserve-credentials"] : [];
  const wrap = ["nsenter", `--target=${holder.pid}`, "--mount", `--wd=${process.cwd()}`, ...asUser];
  const each = (place: number) => (place === 2 ? { wrap, folder: join(disk, "data") } : {});
  const { nodes } = await startProcessCluster(t, { count: 3, flags: FLAGS, timeout: 15, each });
  const [a, b, full] = nodes as [NodeProcess, NodeProcess, NodeProcess];
  await settled(nodes);
  t.like(await runCommand(primary, [a.name, at(a)]), { exitCode: 0 });
  const jobs = pairs("job", 200);
  await putAll(a, jobs);
  await sameHash(nodes);
  const filler = `/proc/${holder.pid}/root${disk}/filler`;
  process.kill(full.pid, "SIGSTOP");
  await t.throwsAsync(writeFile(filler, Buffer.alloc(48 * 2 ** 20)), { code: "ENOSPC" });
  process.kill(full.pid, "SIGCONT");
  for (const { key } of jobs) {
    await a.client.put(`result-${key}`, "x".repeat(2_000));
    await a.client.delete(key);
  }
  await doctorSays(a, /The disk of node3 is full/);

  t.like(await runCommand(backup, [join(home, "file"), at(full)]), { exitCode: 0 });
  const keys = await restoredKeys(join(home, "file"), join(home, "data"));
  t.is(jobs.filter(({ key }) => !keys.has(key) && !keys.has(`result-${key}`)).length, 0);
  await a.end("SIGKILL");
  await rm(filler);
  await waitFor("the two others to serve", () => b.client.put("after", 1).then(Boolean, () => false), { nodes });
  t.is(await ask(t, full, "DBSIZE"), ":201");
});
