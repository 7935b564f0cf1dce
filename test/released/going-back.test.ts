/** A release refuses data that it would misread, and no node writes such data while a member may still run that release. */
import { spawnSync } from "node:child_process";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";
import { MEMBERS_FILE } from "../../lib/server/members-file.ts";
import { runCommand } from "../cmd/terminal.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { send } from "../support/http.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { allUp, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { BEFORE_COLLECTIONS, releasedProgram, unpacked } from "./releases.ts";

const [FIRST, SECOND] = BEFORE_COLLECTIONS;
const THIRD = "6f2023e";

const run = ({ url }: NodeProcess, command: string): Promise<string> => runRemoteCommand({ url }, command);

async function writeToDatabase({ port }: NodeProcess): Promise<void> {
  const redis = new Redis({ host: "127.0.0.1", port, db: 3 });
  await redis.set("k", "v").finally(() => redis.disconnect());
}

/** Runs 0.2.0 or the current version, on one folder and port. */
interface Machine {
  readonly old: NodeProcess;
  readonly today: NodeProcess;
}

async function machines(t: ExecutionContext, count: number): Promise<Machine[]> {
  const [program, home, ports] = await Promise.all([releasedProgram(t, SECOND), temporaryFolder(t), freePorts(count)]);
  const peers = count === 1 ? [] : ports.map((port) => `http://localhost:${port}`);
  return ports.map((port, at) => {
    const options = { name: `node${at}`, folder: join(home, `node${at}`), peers };
    return { old: new NodeProcess(t, port, { ...options, program }), today: new InProcessNode(t, port, options) };
  });
}

async function expectRefusal(t: ExecutionContext, release: string, folder: string): Promise<void> {
  const old = new NodeProcess(t, await freePort(), { folder, program: await releasedProgram(t, release) });
  await old.launch();
  const isServing = async () => (await old.status()) !== undefined;
  await waitFor("the release to start or to refuse", async () => old.lines.some((line) => line.includes("newer")) || isServing());
  t.regex(old.lines.join("\n"), /newer Concord \(storage format 4/);
}

test.serial("0.2.0 opens a folder again until it holds a collection's member", async (t) => {
  const { old, today } = (await machines(t, 1))[0]!;
  t.is(await run(await old.start(), "HINCRBY h n 10"), "(integer) 10");
  await old.end("SIGTERM");
  t.is(await run(await today.start(), "INCRBY count 3"), "(integer) 3");
  await today.end("SIGTERM");
  t.is(await run(await old.start(), "GET count"), '"3"');
  await old.end("SIGTERM");
  t.is(await run(await today.start(), "HINCRBY h n 5"), "(integer) 15");
  await today.end("SIGTERM");
  for (const release of [FIRST, SECOND]) await expectRefusal(t, release, old.options.folder!);
  t.is(await run(await today.start(), "HGET h n"), '"15"');
});

test.serial("0.2.0 refuses the folder of a node that only received members, and one that is restored from its backup", async (t) => {
  const nodes = await Promise.all((await machines(t, 2)).map(({ today }) => today.start()));
  const [writer, follower] = nodes as [NodeProcess, NodeProcess];
  await allUp(nodes);
  await run(writer, "RPUSH list a");
  await sameHash(nodes);
  const [file, folder] = [join(await temporaryFolder(t), "backup"), await temporaryFolder(t)];
  t.like(await runCommand(backup, [file, `--node=${follower.url}`]), { exitCode: 0 });
  t.like(await runCommand(restore, [file, `--data=${folder}`]), { exitCode: 0 });
  await follower.end("SIGTERM");
  for (const refused of [follower.options.folder!, folder]) await expectRefusal(t, SECOND, refused);
  const argv = [...(await releasedProgram(t, SECOND)), "restore", file, `--data=${await temporaryFolder(t)}`];
  t.regex(spawnSync(process.execPath, argv, { encoding: "utf8" }).stderr, /made by a newer Concord/);
});

test.serial("0.2.0 refuses a folder with collections of 0.3.0, once today's version has opened it", async (t) => {
  const folder = join(await unpacked(t, THIRD, "unpartitioned.br"), "node0");
  await (await new InProcessNode(t, await freePort(), { folder }).start()).end();
  await expectRefusal(t, SECOND, folder);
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
