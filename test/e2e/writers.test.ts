/** A cluster that has had many writers warns at half of the limit, and the manual's way out starts the count afresh. */
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import { exportCommand } from "../../cmd/commands/files/export.ts";
import { importCommand } from "../../cmd/commands/files/import.ts";
import { INCARNATIONS_MAX } from "../../lib/core/data/codec.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { writeStoreWithWriters } from "../support/used-store.ts";

async function nodeWith(t: ExecutionContext, writers: number): Promise<NodeProcess> {
  const folder = await temporaryFolder(t);
  if (writers > 0) await writeStoreWithWriters(folder, writers);
  return new NodeProcess(t, await freePort(), { folder }).start();
}

test.serial("the warning begins at half of the limit", async (t) => {
  const node = await nodeWith(t, INCARNATIONS_MAX / 2 - 1);
  t.is((await runCommand(doctor, [`--node=${node.url}`])).exitCode, 0);
  await send(node.url, "PUT", "/v1/kv/a", { body: "1" });
  const { exitCode, stdout } = await runCommand(doctor, [`--node=${node.url}`]);
  t.is(exitCode, 1);
  t.regex(stdout, /has had 32768 of at most 65536 writers/);
});

test.serial("at the limit, an export moves the data into a cluster that takes writes", async (t) => {
  const [old, fresh] = [await nodeWith(t, INCARNATIONS_MAX), await nodeWith(t, 0)];
  t.is((await send(old.url, "PUT", "/v1/kv/a", { body: "1" })).status, 503);
  const file = join(await temporaryFolder(t), "all.jsonl");
  t.like(await runCommand(exportCommand, [`--node=${old.url}`, `--out=${file}`]), { exitCode: 0 });
  t.like(await runCommand(importCommand, [file, `--node=${fresh.url}`]), { exitCode: 0 });
  await sameHash([old, fresh]);
  t.is((await send(fresh.url, "PUT", "/v1/kv/a", { body: "1" })).status, 200);
  t.is((await runCommand(doctor, [`--node=${fresh.url}`])).exitCode, 0);
});
