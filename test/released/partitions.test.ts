/** Data folders of released versions convert into partitions. */
import test from "ava";
import { readMerge } from "../../cmd/cli/settings.ts";
import { formatOf, STORAGE_FORMAT } from "../../lib/storage/folder.ts";
import { compared } from "../support/explained.ts";
import { startTestNode } from "../support/nodes.ts";
import { hashAt } from "../support/rings.ts";
import { MERGE, readData, recordedData } from "./data.ts";
import { releasesWith, unpacked } from "./releases.ts";

const merge = readMerge("merge", MERGE);

for (const end of ["stopped", "killed"] as const) {
  for (const release of releasesWith(`${end}.br`)) {
    test(`${release}, ${end}: its data folder converts, and stays partitioned without the flag`, async (t) => {
      const recorded = recordedData(release, end);
      // The killed node had an expired value, which stays in the hash until it is swept.
      const unhashed = end === "killed" ? { hash: "" } : {};
      const folder = await unpacked(t, release, `${end}.br`);
      for (const copies of [3, undefined]) {
        const node = await startTestNode(t, { folder, merge, name: "released", copies });
        await node.ready;
        t.deepEqual({ ...(await readData(node.url)), ...unhashed }, { ...recorded, ...unhashed });
        t.is(await hashAt(node), node.kv.hash());
        await node.stop();
        t.true(...compared((await formatOf(folder))!, ">=", STORAGE_FORMAT));
      }
    });
  }
}
