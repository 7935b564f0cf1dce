/** Subscribers hear of an expired collection in every mode, although a peer is down and nobody has run CONFIG SET. */
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { startWithPrimary } from "../../server/primary/support.ts";
import { longTestIf } from "../../support/long.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { startRing } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { connectLines } from "./resp-client.ts";

const EVENTS = { notifyKeyspaceEvents: "Ex" };
const KEYS = [..."abcdefgh"];

const MODES: Record<string, (t: ExecutionContext) => Promise<TestNode[]>> = {
  "full copies": (t) => startCluster(t, 3, EVENTS),
  "a primary": (t) => startWithPrimary(t, 3, () => EVENTS),
  async voters(t) {
    const folder = await temporaryFolder(t);
    return startWithPrimary(t, 3, (at) => ({ ...EVENTS, voters: ["node1", "node2", "node3"], folder: `${folder}/${at}` }));
  },
  "a ring": (t) => startRing(t, 3, () => EVENTS),
};

for (const [mode, start] of Object.entries(MODES)) {
  longTestIf(mode === "voters" || mode === "a ring")(`with ${mode}, each node reports each expired hash once`, async (t) => {
    const nodes = await start(t);
    await until("the nodes to meet", () => nodes.every(({ kv }) => kv.status().peers.every(({ status }) => status === "alive")), nodes);
    const send = await connectLines(t, nodes[0]!.port);
    for (const key of KEYS) t.is(await send(`HSET ${key} f 1`), ":1");
    const copies = KEYS.length * (mode === "a ring" ? 2 : 3);
    await until("all copies", () => nodes.reduce((sum, { kv }) => sum + kv.status().keys, 0) === copies, nodes);
    await nodes.pop()!.stop();
    const heard = await Promise.all(nodes.map((node) => listen(t, node)));
    for (const key of KEYS) t.is(await send(`PEXPIRE ${key} 500`), ":1");
    await until("the events", () => heard.every(({ length }) => length >= KEYS.length), nodes);
    await send("SET last 1 PX 500");
    await until("a later event", () => heard.every((keys) => keys.includes("last")), nodes);
    for (const keys of heard) t.deepEqual(keys.toSorted(), [...KEYS, "last"]);
  });
}

async function listen(t: ExecutionContext, { port }: TestNode): Promise<string[]> {
  const listener = new Redis({ port, host: "127.0.0.1" });
  t.teardown(() => listener.disconnect());
  const keys: string[] = [];
  await listener.on("message", (_, key) => keys.push(key)).subscribe("__keyevent@0__:expired");
  return keys;
}

test("the option is checked, and CONFIG shows and overrides it", async (t) => {
  await t.throwsAsync(startTestNode(t, { notifyKeyspaceEvents: "EQ" }), { code: "invalid", message: /accepts the letters .*, not Q$/ });
  const send = await connectLines(t, (await startTestNode(t, EVENTS)).port);
  t.is(await send("CONFIG GET notify-keyspace-events"), "[$notify-keyspace-events $xE]");
  await send("CONFIG SET notify-keyspace-events KA");
  t.is(await send("CONFIG GET notify-keyspace-events"), "[$notify-keyspace-events $AK]");
});
