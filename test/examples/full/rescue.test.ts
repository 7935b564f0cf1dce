/** Runs examples/drills/rescue.sh, the recipe for a folder that cannot be moved. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import test from "ava";
import { MAIN, ROOT } from "../../support/launch.ts";
import { startTestNode } from "../../support/nodes.ts";
import { plainEnvironment } from "../../support/processes.ts";
import { temporaryFolder } from "../../support/teardown.ts";

const rescue = (folder: string, CONCORD = [process.execPath, ...MAIN].join(" ")) =>
  promisify(execFile)("sh", ["examples/drills/rescue.sh", folder], { cwd: ROOT, env: { ...plainEnvironment(), CONCORD } });

test("a folder is rescued in place, and no node starts on one whose rescue has not finished", async (t) => {
  const [folder, unfinished] = [await temporaryFolder(t), await temporaryFolder(t)];
  for (const one of [folder, unfinished]) {
    const node = await startTestNode(t, { folder: one });
    await node.command("SET key kept");
    await node.stop();
  }
  await t.throwsAsync(rescue(unfinished, "false"));
  await t.throwsAsync(startTestNode(t, { folder: unfinished }), { message: /holds damaged/ });
  t.regex((await rescue(unfinished)).stdout, /rescued 1 value/);
  t.regex((await rescue(folder)).stdout, /rescued 1 value/);
  await t.throwsAsync(rescue(folder), { message: /holds concord-filling/ });
  t.is(await (await startTestNode(t, { folder })).command("GET key"), '"kept"');
});
