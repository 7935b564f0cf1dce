/** A release refuses data that it would misread, and no node writes such data while a member may still run that release. */
import { spawnSync } from "node:child_process";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";
import { connect } from "../../lib/client/sdk/connect.ts";
import { MEMBERS_FILE } from "../../lib/server/members-file.ts";
import { STORAGE_FORMAT } from "../../lib/storage/folder.ts";
import { runCommand } from "../cmd/terminal.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { send } from "../support/http.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { allUp, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { BEFORE_COLLECTIONS, FOURTH, releasedProgram, releases, storageFormatOf, THIRD, TWELFTH } from "./releases.ts";

const [, SECOND] = BEFORE_COLLECTIONS;

const run = ({ url }: NodeProcess, command: string): Promise<string> => runRemoteCommand({ url }, command);

async function writeToDatabase({ port }: NodeProcess): Promise<void> {
  const redis = new Redis({ host: "127.0.0.1", port, db: 3 });
  await redis.set("k", "v").finally(() => redis.disconnect());
}

/** Runs a release or the current version, on one folder and port. */
interface Machine {
  readonly old: NodeProcess;
  readonly today: NodeProcess;
}

async function machines(t: ExecutionContext, count: number, release: string = SECOND): Promise<Machine[]> {
  const [program, home, ports] = await Promise.all([releasedProgram(t, release), temporaryFolder(t), freePorts(count)]);
  const peers = count === 1 ? [] : ports.map((port) => `http://localhost:${port}`);
  return ports.map((port, at) => {
    const options = { name: `node${at}`, folder: join(home, `node${at}`), peers };
    return { old: new NodeProcess(t, port, { ...options, program }), today: new InProcessNode(t, port, options) };
  });
}

async function expectRefusal(t: ExecutionContext, release: string, folder: string, format = STORAGE_FORMAT): Promise<void> {
  const old = new NodeProcess(t, await freePort(), { folder, program: await releasedProgram(t, release) });
  await old.launch();
  const isServing = async () => (await old.status()) !== undefined;
  await waitFor("the release to start or to refuse", async () => old.lines.some((line) => line.includes("newer")) || isServing());
  t.regex(old.lines.join("\n"), new RegExp(`newer Concord \\(storage format ${format}; this one reads \\d at most\\)`));
}

test.serial("a release reads a folder that this version has opened if it has the same format, and else refuses it unchanged", async (t) => {
  const { old, today } = (await machines(t, 1))[0]!;
  t.is(await run(await old.start(), "HINCRBY h n 10"), "(integer) 10");
  await old.end("SIGTERM");
  await (await today.start()).end("SIGTERM");
  for (const release of releases) {
    if (storageFormatOf(release) < STORAGE_FORMAT) await expectRefusal(t, release, old.options.folder!);
    else {
      const same = await new NodeProcess(t, old.port, { ...old.options, program: await releasedProgram(t, release) }).start();
      t.is(await run(same, "HGET h n"), '"10"');
      await same.end("SIGTERM");
    }
  }
  t.is(await run(await today.start(), "HINCRBY h n 5"), "(integer) 15");
});

test.serial("0.2.0 refuses this version's backup, and 0.3.0 refuses a folder that this version has restored from it", async (t) => {
  const node = await (await machines(t, 1))[0]!.today.start();
  await run(node, "RPUSH list a");
  const [file, folder] = [join(await temporaryFolder(t), "backup"), await temporaryFolder(t)];
  t.like(await runCommand(backup, [file, `--node=${node.url}`]), { exitCode: 0 });
  t.like(await runCommand(restore, [file, `--data=${folder}`]), { exitCode: 0 });
  await expectRefusal(t, THIRD, folder);
  const argv = [...(await releasedProgram(t, SECOND)), "restore", file, `--data=${await temporaryFolder(t)}`];
  t.regex(spawnSync(process.execPath, argv, { encoding: "utf8" }).stderr, /made by a newer Concord/);
});

for (const [mode, extra] of Object.entries({ "a full copy": [], "a ring": ["--copies=1", "--partitions=8"] })) {
  test.serial(`0.3.0 refuses the backup of ${mode} that holds a stream, and this version restores it`, async (t) => {
    const node = await new InProcessNode(t, await freePort(), {}).start({ extra });
    await waitFor("the node to be ready", async () => (await fetch(`${node.url}/readyz`)).ok);
    await run(node, "XADD events 1-1 a b");
    const [file, folder] = [join(await temporaryFolder(t), "backup"), await temporaryFolder(t)];
    t.like(await runCommand(backup, [file, `--node=${node.url}`]), { exitCode: 0 });
    const argv = [...(await releasedProgram(t, THIRD)), "restore", file, `--data=${folder}`];
    t.regex(spawnSync(process.execPath, argv, { encoding: "utf8" }).stderr, /it holds streams, which need Concord 0.4.0 or newer/);
    t.like(await runCommand(restore, [file, `--data=${folder}`]), { exitCode: 0 });
    const restored = await new InProcessNode(t, await freePort(), { folder }).start({ extra });
    await waitFor("the restored node to be ready", async () => (await fetch(`${restored.url}/readyz`)).ok);
    t.is(await run(restored, "XLEN events"), "(integer) 1");
  });
}

test.serial("a node goes back to 0.2.0 on an empty folder, while another still runs that release", async (t) => {
  const [a, b] = (await machines(t, 2)) as [Machine, Machine];
  await allUp(await Promise.all([a.today.start(), b.old.start()]));
  await run(a.today, "HINCRBY h n 10");
  await sameHash([a.today, b.old]);
  await a.today.end("SIGTERM");
  await rm(a.old.options.folder!, { recursive: true });
  await sameHash([await a.old.start(), b.old]);
  t.is(await run(a.old, "HINCRBY h n 5"), "(integer) 15");
});

test.serial("no member entry is written while a member that last ran 0.2.0 is away", async (t) => {
  const [a, b] = (await machines(t, 2)) as [Machine, Machine];
  await allUp(await Promise.all([a.old.start(), b.old.start()]));
  await run(a.old, "HINCRBY h n 10");
  await sameHash([a.old, b.old]);
  for (const { old } of [b, a]) await old.end("SIGTERM");
  // The second start reads the member list that the first one saved.
  for (const total of [12, 14]) {
    await a.today.end("SIGTERM");
    t.regex(await run(await a.today.start(), "RPUSH list x"), /last ran version 0.2.0 or older; upgrade it/);
    await t.throwsAsync(writeToDatabase(a.today), { message: /has only database 0; upgrade it/ });
    t.is(await run(a.today, "HINCRBY h n 2"), `(integer) ${total}`);
  }
  await sameHash([a.today, await b.old.start()]);
  t.is(await run(b.old, "HINCRBY h n 2"), "(integer) 16");
  await b.old.end("SIGTERM");
  const nodes = [a.today, await b.today.start()];
  await allUp(nodes);
  await sameHash(nodes);
  for (const node of nodes) t.is(await run(node, "HGET h n"), '"16"');
  await waitFor("lists to be accepted", async () => (await run(a.today, "RPUSH list x")) === "(integer) 1", { nodes });
});

test.serial("a restarted node remembers that a member which is away knows collections", async (t) => {
  const nodes = await Promise.all((await machines(t, 2)).map(({ today }) => today.start()));
  await allUp(nodes);
  const isSaved = async () =>
    (await readFile(join(nodes[0]!.options.folder!, MEMBERS_FILE), "utf8").catch(() => "")).includes("storesMembers");
  await waitFor("the member list to be saved", isSaved);
  for (const node of nodes) await node.end("SIGTERM");
  await run(await nodes[0]!.start(), "HSET h a 1 b 2");
  const { writes } = (await send(nodes[0]!.url, "GET", "/v1/why/h")).json as { writes: { member?: string }[] };
  t.deepEqual(writes.map(({ member }) => member).sort(), ["a", "b"]);
});

test.serial("a node of 0.2.0 that joins a cluster with collections is reported", async (t) => {
  const [a, b] = (await machines(t, 2)) as [Machine, Machine];
  await allUp(await Promise.all([a.today.start(), b.today.start()]));
  await run(a.today, "HSET h a 1");
  const attention = async () => (await a.today.client.status()).attention?.join() ?? "";
  t.is(await attention(), "");
  await b.today.end("SIGTERM");
  await rm(b.old.options.folder!, { recursive: true });
  await b.old.start();
  await waitFor("the older member to be reported", async () => (await attention()).includes("this cluster has collections"));
});

test.serial("a member of 0.3.0 prevents streams, and one that joins later gets no data until it is upgraded", async (t) => {
  const [a, b] = (await machines(t, 2, "6f2023e")) as [Machine, Machine];
  await allUp(await Promise.all([a.today.start(), b.old.start()]));
  t.regex(await run(a.today, "XADD events 1 f v"), /last ran version 0.3.0 or older; upgrade it/);
  await b.old.end("SIGTERM");
  await b.today.start();
  await waitFor("streams to be accepted", async () => (await run(a.today, "XADD events 1 f v")) === '"1-0"');
  await b.today.end("SIGTERM");
  await rm(b.old.options.folder!, { recursive: true });
  await b.old.start();
  const attention = async () => (await a.today.client.status()).attention?.join() ?? "";
  await waitFor("the older member to be refused", async () => (await attention()).includes("this cluster has streams"));
  await run(a.today, "SET other 1");
  await waitFor("the release to see its peer", async () => (await b.old.client.status()).peers[0]?.status === "alive");
  // After a repair has ended, the data is not merely late.
  await send(b.old.url, "POST", `/repair?peer=http://localhost:${a.today.port}`);
  await waitFor("a repair to end", async () => (await b.old.client.status()).lastRepair, { nodes: [b.old] });
  t.is(await run(b.old, "DBSIZE"), "(integer) 0");
  await b.old.end("SIGTERM");
  await sameHash([a.today, await b.today.start()]);
  t.is(await run(b.today, "XLEN events"), "(integer) 1");
});

test.serial("a member of 0.4.0 prevents consumer groups, and one that joins later gets no data until it is upgraded", async (t) => {
  const [a, b] = (await machines(t, 2, FOURTH)) as [Machine, Machine];
  await allUp(await Promise.all([a.today.start(), b.old.start()]));
  await waitFor("streams to be accepted", async () => (await run(a.today, "XADD events 1 f v")) === '"1-0"');
  const refusal = /cannot have consumer groups: .* upgrade it/;
  t.regex(await run(a.today, "XGROUP CREATE events g 0"), refusal);
  const group = [{ group: "g", lastDeliveredId: "0-0", entriesRead: null }];
  for (const options of [{}, { type: "stream" }] as const)
    await t.throwsAsync(connect(a.today.url).put("events", group, options), { message: refusal });
  await b.old.end("SIGTERM");
  await b.today.start();
  await waitFor("groups to be accepted", async () => (await run(a.today, "XGROUP CREATE events g 0")) === "OK");
  await sameHash([a.today, b.today]);
  await b.today.end("SIGTERM");
  await expectRefusal(t, FOURTH, b.old.options.folder!, 7);
  await rm(b.old.options.folder!, { recursive: true });
  await b.old.start();
  const attention = async () => (await a.today.client.status()).attention?.join() ?? "";
  await waitFor("the older member to be refused", async () => (await attention()).includes("without consumer groups"));
  await waitFor("the release to see its peer", async () => (await b.old.client.status()).peers[0]?.status === "alive");
  await send(b.old.url, "POST", `/repair?peer=http://localhost:${a.today.port}`);
  await waitFor("a repair to end", async () => (await b.old.client.status()).lastRepair, { nodes: [b.old] });
  t.is(await run(b.old, "DBSIZE"), "(integer) 0");
  await b.old.end("SIGTERM");
  await sameHash([a.today, await b.today.start()]);
  t.regex(await run(b.today, "XREADGROUP GROUP g ann STREAMS events >"), /1-0/);
});

test.serial("0.4.0 refuses a backup with a consumer group, and the folders that are restored or rescued from it", async (t) => {
  const node = await (await machines(t, 1))[0]!.today.start();
  await run(node, "XGROUP CREATE events g 0 MKSTREAM");
  const [file, folder, rescued] = [join(await temporaryFolder(t), "backup"), await temporaryFolder(t), await temporaryFolder(t)];
  t.like(await runCommand(backup, [file, `--node=${node.url}`]), { exitCode: 0 });
  const argv = [...(await releasedProgram(t, FOURTH)), "restore", file, `--data=${folder}`];
  t.regex(spawnSync(process.execPath, argv, { encoding: "utf8" }).stderr, /it holds consumer groups/);
  t.like(await runCommand(restore, [file, `--data=${folder}`]), { exitCode: 0 });
  t.like(await runCommand(restore, [folder, `--data=${rescued}`]), { exitCode: 0 });
  for (const one of [folder, rescued]) await expectRefusal(t, FOURTH, one, 7);
});

test.serial("0.12.0 opens a folder that records a lost value with a TTL, and a value that a version token has replaced", async (t) => {
  const [a, b] = (await machines(t, 2, TWELFTH)) as [Machine, Machine];
  await allUp(await Promise.all([a.today.start(), b.today.start()]));
  for (const command of ["SET intact 1", "SET lost text-to-damage", "EXPIRE lost 3600"]) await run(a.today, command);
  await sameHash([a.today, b.today]);
  await a.today.end("SIGTERM");
  const { headers } = await send(b.today.url, "PUT", "/v1/kv/session?ttl=3600", { body: "old" });
  await b.today.end("SIGTERM");

  const path = join(a.today.options.folder!, "data.mdb");
  await writeFile(path, (await readFile(path, "latin1")).replaceAll("text-to-damage", "text-is-damage"), "latin1");
  const { url } = await a.today.start();
  const token = { "concord-token": String(headers["concord-token"]) };
  t.is((await send(url, "GET", "/v1/kv/lost")).status, 503);
  t.is((await send(url, "PUT", "/v1/kv/session", { body: "revoked", headers: token })).status, 200);
  t.is((await send(url, "DELETE", "/v1/kv/session")).status, 200);
  await a.today.end("SIGTERM");

  const nodes = [await a.old.start(), await b.today.start()];
  await sameHash(nodes);
  for (const node of nodes) t.deepEqual([await run(node, "GET intact"), await run(node, "GET session")], ['"1"', "(nil)"]);
});
