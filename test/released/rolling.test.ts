/** Upgrades a cluster of the last release node by node, and takes nodes back. */
import test from "ava";
import { startTestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { helpersFor, ModeCluster } from "./modes.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

for (const mode of ["unpartitioned", "zones", "agreed", "primary", "voters"] as const) {
  test.serial(`${mode}: each node serves every kind of key while one is upgraded, and after it goes back`, async (t) => {
    const { readKinds, writeKinds, expectKinds } = helpersFor(NEWEST, mode);
    const program = await releasedProgram(t, NEWEST);
    const cluster = await ModeCluster.create(t, mode, await temporaryFolder(t), 3);
    const model = await startTestNode(t);
    let before: string | undefined;
    const writeAt = async (at: number, mark: string): Promise<void> => {
      t.deepEqual(await writeKinds(cluster.nodes[at]!.url, mark, before), await writeKinds(model.url, mark, before));
      for (const written of [mark, before ?? mark]) await expectKinds(t, cluster.nodes, written, await readKinds(model.url, written));
      before = mark;
    };
    await cluster.start(program);
    await writeAt(0, "released");
    await cluster.start(undefined, [1]);
    await writeAt(1, "upgraded");
    await cluster.start(undefined, [2]);
    await writeAt(0, "last");
    await cluster.discardFolder(1);
    await cluster.start(program, [1]);
    await writeAt(1, "back");
    await cluster.start(program, [2]);
    await writeAt(2, "kept");
  });
}
