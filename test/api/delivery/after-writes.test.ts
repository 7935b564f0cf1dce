/** A subscriber at another node reads the write that a message announces. */
import { once } from "node:events";
import { connect } from "node:net";
import test, { type ExecutionContext } from "ava";
import { PATIENCE_MS } from "../../../lib/cluster/node/broadcast.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { freePorts } from "../../support/ports.ts";
import { connectLines, type SendLine } from "../redis/resp-client.ts";

const SCRIPT = "redis.call('SET',KEYS[1],ARGV[1]);redis.call('PUBLISH','news','x')";

const pipelined = (send: SendLine, ...lines: string[]) => Promise.all(lines.map(send));

const WAYS: Record<string, (send: SendLine, other: SendLine, value: string) => Promise<unknown>> = {
  "a pool": (send, other, value) => send(`SET k ${value}`).then(() => other("PUBLISH news x")),
  "a pipeline": (send, _, value) => pipelined(send, `SET k ${value}`, "PUBLISH news x"),
  "a transaction": (send, _, value) => pipelined(send, "MULTI", "PUBLISH news x", `SET k ${value}`, "EXEC"),
  "a script": (send, _, value) => send(`EVAL ${SCRIPT} 1 k ${value}`),
};

async function staleReads(t: ExecutionContext, from: TestNode, to: TestNode, nodes: readonly TestNode[]): Promise<string[]> {
  const [send, other] = [await connectLines(t, from.port), await connectLines(t, from.port)];
  const subscriber = connect(to.port, "127.0.0.1");
  t.teardown(() => subscriber.destroy());
  subscriber.write("SUBSCRIBE news\r\n");
  await once(subscriber, "data");
  const isInSync = ({ kv }: TestNode) => kv.status().peers.filter(({ status }) => status === "alive").length === nodes.length - 1;
  await until("all have met", () => nodes.every(isInSync), nodes);
  const stale: string[] = [];
  for (const [way, announce] of Object.entries(WAYS)) {
    for (let round = 0; round < 10; round++) {
      const value = `${way.slice(2)}-${round}`;
      const beganMs = performance.now();
      const read = once(subscriber, "data").then(() => to.command("GET k"));
      await announce(send, other, value);
      const isFresh = JSON.stringify(await read).includes(value);
      // A machine may be so busy that the message stops waiting.
      if (!isFresh && performance.now() - beganMs < PATIENCE_MS) stale.push(value);
    }
  }
  return stale;
}

test("a message follows its write to a peer", async (t) => {
  const nodes = await startCluster(t, 2);
  t.deepEqual(await staleReads(t, nodes[0]!, nodes[1]!, nodes), []);
});

test("a message follows its write from spoke to spoke", async (t) => {
  const hub = await startTestNode(t, { name: "hub" });
  const closed = await freePorts(2);
  const spokes = await Promise.all(
    closed.map((port, at) => startTestNode(t, { name: `shop${at}`, join: [hub.url], address: `http://127.0.0.1:${port}` })),
  );
  t.deepEqual(await staleReads(t, spokes[0]!, spokes[1]!, [hub, ...spokes]), []);
});
