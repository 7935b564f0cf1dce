/** The last release opens what this version has written, until the cluster level has risen. */
import { spawnSync } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";
import { featuresOf } from "../../lib/storage/folder.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { createProcessCluster, sameData, sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { ModeCluster, helpersFor } from "./modes.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

const run = ({ url }: NodeProcess, command: string): Promise<string> => runRemoteCommand({ url }, command);

for (const mode of ["unpartitioned", "zones"] as const)
  test.serial(`${mode}: the last release restores a backup from the middle of an upgrade`, async (t) => {
    const { readKinds, writeKinds, expectKinds } = helpersFor(NEWEST, mode);
    const [program, home] = [await releasedProgram(t, NEWEST), await temporaryFolder(t)];
    const mixed = await ModeCluster.create(t, mode, await temporaryFolder(t), 2);
    await mixed.start(program);
    await mixed.start(undefined, [0]);
    const { url } = mixed.nodes[0]!;
    await writeKinds(url, "new");
    t.like(await runCommand(backup, [join(home, "backup"), `--node=${url}`]), { exitCode: 0 });
    t.like(spawnSync(process.execPath, [...program, "restore", join(home, "backup"), `--data=${join(home, "node0")}`]), { status: 0 });
    const restored = await ModeCluster.alone(t, mode, home);
    await restored.start(program);
    await expectKinds(t, restored.nodes, "new", await readKinds(url, "new"));
  });

test.serial("it opens a folder that records a lost value with a TTL, and a value that a version token has replaced", async (t) => {
  const [a, b, member] = (await createProcessCluster(t, { count: 3 })).nodes as [NodeProcess, NodeProcess, NodeProcess];
  const program = await releasedProgram(t, NEWEST);
  const dead = await new NodeProcess(t, member.port, { ...member.options, program }).start();
  await run(dead, "SET met 1");
  await sameData([await a.start(), await b.start(), dead], 1);
  await dead.end("SIGTERM");
  for (const command of ["SET intact 1", "SET lost text-to-damage", "EXPIRE lost 3600"]) await run(a, command);
  await sameHash([a, b]);
  await a.end("SIGTERM");
  const { headers } = await send(b.url, "PUT", "/v1/kv/session?ttl=3600", { body: "old" });
  await b.end("SIGTERM");

  const path = join(a.options.folder!, "data.mdb");
  await writeFile(path, (await readFile(path, "latin1")).replaceAll("text-to-damage", "text-is-damage"), "latin1");
  const { url } = await a.start();
  const token = { "concord-token": String(headers["concord-token"]) };
  t.is((await send(url, "GET", "/v1/kv/lost")).status, 503);
  t.is((await send(url, "PUT", "/v1/kv/session", { body: "revoked", headers: token })).status, 200);
  t.is((await send(url, "DELETE", "/v1/kv/session")).status, 200);
  await a.end("SIGTERM");

  const old = new NodeProcess(t, a.port, { ...a.options, program });
  const nodes = [await old.start(), await b.start()];
  await sameHash(nodes);
  for (const node of nodes) t.deepEqual([await run(node, "GET intact"), await run(node, "GET session")], ['"1"', "(nil)"]);
});

test.serial("once the level has risen, it is refused as a peer, and refuses the folder, its backup and what is made of them", async (t) => {
  const [a, b] = (await startProcessCluster(t, { count: 2 })).nodes as [NodeProcess, NodeProcess];
  const [program, home, folder] = [await releasedProgram(t, NEWEST), await temporaryFolder(t), a.options.folder!];
  await run(a, "SET k 1");
  await waitFor("the new level", async () => (await featuresOf(folder)).isLevelCurrent, { nodes: [a, b] });
  const old = await new NodeProcess(t, await freePort(), { name: "old", program, peers: [a.url] }).start();
  await waitFor("the refusal", () => old.lines.some((line) => line.includes("works only with 0.15.0 or newer")), { nodes: [old, a] });
  t.is(await run(old, "GET k"), "(nil)");

  const file = join(home, "backup");
  t.like(await runCommand(backup, [file, `--node=${a.url}`]), { exitCode: 0 });
  await a.end("SIGTERM");
  const errorOf = (...words: string[]) => spawnSync(process.execPath, [...program, ...words], { encoding: "utf8", timeout: 30_000 }).stderr;
  t.regex(errorOf("restore", file, `--data=${join(home, "old")}`), /needs Concord 0\.15\.0/);
  const [restored, rescued] = [join(home, "restored"), join(home, "rescued")];
  t.like(await runCommand(restore, [file, `--data=${restored}`]), { exitCode: 0 });
  t.like(await runCommand(restore, [folder, `--data=${rescued}`]), { exitCode: 0 });
  for (const data of [folder, restored, rescued])
    t.regex(errorOf("serve", `--port=${a.port}`, `--peers=${b.url}`, `--data=${data}`), /newer Concord/);
});
