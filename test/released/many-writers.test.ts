/** A hash of the last release with very many writers is converted after the upgrade, and nothing is reported as damaged. */
import test from "ava";
import { scrub } from "../../cmd/commands/scrub.ts";
import { OLDER_WRITERS } from "../../lib/core/collections/rows.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { featuresOf } from "../../lib/storage/folder.ts";
import { runCommand } from "../cmd/terminal.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { writeHashOfWriters } from "../support/used-store.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

const WRITERS = 3_000;

test("the first write after the upgrade moves a hash's older writers into their row", async (t) => {
  const folder = await temporaryFolder(t);
  await writeHashOfWriters(folder, WRITERS);
  const addField = (node: NodeProcess, name: string) => node.client.store.changeMembers("k", { type: "hash", set: [{ name, value: "1" }] });
  const old = await new NodeProcess(t, await freePort(), { folder, program: await releasedProgram(t, NEWEST) }).start();
  await addField(old, "old");
  await old.end("SIGTERM");

  const node = await new NodeProcess(t, await freePort(), { folder }).start();
  await waitFor("the cluster level to rise", async () => (await featuresOf(folder)).isLevelCurrent);
  await addField(node, "new");
  await node.end("SIGTERM");
  await node.start();
  await addField(node, "newer");
  t.is(Object.keys((await (await fetch(`${node.url}/v1/kv/k`)).json()) as object).length, WRITERS + 3);
  t.like(await runCommand(scrub, [`--node=${node.url}`]), { exitCode: 0 });
  await node.end("SIGTERM");
  t.notRegex(node.lines.join("\n"), /(?<!no )damage/);
  const storage = await openDiskStorage({ folder });
  t.not(storage.get(`${OLDER_WRITERS}k`), undefined);
  await storage.close();
});
