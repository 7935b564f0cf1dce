/** A cluster that has had many writers warns long before the limit, and the manual's way out starts the count afresh. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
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
import { writeSharedKeys, writeStoreWithWriters } from "../support/used-store.ts";
import { waitFor } from "../support/wait.ts";

async function nodeWith(t: ExecutionContext, writers: number): Promise<NodeProcess> {
  const folder = await temporaryFolder(t);
  if (writers > 0) await writeStoreWithWriters(folder, writers);
  return new NodeProcess(t, await freePort(), { folder }).start();
}

test.serial("the warning begins at 8,192 writers", async (t) => {
  const node = await nodeWith(t, 8_191);
  t.is((await runCommand(doctor, [`--node=${node.url}`])).exitCode, 0);
  await send(node.url, "PUT", "/v1/kv/a", { body: "1" });
  const { exitCode, stdout } = await runCommand(doctor, [`--node=${node.url}`]);
  t.is(exitCode, 1);
  t.regex(stdout, /has had 8192 of at most 65536 writers/);
});

test.serial("doctor names a counter and a set from their 2,001st writer on, until they are deleted", async (t) => {
  const folder = await temporaryFolder(t);
  await writeSharedKeys(folder, 1_999);
  const node = new NodeProcess(t, await freePort(), { folder });
  const named = async () => (await runCommand(doctor, [`--node=${node.url}`])).stdout.match(/"\w+" has had \d+ writers/g)?.sort() ?? [];
  const writeBoth = async (name: string): Promise<void> => {
    await node.client.store.increment("shared");
    await node.client.store.changeMembers("visitors", { type: "set", set: [{ name }] });
  };
  await node.start();
  await writeBoth("the 2,000th");
  await sleep(2_000);
  t.deepEqual(await named(), []);
  await node.end("SIGTERM");
  await node.start();
  await waitFor("both keys to be named", async () => (await writeBoth("one more"), (await named()).length === 2));
  t.deepEqual(await named(), ['"shared" has had 2001 writers', '"visitors" has had 2001 writers']);
  for (const key of ["shared", "visitors"]) await node.client.store.delete(key);
  await waitFor("the end of the reports", async () => (await named()).length === 0);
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
