/** The messages of one connection keep their order, wherever its transactions and scripts run. */
import { once } from "node:events";
import { connect } from "node:net";
import test, { type ExecutionContext } from "ava";
import { startSteadyVoters, startWithPrimary } from "../../../server/primary/support.ts";
import { until, type TestNode } from "../../../support/nodes.ts";
import { startRing } from "../../../support/rings.ts";
import { connectResp } from "../../redis/resp-client.ts";

const WAYS: readonly ((key: string, message: string) => string[][])[] = [
  (key, message) => [["MULTI"], ["SET", key, "1"], ["PUBLISH", "news", message], ["EXEC"]],
  (_, message) => [["PUBLISH", "news", message]],
  (key, message) => [["EVAL", "redis.call('SET', KEYS[1], 1) return redis.call('publish', 'news', ARGV[1])", "1", key, message]],
  (key, message) => [["EVAL", "return redis.call(ARGV[1], 'news', ARGV[2])", "1", key, "PUBLISH", message]],
  (_, message) => [["PUBLISH", "news", message]],
];

const CLUSTERS: Readonly<Record<string, (t: ExecutionContext) => Promise<readonly TestNode[]>>> = {
  "with voters": startSteadyVoters,
  "with a primary": (t) => startWithPrimary(t, 3),
  "on a ring": (t) => startRing(t, 3),
};

async function subscribe(t: ExecutionContext, { port }: TestNode): Promise<() => string[]> {
  const socket = connect(port, "127.0.0.1").setEncoding("latin1");
  t.teardown(() => socket.destroy());
  socket.write("SUBSCRIBE news\r\n");
  await once(socket, "data");
  let text = "";
  socket.on("data", (more: string) => (text += more));
  return () => text.match(/#\d+(?=\r)/g) ?? [];
}

for (const [name, start] of Object.entries(CLUSTERS))
  test.serial(`${name}, every subscriber gets a connection's messages in order`, async (t) => {
    const nodes = await start(t);
    const subscribers = await Promise.all(nodes.map((node) => subscribe(t, node)));
    const send = await connectResp(t, nodes[1]!.port);
    const messages = Array.from({ length: 200 }, (_, at) => `#${at}`);
    const lines = messages.flatMap((message, at) => WAYS[at % WAYS.length]!(`key${at}`, message));
    await Promise.all(lines.map((words) => send(...words)));
    await until("all have arrived", () => subscribers.every((read) => read().length === messages.length));
    for (const read of subscribers) t.deepEqual(read(), messages);
  });
