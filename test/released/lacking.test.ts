/** Today's nodes use a feature that a released member lacks, or runs without. */
import test from "ava";
import { why } from "../../cmd/commands/why.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { startTestNode } from "../support/nodes.ts";
import { connect } from "../support/patience.ts";
import type { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { helpersFor, ModeCluster } from "./modes.ts";
import { FOURTH, NEWEST, releasedProgram, THIRD } from "./releases.ts";

// 0.3.0 knows no primary. Later releases know it, and run without it here.
for (const [release, mode] of [
  [THIRD, "ring"],
  [NEWEST, "unpartitioned"],
  [NEWEST, "zones"],
] as const)
  test.serial(`${release}, ${mode}: nodes with --primary work beside it, also with pipelines and scripts`, async (t) => {
    const { readKinds, writeKinds, expectKinds } = helpersFor(release, mode);
    const cluster = await ModeCluster.create(t, mode, await temporaryFolder(t), 3);
    const [program, model] = [await releasedProgram(t, release), await startTestNode(t)];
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

test.serial("6f2023e, ring: types and databases work through an older holder, or name the fix", async (t) => {
  const cluster = await ModeCluster.create(t, "ring", await temporaryFolder(t), 3);
  await cluster.start(await releasedProgram(t, THIRD));
  await cluster.start(undefined, [0]);
  const [today, old] = cluster.nodes as [NodeProcess, NodeProcess];
  let tag = 0;
  while ((await send(today.url, "GET", `/v1/why/${tag}`)).json.holders[0].name === today.name) tag++;
  const store = connect({ nodes: [today.url], database: 3, direct: false });
  const values = { counter: 5.5, hash: { a: "x" }, list: ["b", "a"], set: ["a"], string: "a", zset: { a: 1 } };
  for (const type of Object.keys(values) as (keyof typeof values)[]) {
    await store.put(`{${tag}}${type}`, values[type], { type });
    t.like(await store.read(`{${tag}}${type}`), { type, value: values[type] });
  }
  const stream = store.put(`{${tag}}x`, [{ id: "1-0", fields: ["a", "b"] }], { type: "stream" });
  await t.throwsAsync(stream, { code: "invalid", message: /cannot hold a stream.*upgrade it/ });
  await t.throwsAsync(store.memberPage(`{${tag}}hash`), { message: /upgrade it/ });

  // The client asks for types, which this node does not know.
  const direct = connect({ nodes: [old.url], direct: false });
  const watch = direct.watch();
  t.teardown(() => watch.close());
  await watch.opened;
  await direct.put(String(tag), 1);
  t.like((await watch[Symbol.asyncIterator]().next()).value, { key: String(tag), type: undefined });
  t.like((await direct.list()[Symbol.asyncIterator]().next()).value, { key: String(tag), type: undefined });
  t.deepEqual(await direct.getMany([String(tag), "none"]), [1, undefined]);
  t.like(await runCommand(why, [String(tag), `--node=${old.url}`]), { exitCode: 0 });
  await t.throwsAsync(direct.database(3).get("k"), { message: /"db" is unknown.*upgrade it/ });
});

test.serial("c86a3e5, ring: a consumer group is refused whoever holds its stream, and other commands go on", async (t) => {
  const cluster = await ModeCluster.create(t, "ring", await temporaryFolder(t), 3);
  await cluster.start(await releasedProgram(t, FOURTH));
  await cluster.start(undefined, [0]);
  const client = await connectLines(t, cluster.ports[0]!);
  for (let tag = 0; tag < 16; tag++) {
    const [, created, length] = await Promise.all([`XADD s${tag} 1 f v`, `XGROUP CREATE s${tag} g 0`, `XLEN s${tag}`].map(client));
    t.regex(created!, /^-ERR .*(?:upgrade it|holds the key does not know XGROUP)/);
    t.is(length, ":1");
  }
});
