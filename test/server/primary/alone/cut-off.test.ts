/** A voter without a majority refuses requests on every interface, and sends its clients away. */
import { once } from "node:events";
import { connect } from "node:net";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { grpcClient } from "../../../api/grpc/support.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { send } from "../../../support/http.ts";
import { longTest } from "../../../support/long.ts";
import { until } from "../../../support/nodes.ts";
import { primaryFirst, startVoters } from "../support.ts";
import { including } from "../../../support/explained.ts";

const REFUSAL = "this node cannot serve: this node reaches no majority of the voters";

/** Sends the text, and waits for `greeting`. `closed` resolves with all that has arrived, when the node closes the connection. */
async function openRaw(t: ExecutionContext, port: number, text: string, greeting: string) {
  const socket = connect(port, "127.0.0.1").setEncoding("utf8");
  t.teardown(() => socket.destroy());
  let received = "";
  const closed = once(socket, "close").then(() => received);
  socket.on("data", (more: string) => (received += more)).write(text);
  await until(greeting, () => received.includes(greeting));
  return { closed };
}

test.serial("a follower that is cut off ends what waits, refuses what comes, and serves again afterwards", async (t) => {
  const { nodes, silenceAll, heal } = await startVoters(t);
  const node = nodes[1];
  const { port, url } = node;
  const ask = async (line: string) => (await connectLines(t, port))(line);
  t.regex(await ask("SENTINEL CKQUORUM mymaster"), /^\+OK 3 usable/);
  const outages: (string | undefined)[] = [];
  node.keys.watch("", { onEvent: () => undefined, onGap: () => undefined, onOutage: (outage) => outages.push(outage?.why) });
  const idle = await openRaw(t, port, "PING\r\n", "PONG");
  const subscriber = await openRaw(t, port, "SUBSCRIBE news\r\n", "news");
  const popper = await openRaw(t, port, "PING\r\nBLPOP jobs 0\r\n", "PONG");
  const watch = await openRaw(t, port, "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", "retry");

  silenceAll();
  const [read, write] = [node.keys.get("k"), node.keys.write([{ key: "late", value: Buffer.from("1") }])];
  await Promise.all([
    t.throwsAsync(read, { code: "unavailable", message: new RegExp(REFUSAL) }),
    t.throwsAsync(write, { code: "unknown-outcome", message: /no longer the primary/ }),
  ]);
  await Promise.all([idle.closed, subscriber.closed, watch.closed]);
  t.regex(await popper.closed, /-(?:UNKNOWN|READONLY)/);

  for (const line of ["GET k", "SET k v\r\nGET k", "BLPOP jobs 0", "PUBLISH news x", "MULTI\r\nINCR n\r\nEXEC"])
    await (
      await openRaw(t, port, `${line}\r\n`, `-READONLY ${REFUSAL}`)
    ).closed;
  await (
    await openRaw(t, port, "SUBSCRIBE news\r\n", "news")
  ).closed;
  for (const path of ["/v1/kv/k", "/v1/kv", "/v1/watch", "/store", "/readyz"]) {
    const { status, text } = await send(url, "GET", path);
    t.deepEqual([path, status, text.includes(REFUSAL)], [path, 503, true]);
  }
  t.like(await send(url, "PUT", "/v1/kv/k", { body: "1" }), { status: 503 });
  t.like(await send(url, "GET", "/primary"), { status: 503 });
  await t.throwsAsync(grpcClient(t, port, "kvstore.proto", "kvstore.KvStore").call("Put", { key: "k", value: "v" }), { code: 14 });
  await t.throwsAsync(node.kv.write([{ key: "k", value: Buffer.from("1") }]), { code: "unavailable" });
  t.is(await ask("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"), "nil *");
  t.regex(await ask("SENTINEL MASTERS"), /s_down,o_down/);
  for (const word of ["MASTER", "CKQUORUM", "FAILOVER"]) t.regex(await ask(`SENTINEL ${word} mymaster`), /^-NOQUORUM .*no majority/);
  t.like(await send(url, "POST", "/backup"), { status: 200 });

  heal();
  await primaryFirst(nodes);
  t.is(await ask("EXISTS k n"), ":0");
  t.like(await send(url, "GET", "/readyz"), { status: 200 });
  t.deepEqual(
    outages.map((why) => why?.slice(0, REFUSAL.length)),
    [REFUSAL, undefined],
  );
});

longTest("ioredis and node-redis leave a primary that is cut off, also if it is their first Sentinel", async (t) => {
  const { nodes, isolate } = await startVoters(t);
  const sentinels = nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
  // The other Sentinels may name the old primary for a moment longer, so a client can return to it and get READONLY.
  const reconnectOnError = ({ message }: Error) => message.startsWith("READONLY") && 2;
  const [producer, worker, listener] = [0, 1, 2].map(() => {
    const client = new Redis({ name: "mymaster", sentinels, maxRetriesPerRequest: null, reconnectOnError }).on("error", () => undefined);
    t.teardown(() => client.disconnect());
    return client;
  }) as [Redis, Redis, Redis];
  const nodeRedis = createSentinel({ name: "mymaster", sentinelRootNodes: [...sentinels] }).on("error", () => undefined);
  t.teardown(() => nodeRedis.destroy());
  await Promise.all([nodeRedis.connect(), listener.subscribe("news"), worker.ping(), producer.set("k", "before")]);
  const [job, message] = [worker.blpop("jobs", 0), once(listener, "message")];

  isolate(nodes[0]);
  const [next] = await primaryFirst(nodes.slice(1));
  t.is(await nodeRedis.get("k"), "before");
  t.is(nodeRedis.getMasterNode()?.port, next.port);
  await producer.rpush("jobs", "one");
  t.true(...including(await producer.info("server"), `tcp_port:${next.port}`));
  t.deepEqual(await job, ["jobs", "one"]);
  await until("the subscriber to move", async () => (await producer.publish("news", "hello")) > 0);
  t.deepEqual(await message, ["news", "hello"]);
  const ask = await connectLines(t, next.port);
  t.regex(await ask("SENTINEL CKQUORUM mymaster"), /^-NOQUORUM 2 usable Sentinels/);
});
