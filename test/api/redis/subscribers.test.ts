/** PUBSUB NUMSUB across nodes. */
import test from "ava";
import { Redis } from "ioredis";
import { startCluster, until } from "../../support/nodes.ts";

test("NUMSUB counts the subscribers of all nodes", async (t) => {
  const nodes = await startCluster(t, 2);
  const [asking, here, there, alsoThere] = [0, 0, 1, 1].map((at) => new Redis({ port: nodes[at]!.port, host: "127.0.0.1" }));
  t.teardown(() => [asking, here, there, alsoThere].forEach((client) => client!.disconnect()));
  await Promise.all([here!.subscribe("a"), there!.subscribe("a", "b"), alsoThere!.subscribe("a")]);
  // A node's first ping does not yet say which messages it reads.
  await until("the other node is asked", async () => (await asking!.pubsub("NUMSUB", "b"))[1] === 1, nodes);
  t.deepEqual(await asking!.pubsub("NUMSUB", "a", "none", "b"), ["a", 3, "none", 0, "b", 1]);
  await there!.unsubscribe("a");
  t.deepEqual(await asking!.pubsub("NUMSUB", "a"), ["a", 2]);
});
