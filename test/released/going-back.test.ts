/** The last release opens what this version has written. */
import { spawnSync } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { ModeCluster, helpersFor } from "./modes.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

const run = ({ url }: NodeProcess, command: string): Promise<string> => runRemoteCommand({ url }, command);

for (const mode of ["unpartitioned", "zones"] as const)
  test.serial(`${mode}: the last release restores this version's backup`, async (t) => {
    const { readKinds, writeKinds, expectKinds } = helpersFor(NEWEST, mode);
    const [program, home] = [await releasedProgram(t, NEWEST), await temporaryFolder(t)];
    const today = await ModeCluster.alone(t, mode, await temporaryFolder(t));
    await today.start();
    const { url } = today.nodes[0]!;
    await writeKinds(url, "new");
    t.like(await runCommand(backup, [join(home, "backup"), `--node=${url}`]), { exitCode: 0 });
    t.like(spawnSync(process.execPath, [...program, "restore", join(home, "backup"), `--data=${join(home, "node0")}`]), { status: 0 });
    const restored = await ModeCluster.alone(t, mode, home);
    await restored.start(program);
    await expectKinds(t, restored.nodes, "new", await readKinds(url, "new"));
  });

test.serial("it opens a folder that records a lost value with a TTL, and a value that a version token has replaced", async (t) => {
  const [a, b] = (await startProcessCluster(t, { count: 2 })).nodes as [NodeProcess, NodeProcess];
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

  const old = new NodeProcess(t, a.port, { ...a.options, program: await releasedProgram(t, NEWEST) });
  const nodes = [await old.start(), await b.start()];
  await sameHash(nodes);
  for (const node of nodes) t.deepEqual([await run(node, "GET intact"), await run(node, "GET session")], ['"1"', "(nil)"]);
});
