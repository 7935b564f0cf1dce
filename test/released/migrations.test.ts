/** Each recorded folder is converted by a start or a rescue, and the last release still opens the result. */
import { join } from "node:path";
import test from "ava";
import { restore } from "../../cmd/commands/restore.ts";
import { scrub } from "../../cmd/commands/scrub.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { MARKS } from "../../lib/storage/wal/checkpoint-mark.ts";
import { runCommand } from "../cmd/terminal.ts";
import { tamper } from "../storage/disk.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { MERGE, readData, recordedData } from "./data.ts";
import { NEWEST, releasedProgram, releasesWith, unpacked } from "./releases.ts";

for (const [end, how] of [
  ["stopped", "start"],
  ["killed", "start"],
  ["killed", "rescue"],
  ["killed", "rescue without checkpoint marks"],
] as const) {
  for (const release of releasesWith(`${end}.br`)) {
    test.serial(`${release}, ${end}: after this version's ${how}, the last release finds the same data, and no damage`, async (t) => {
      const old = await unpacked(t, release, `${end}.br`);
      if (how.endsWith("marks")) for (const mark of MARKS) await tamper(old, mark, (record) => record.fill(0));
      const folder = how === "start" ? old : join(await temporaryFolder(t), "data");
      if (how === "start") await (await openDiskStorage({ folder })).close();
      else t.like(await runCommand(restore, [old, `--data=${folder}`]), { exitCode: 0 });
      const node = new NodeProcess(t, await freePort(), { folder, name: "released", program: await releasedProgram(t, NEWEST) });
      await node.start({ extra: [`--merge=${MERGE}`] });
      // The killed node had an expired value, which stays in the hash until it is swept.
      const unhashed = end === "killed" ? { hash: "" } : {};
      const recorded = recordedData(release, end);
      t.deepEqual({ ...(await readData(node.url)), ...unhashed }, { ...recorded, ...unhashed });
      t.like(await runCommand(scrub, [`--node=${node.url}`]), { exitCode: 0 });
      t.notRegex(node.lines.join("\n"), /rebuil|(?<!no )damage|converting/);
    });
  }
}
