/** PUBSUB NUMSUB and shard channels, across nodes. */
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { startSteadyVoters, startWithPrimary } from "../../server/primary/support.ts";
import { longTestIf } from "../../support/long.ts";
import { startCluster, until, type TestNode } from "../../support/nodes.ts";
import { startRing } from "../../support/rings.ts";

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

const MODES: Readonly<Record<string, (t: ExecutionContext) => Promise<readonly TestNode[]>>> = {
  "in the default mode": (t) => startCluster(t, 2),
  "on a ring": (t) => startRing(t, 2),
  "with a primary": (t) => startWithPrimary(t, 2),
  "with voters": startSteadyVoters,
};

for (const [mode, start] of Object.entries(MODES))
  longTestIf(mode !== "in the default mode")(`shard channels reach all nodes, and stay apart from other channels, ${mode}`, async (t) => {
    const nodes = await start(t);
    const [sender, listener] = [1, 0].map((at) => new Redis({ port: nodes[at]!.port, host: "127.0.0.1" })) as [Redis, Redis];
    t.teardown(() => [sender, listener].forEach((client) => client.disconnect()));
    const received: string[] = [];
    for (const kind of ["message", "pmessage", "smessage"])
      listener.on(kind, (...words: string[]) => received.push([kind, ...words].join(" ")));
    await listener.ping();
    await Promise.all([listener.subscribe("a"), listener.psubscribe("*"), listener.ssubscribe("a")]);
    await until("the other node is asked", async () => (await sender.pubsub("SHARDNUMSUB", "a"))[1] === 1, nodes);
    await sender.select(3);
    await sender.spublish("a", "1");
    await sender.publish("a", "2");
    await until("the last message", () => received.includes("pmessage * a 2"), nodes);
    t.deepEqual(received, ["smessage a 1", "message a 2", "pmessage * a 2"]);
    await listener.sunsubscribe();
    t.deepEqual(
      [await sender.pubsub("SHARDNUMSUB", "a"), await sender.pubsub("NUMSUB", "a")],
      [
        ["a", 0],
        ["a", 1],
      ],
    );
  });
