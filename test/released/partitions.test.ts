/** Data folders of released versions convert into partitions, and versions without a ring refuse the result. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { readMerge } from "../../cmd/cli/settings.ts";
import { MARKER_FILE } from "../../lib/storage/folder.ts";
import { startTestNode } from "../support/nodes.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { hashAt } from "../support/rings.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { MERGE, readData, type DataSnapshot } from "./data.ts";
import { BEFORE_COLLECTIONS, readRecorded, releasedProgram, releases, unpacked } from "./releases.ts";

const merge = readMerge("merge", MERGE);

for (const release of releases) {
  for (const end of ["stopped", "killed"] as const) {
    test(`${release}, ${end}: its data folder converts, and stays partitioned without the flag`, async (t) => {
      const recorded = readRecorded<Record<typeof end, DataSnapshot>>(release, "data.json")[end];
      // The killed node had an expired value, which stays in the hash until it is swept.
      const unhashed = end === "killed" ? { hash: "" } : {};
      const folder = await unpacked(t, release, `${end}.br`);
      for (const copies of [3, undefined]) {
        const node = await startTestNode(t, { folder, merge, name: "released", copies });
        await node.ready;
        t.deepEqual({ ...(await readData(node.url)), ...unhashed }, { ...recorded, ...unhashed });
        t.is(await hashAt(node), node.kv.hash());
        await node.stop();
        t.like(JSON.parse(await readFile(join(folder, MARKER_FILE), "utf8")), { format: 4 });
      }
    });
  }
}

for (const release of BEFORE_COLLECTIONS) {
  test(`${release} refuses a partitioned folder`, async (t) => {
    const folder = await temporaryFolder(t);
    await (await startTestNode(t, { folder, copies: 3 })).stop();
    const old = new NodeProcess(t, await freePort(), { folder, program: await releasedProgram(t, release) });
    await old.launch();
    t.not((await old.exited).code, 0);
    t.regex(old.lines.join("\n"), /newer Concord \(storage format 4/);
  });
}
