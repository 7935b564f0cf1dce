/** Today's commands ask a node for details that a released one refuses, and must work without them. */
import { join } from "node:path";
import test from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { why } from "../../cmd/commands/why.ts";
import { runCommand } from "../cmd/terminal.ts";
import { startProcessCluster } from "../support/process-clusters.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { EIGHTH, releasedProgram } from "./releases.ts";

test("a filtered deletion, why and a restore work on a released node, and the restore says that it cannot name the keys", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 1, program: await releasedProgram(t, EIGHTH) });
  const { client, url } = nodes[0]!;
  const [file, at] = [join(await temporaryFolder(t), "file"), `--node=${url}`];
  for (const key of ["a1", "a2"]) await client.putText(key, "1");
  await runCommand(backup, [file, at]);
  t.is(await client.store.deleteMany({ prefix: "a", match: "*1" }), 1);
  t.regex((await runCommand(why, ["a1", at])).stdout, /removed at a node that is not known here/);
  t.regex((await runCommand(restore, [file, at, "--list"])).stdout, /^1 key restored, 1 unchanged\n.*too old to name the keys/);
});
