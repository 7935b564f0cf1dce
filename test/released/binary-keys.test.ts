/** Binary keys beside 0.4.0, which would hide them, and put them into other partitions. */
import { spawnSync } from "node:child_process";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { exportCommand } from "../../cmd/commands/files/export.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";
import { formatOf } from "../../lib/storage/folder.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { allUp, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { isRingSettled } from "../support/rings.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { FOURTH, releasedProgram } from "./releases.ts";

const run = ({ url }: NodeProcess, command: string): Promise<string> => runRemoteCommand({ url }, command);

async function expectRefusal(t: ExecutionContext, folder: string): Promise<void> {
  const old = new NodeProcess(t, await freePort(), { folder, program: await releasedProgram(t, FOURTH) });
  await old.launch();
  await waitFor("0.4.0 to start or to refuse", async () => old.lines.join().includes("newer") || (await old.status()) !== undefined);
  t.regex(old.lines.join("\n"), /newer Concord \(storage format 7/);
}

test.serial("a member of 0.4.0 prevents binary keys, and one that joins later gets no data while there are any", async (t) => {
  const [program, home, ports] = await Promise.all([releasedProgram(t, FOURTH), temporaryFolder(t), freePorts(2)]);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const [first, second] = ports.map((_, at) => ({ name: `node${at}`, folder: join(home, `node${at}`), peers }));
  const [node, upgraded] = [new InProcessNode(t, ports[0]!, first!), new InProcessNode(t, ports[1]!, second!)];
  const old = new NodeProcess(t, ports[1]!, { ...second, program });
  await allUp(await Promise.all([node.start(), old.start()]));
  for (const write of ['SET "\\xff" 1', 'RPUSH "\\xfe" a']) t.regex(await run(node, write), /cannot have binary keys yet.*upgrade it/);
  t.is(await run(node, 'GET "\\xff"'), "(nil)");
  await run(old, "SET text 1");
  // That release does not know the parameter for parts.
  t.regex((await runCommand(exportCommand, ["--format=redis", `--node=${old.url}`])).stdout, /^\*3\s+\$3\s+SET\s+\$4\s+text\s/);
  await old.end("SIGTERM");
  await upgraded.start();
  await waitFor("binary keys to be accepted", async () => (await run(node, 'SET "\\xff" 1')) === "OK");
  await run(node, 'RPUSH "\\xfe" a');
  await sameHash([node, upgraded]);
  await upgraded.end("SIGTERM");
  await expectRefusal(t, second!.folder);

  await rm(second!.folder, { recursive: true });
  await old.start();
  const attention = async () => (await node.client.status()).attention?.join() ?? "";
  await waitFor("the older member to be refused", async () => (await attention()).includes("without binary keys"));
  await run(node, 'DEL "\\xff"');
  await node.end();
  await node.start();
  await waitFor("the list alone to keep it out", async () => (await attention()).includes("without binary keys"));
  t.is(await run(old, "DBSIZE"), "(integer) 0");
  await run(node, 'DEL "\\xfe"');
  await waitFor("the older member to get the other keys", async () => {
    // Otherwise it would wait out the pause after its failed repair.
    await send(old.url, "POST", `/repair?peer=${peers[0]}`);
    return (await run(old, "GET text")) === '"1"';
  });
});

test.serial("on a ring, the error names the fix whichever node holds the key", async (t) => {
  const [program, ports] = await Promise.all([releasedProgram(t, FOURTH), freePorts(2)]);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const nodes = [new InProcessNode(t, ports[0]!, { peers }), new NodeProcess(t, ports[1]!, { peers, program })] as const;
  await allUp(await Promise.all(nodes.map((node) => node.start({ extra: ["--copies=1", "--partitions=8"] }))));
  const replies = () => Promise.all(Array.from({ length: 16 }, (_, at) => run(nodes[0], `SET "\\xff${at}" 1`)));
  await waitFor("the ring to settle", async () =>
    isRingSettled(await Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json))),
  );
  const causes = (await replies()).map((reply) => /(holds this key|binary keys yet).*upgrade it/.exec(reply)?.[1] ?? reply);
  t.deepEqual([...new Set(causes)].sort(), ["binary keys yet", "holds this key"]);
});

for (const [mode, extra] of Object.entries({ "a full copy": [], "a ring": ["--copies=1", "--partitions=8"] })) {
  test.serial(`0.4.0 refuses the backup of ${mode} with a binary key, and the folder restored from it`, async (t) => {
    const [own, folder, file] = [await temporaryFolder(t), await temporaryFolder(t), join(await temporaryFolder(t), "backup")];
    const node = await new InProcessNode(t, await freePort(), { folder: own }).start({ extra });
    await waitFor("the node to be ready", async () => (await fetch(`${node.url}/readyz`)).ok);
    await run(node, 'SADD text "\\xff"');
    t.is(await formatOf(own), 5);
    await run(node, 'SET "\\xff" 1');
    t.is(await formatOf(own), 7);
    t.like(await runCommand(backup, [file, `--node=${node.url}`]), { exitCode: 0 });
    const argv = [...(await releasedProgram(t, FOURTH)), "restore", file, `--data=${folder}`];
    t.regex(spawnSync(process.execPath, argv, { encoding: "utf8" }).stderr, /binary keys, which need a newer Concord/);
    t.like(await runCommand(restore, [file, `--data=${folder}`]), { exitCode: 0 });
    await expectRefusal(t, folder);
  });
}
