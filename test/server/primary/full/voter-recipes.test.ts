/** The recipes of examples/manual/operating-voters.md, with real processes. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../../cmd/commands/backup.ts";
import { mayStop } from "../../../../cmd/commands/may-stop.ts";
import { forget, leave } from "../../../../cmd/commands/members.ts";
import { primary } from "../../../../cmd/commands/primary.ts";
import { restore } from "../../../../cmd/commands/restore.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { NEWEST, releasedProgram } from "../../../released/releases.ts";
import { send } from "../../../support/http.ts";
import { freePort } from "../../../support/ports.ts";
import { createProcessCluster, primaryOf } from "../../../support/process-clusters.ts";
import { NodeProcess } from "../../../support/processes.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";

type Three = readonly [NodeProcess, NodeProcess, NodeProcess];

const flagOf = (nodes: readonly NodeProcess[]): string => `--voters=${nodes.map(({ name }) => name).join()}`;
const at = ({ url }: NodeProcess): string => `--node=${url}`;
const ask = async (t: ExecutionContext, { port }: NodeProcess, line: string) => (await connectLines(t, port))(line);

/** For the tests that forbid any error. On a busy machine a round trip can exceed the default, and the primary then rightly resigns. */
const PATIENT = ["--failover=15"];

async function createThree(t: ExecutionContext, flags: readonly string[] = []): Promise<Three> {
  return (await createProcessCluster(t, { count: 3, flags, timeout: 15 })).nodes as Three;
}

async function startVoters(nodes: readonly NodeProcess[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.start({ extra: [flagOf(nodes)] })));
  await allCount(nodes);
}

/** Waits until exactly these are the voters, and all of them count. */
async function allCount(nodes: readonly NodeProcess[]): Promise<void> {
  const hasAll = async (node: NodeProcess): Promise<boolean> => {
    const voters = (await node.status())?.primary?.voters;
    const isSettled = voters?.isInEffect === true && voters.pending === undefined && voters.members.length === nodes.length;
    return isSettled && voters.members.every(({ state }) => state === "counts");
  };
  await waitFor("all voters to count", async () => (await Promise.all(nodes.map(hasAll))).every(Boolean), { nodes });
  await primaryOf(nodes);
}

/** A machine that joins the cluster of `member`. */
async function newMachine(t: ExecutionContext, name: string, member: NodeProcess): Promise<NodeProcess> {
  const flags = [...member.options.flags!, `--join=${member.url}`];
  return new NodeProcess(t, await freePort(), { name, folder: await temporaryFolder(t), flags, timeout: 15 });
}

/** Restarts the nodes in turn, while a client of another node counts up. Any error, and any lost or repeated number, fails the test. */
async function roll(t: ExecutionContext, nodes: readonly NodeProcess[], start: (node: NodeProcess) => Promise<unknown>): Promise<void> {
  for (const node of nodes)
    await whileCounting(
      t,
      nodes.find((other) => other !== node)!,
      async () => {
        const { exitCode, stdout } = await runCommand(mayStop, [at(node), "--wait=120"]);
        t.is(exitCode, 0, `${node.name}: ${stdout}`);
        await node.end("SIGTERM");
        await start(node);
        await waitFor(`${node.name} to be ready`, async () => (await send(node.url, "GET", "/readyz")).status === 200, { nodes });
      },
    );
}

async function whileCounting(t: ExecutionContext, node: NodeProcess, work: () => Promise<unknown>): Promise<void> {
  const client = await connectLines(t, node.port);
  let isDone = false;
  const count = async (): Promise<void> => {
    for (let last = Number((await client("INCR n")).slice(1)); !isDone; last++) {
      const reply = await client("INCR n").catch(String);
      if (reply !== `:${last + 1}`) throw new Error(`${node.name} answered ${reply} after ${last}\n${node.lines.join("\n")}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  };
  await Promise.all([count(), work().finally(() => (isDone = true))]);
}

test.serial("a rolling restart converts a cluster with a primary, and upgrades it from the last release", async (t) => {
  const [nodes, program] = [await createThree(t, PATIENT), await releasedProgram(t, NEWEST)];
  const old = nodes.map(({ port, options }) => new NodeProcess(t, port, { ...options, program }));
  await Promise.all(old.map((node) => node.start({ extra: ["--primary"] })));
  await primaryOf(old);
  t.is(await ask(t, old[0]!, "SET k old"), "+OK");
  await roll(t, old, (node) => nodes[old.indexOf(node)]!.start({ extra: [flagOf(nodes)] }));
  await allCount(nodes);

  await nodes[0].end("SIGKILL");
  await primaryOf(nodes.slice(1));
  t.is(await ask(t, nodes[1], "GET k"), "$old");
});

test.serial("a rolling restart converts a cluster without a primary", async (t) => {
  const nodes = await createThree(t);
  await Promise.all(nodes.map((node) => node.start()));
  for (const node of nodes) {
    t.is(await ask(t, node, `SET ${node.name} 1`), "+OK");
    t.like(await runCommand(mayStop, [at(node), "--wait=120"]), { exitCode: 0 });
    await node.end("SIGTERM");
    await node.start({ extra: [flagOf(nodes)] });
  }
  await allCount(nodes);
  t.is(await ask(t, nodes[0], "EXISTS node1 node2 node3"), ":3");
});

test.serial("a disk and a machine are replaced; meanwhile no other voter may stop, and none can leave or be forgotten", async (t) => {
  const nodes = await createThree(t);
  const [one, two, three] = nodes;
  await startVoters(nodes);
  t.is(await ask(t, one, "SET k first"), "+OK");
  for (const flags of [[], ["--dry-run"]]) {
    const { exitCode, stdout, failure } = await runCommand(leave, ["node2", at(one), ...flags]);
    t.true(exitCode !== 0 && (stdout + failure).includes("node2 is a voter"), stdout + failure);
  }

  await two.end("SIGKILL");
  await rm(two.options.folder!, { recursive: true });
  await two.start({ extra: [flagOf(nodes)] });
  await allCount(nodes);

  const { id } = (await send(three.url, "GET", "/v1/members")).json.members[0];
  await three.end("SIGKILL");
  await primaryOf([one, two]);
  t.is(await ask(t, one, "SET l second"), "+OK");
  const says = async () =>
    /no majority without it: 2 of 3 must count, and node3 is down/.test((await runCommand(mayStop, [at(one)])).stdout);
  await waitFor("may-stop to protect the majority", says, { nodes });
  t.regex((await runCommand(forget, ["node3", at(one)])).failure, /node3 is a voter: .*start a node with --id=node3/);
  const successor = await (await newMachine(t, "node3", one)).start({ extra: [flagOf(nodes)] });
  await allCount([one, two, successor]);
  t.like(await runCommand(forget, [id, at(one)]), { exitCode: 0 });

  // Only the two new disks are left.
  await one.end("SIGKILL");
  await primaryOf([two, successor]);
  t.is(await ask(t, successor, "MGET k l"), "[$first $second]");
});

test.serial("three voters become five and three again, and clients see no error, also in a handover", async (t) => {
  const three = await createThree(t, PATIENT);
  await startVoters(three);
  const added = [await newMachine(t, "node4", three[0]), await newMachine(t, "node5", three[0])];
  const five = [...three, ...added];
  await Promise.all(added.map((node) => node.start({ extra: [flagOf(five)] })));
  await roll(t, three, (node) => node.start({ extra: [flagOf(five)] }));
  await allCount(five);
  await whileCounting(t, three[0], async () => t.like(await runCommand(primary, ["node5", at(three[1])]), { exitCode: 0 }));

  await roll(t, five, (node) => node.start({ extra: [flagOf(three)] }));
  await allCount(three);
  for (const node of added) {
    t.like(await runCommand(leave, [node.name, at(three[0])]), { exitCode: 0 });
    await node.exited;
  }
  await three[0].end("SIGKILL");
  await primaryOf(three.slice(1));
  t.regex(await ask(t, three[1], "INCR n"), /^:\d\d+$/);
});

test.serial("a backup is restored into a new cluster", async (t) => {
  const [nodes, file] = [await createThree(t), join(await temporaryFolder(t), "backup")];
  await startVoters(nodes);
  t.is(await ask(t, nodes[0], "SET k saved"), "+OK");
  t.like(await runCommand(backup, [file, at(await primaryOf(nodes))]), { exitCode: 0 });
  t.is(await ask(t, nodes[0], "SET k later"), "+OK");
  await Promise.all(nodes.map((node) => node.end("SIGKILL")));
  for (const { options } of nodes) await rm(options.folder!, { recursive: true });

  t.like(await runCommand(restore, [file, `--data=${nodes[1].options.folder}`]), { exitCode: 0 });
  await nodes[1].start({ extra: [flagOf(nodes)] });
  t.regex(await ask(t, nodes[1], "GET k"), /^-READONLY .*all voters must meet once/);
  await Promise.all([nodes[0], nodes[2]].map((node) => node.start({ extra: [flagOf(nodes)] })));
  await allCount(nodes);
  t.is(await ask(t, nodes[0], "GET k"), "$saved");
});

test.serial("the survivor goes on after the majority is gone for good, and gets new voters", async (t) => {
  const nodes = await createThree(t);
  await startVoters(nodes);
  const last = await primaryOf(nodes);
  const survivor = nodes.find((node) => node !== last)!;
  const gone = nodes.filter((node) => node !== survivor);
  t.is(await ask(t, survivor, "SET k kept"), "+OK");
  t.like(await runCommand(mayStop, [at(last), "--wait=120"]), { exitCode: 0 });
  await Promise.all(gone.map((node) => node.end("SIGKILL")));

  // An empty variable must not drop the list.
  await survivor.end("SIGTERM");
  await survivor.start({ wrap: ["env", "CONCORD_VOTERS="] });
  t.regex(await ask(t, survivor, "GET k"), /^-READONLY .*no majority/);

  await survivor.end("SIGTERM");
  await survivor.start({ extra: ["--voters=none", "--primary"] });
  t.like(await runCommand(primary, [survivor.name, at(survivor)]), { exitCode: 0 });
  t.is(await ask(t, survivor, "APPEND k +more"), ":9");
  for (const { name } of gone) t.like(await runCommand(forget, [name, at(survivor)]), { exitCode: 0 });

  for (const { options } of gone) await rm(options.folder!, { recursive: true });
  await survivor.end("SIGTERM");
  await startVoters(nodes);
  await survivor.end("SIGKILL");
  await primaryOf(gone);
  t.is(await ask(t, gone[0]!, "GET k"), "$kept+more");
});
