/** Upgrades a cluster node by node, and takes nodes back. These tests mostly wait, so two files share them and run at once. */
import test from "ava";
import { STORAGE_FORMAT } from "../../lib/storage/folder.ts";
import { startTestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { helpersFor, ModeCluster, type Mode } from "./modes.ts";
import { releasedProgram, storageFormatOf } from "./releases.ts";

export function testRolling(release: string, mode: Mode): void {
  test.serial(`${release}, ${mode}: each node serves every kind of key while one is upgraded, and after it goes back`, async (t) => {
    const { readKinds, writeKinds, expectKinds } = helpersFor(release, mode);
    const program = await releasedProgram(t, release);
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
    if (storageFormatOf(release) < STORAGE_FORMAT) return;
    // A release with today's format can also go back on the folder that today's version has used.
    await cluster.start(program, [2]);
    await writeAt(2, "kept");
  });
}
