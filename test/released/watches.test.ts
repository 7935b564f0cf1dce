/** A watch with `initial` follows a cluster of processes through its upgrade, and then through a rolling restart. */
import test from "ava";
import { isDeepStrictEqual } from "node:util";
import { untilLevelRose } from "../client/sdk/resuming.ts";
import { connect } from "../support/patience.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { ModeCluster } from "./modes.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

for (const mode of ["unpartitioned", "zones", "primary", "voters"] as const)
  test.serial(`${mode}: a watch ends with the cluster's keys after an upgrade, and a rolling restart does not reset it`, async (t) => {
    const cluster = await ModeCluster.create(t, mode, await temporaryFolder(t), 3);
    await cluster.start(await releasedProgram(t, NEWEST));
    const store = connect({ nodes: cluster.nodes.map(({ url }) => url) });
    const expected = new Map<string, unknown>();
    let step = 0;
    const follow = (since?: string, values = new Map<string, unknown>()) => {
      const reader = { values, resets: 0, since, watch: store.watch({ initial: true, since }) };
      const following = (async () => {
        for await (const event of reader.watch) {
          if (event.kind === "put") reader.values.set(event.key, event.value);
          if (event.kind === "delete") reader.values.delete(event.key);
          if (event.kind === "checkpoint") reader.since = event.checkpoint;
          if (event.kind !== "reset") continue;
          reader.values.clear();
          reader.resets++;
        }
      })();
      t.teardown(() => (reader.watch.close(), following));
      return reader;
    };
    const change = async ({ values }: ReturnType<typeof follow>): Promise<void> => {
      step++;
      await Promise.all([store.put(`kept${step}`, step), store.put(`gone${step}`, step), store.delete(`gone${step - 1}`)]);
      expected
        .set(`kept${step}`, step)
        .set(`gone${step}`, step)
        .delete(`gone${step - 1}`);
      await waitFor(`the watch to have step ${step}`, () => isDeepStrictEqual(values, expected), cluster);
    };
    const restartAll = async (reader: ReturnType<typeof follow>): Promise<void> => {
      await change(reader);
      for (const at of [0, 1, 2]) {
        await cluster.start(undefined, [at]);
        await change(reader);
      }
    };

    await restartAll(follow());
    await untilLevelRose(cluster.nodes);
    const live = follow();
    await change(live);
    const [since, before] = [live.since, new Map(live.values)];
    await restartAll(live);
    const resumed = follow(since, before);
    await change(resumed);
    t.deepEqual([typeof since, live.resets, resumed.resets], ["string", 0, 0]);
  });
