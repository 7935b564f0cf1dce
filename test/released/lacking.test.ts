/** Today's nodes use a mode that a member of the last release runs without. */
import test from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { startTestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { helpersFor, ModeCluster } from "./modes.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

for (const mode of ["unpartitioned", "zones"] as const)
  test.serial(`${mode}: nodes with --primary work beside the last release, also with pipelines and scripts`, async (t) => {
    const { readKinds, writeKinds, expectKinds } = helpersFor(NEWEST, mode);
    const cluster = await ModeCluster.create(t, mode, await temporaryFolder(t), 3);
    const [program, model] = [await releasedProgram(t, NEWEST), await startTestNode(t)];
    await cluster.start(program);
    for (const at of [0, 1]) await cluster.start(undefined, [at], ["--primary", "--failover=10"]);
    for (const at of [0, 2]) {
      t.deepEqual(await writeKinds(cluster.nodes[at]!.url, `at${at}`), await writeKinds(model.url, `at${at}`));
      await expectKinds(t, cluster.nodes, `at${at}`, await readKinds(model.url, `at${at}`));
    }
    const client = await connectLines(t, cluster.ports[1]!);
    for (let tag = 0; tag < 16; tag++) {
      const script = `EVAL return(redis.call('incr',KEYS[1])) 1 n${tag}`;
      const replies = await Promise.all([`SET n${tag} 1`, script, `INCR n${tag}`, "MULTI", script, "EXEC"].map(client));
      t.deepEqual(replies, ["+OK", ":2", ":3", "+OK", "+QUEUED", "[:4]"]);
    }
  });
