/** What has expired is only hidden: a deletion removes it, and an extension from another node shows it again. */
import test from "ava";
import { CommandNodes } from "../../core/collections/command-nodes.ts";
import { compared } from "../../support/explained.ts";
import { holds, perRuns } from "../../support/property.ts";
import { EXPIRY_LAWS } from "./laws.ts";

for (const { title, property, numRuns, reached } of EXPIRY_LAWS)
  test.serial(title, async (t) => {
    await holds(t, property, { numRuns });
    for (const count of Object.values(reached)) t.true(...compared(count, ">=", Math.floor(perRuns(1))));
  });

/** The key has expired at node 0, and node 1 has extended it in time. */
async function extendedElsewhere(creation: readonly string[], storing: "members" | "whole" = "members"): Promise<CommandNodes> {
  const cluster = await CommandNodes.create(2, storing);
  for (const line of creation) await cluster.run(0, line);
  for (const at of [0, 1]) cluster.setStoring(at, "members");
  await cluster.run(0, "EXPIRE k 5");
  await cluster.converge();
  await cluster.run(1, "EXPIRE k 1000");
  cluster.clock.advance(6_000);
  return cluster;
}

for (const storing of ["members", "whole"] as const)
  for (const [lines, replies] of [
    [["HDEL k a"], [0]],
    [
      ["HDEL k a", "HDEL k x", "EXISTS k", "EXPIRE k 5"],
      [0, 0, 0, 0],
    ],
  ] as const)
    test.serial(`a transaction removes a field of an expired hash that is stored as ${storing}: ${lines.join(", ")}`, async (t) => {
      const cluster = await extendedElsewhere(["HSET k a 1 b 2"], storing);
      t.deepEqual(await cluster.runTogether(0, lines), replies);
      await cluster.converge();
      t.deepEqual(cluster.texts(), ['{"b":2}', '{"b":2}']);
    });

test.serial("a script deletes an expired hash, also one that it has written to", async (t) => {
  for (const script of ["redis.call('DEL','k')", "redis.call('HSET','k','x',1);redis.call('DEL','k')"]) {
    const cluster = await extendedElsewhere(["HSET k a 1 b 2"]);
    await cluster.run(0, `EVAL ${script} 0`);
    await cluster.converge();
    t.deepEqual(cluster.texts(), [undefined, undefined]);
  }
});

for (const [line, reply] of [
  ["DEL k", 0],
  ["GETDEL k", null],
] as const)
  test.serial(`${line} finds no expired string, and removes it`, async (t) => {
    const cluster = await extendedElsewhere(["SET k v"]);
    t.is(await cluster.run(0, line), reply);
    t.deepEqual(cluster.siblings(0), []);
  });

test.serial("a transaction that deletes only what was never there writes nothing", async (t) => {
  const cluster = await CommandNodes.create(1);
  const { node } = cluster.nodes[0]!;
  node.write = () => Promise.reject(new Error("it has written"));
  t.deepEqual(await cluster.runTogether(0, ["DEL k", "HDEL k a", "GETDEL k"]), [0, 0, null]);
});
