/** Data folders written by released versions open with the same contents. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { startNode } from "../../lib/server/serve.ts";
import { readMerge } from "../../cmd/cli/settings.ts";
import { startTestNode } from "../support/nodes.ts";
import { MERGE, readData, recordedData, writeData, type DataSnapshot } from "./data.ts";
import { releasesWith, unpacked } from "./releases.ts";

const merge = readMerge("merge", MERGE);

for (const end of ["stopped", "killed"] as const) {
  for (const release of releasesWith(`${end}.br`)) {
    test(`${release}, ${end}: its data folder opens, accepts writes, and opens again`, async (t) => {
      const recorded = recordedData(release, end);
      // The killed node had an expired value. It is hidden immediately, but stays in the hash until it is swept.
      const unhashed = end === "killed" ? { hash: "" } : {};
      const seenAt = async (url: string): Promise<DataSnapshot> => ({ ...(await readData(url)), ...unhashed });
      const folder = await unpacked(t, release, `${end}.br`);
      t.true(existsSync(join(folder, "data.mdb")));
      const node = await startTestNode(t, { folder, merge, name: "released" });
      await node.ready;
      t.deepEqual(await seenAt(node.url), { ...recorded, ...unhashed });
      await writeData(node.url, "new", "old");
      const written = await seenAt(node.url);
      t.notDeepEqual(written, recorded);
      await node.stop();
      const again = await startNode({ port: 0, peers: [], folder, merge, name: "released", log: { write: () => undefined } });
      t.teardown(() => again.stop());
      t.deepEqual(await seenAt(again.url), written);
    });
  }
}
