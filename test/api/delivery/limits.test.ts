/** The limits on clients, from both sides, and what an operator sees of them. */
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../../cmd/commands/doctor.ts";
import { readEvents } from "../../../lib/client/sdk/watch.ts";
import { Capacity } from "../../../lib/net/listener/capacity.ts";
import { createNode } from "../../../lib/server/embedded.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { including } from "../../support/explained.ts";
import { send } from "../../support/http.ts";
import { connectHttp2 } from "../../support/http2.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connectResp, itemsOf } from "../redis/resp-client.ts";
import { openRedis, openWatch } from "./crowd.ts";

async function watch(t: ExecutionContext, url: string, headers: Record<string, string> = {}): Promise<IncomingMessage> {
  const [response] = (await once(get(`${url}/v1/watch`, { agent: false, headers }), "response")) as [IncomingMessage];
  t.teardown(() => response.destroy());
  return response;
}

test("a refusal names --max-clients, and shows in the log, the metrics and doctor", async (t) => {
  const { port, url, lines } = await startTestNode(t, { clientsMax: 10 });
  for (let left = 10; left > 0; left--) t.is(await (await connectResp(t, port))("PING"), "+PONG");
  for (let left = 5; left > 0; left--) t.is((await watch(t, url)).statusCode, 200);
  t.is(await (await connectResp(t, port))("PING"), "-ERR max number of clients reached", "libraries compare the whole text");
  await t.throwsAsync(openRedis(t, port, "PING"), { message: /^-ERR max number of clients reached: .*10 Redis clients .*--max-clients/ });
  const { status, json } = await send(url, "GET", "/v1/watch");
  t.is(status, 503);
  t.regex(json.detail, /limit of 5 watches .*--max-clients/);
  t.is(lines.filter((line) => line.startsWith("refused a client")).length, 2, "one line for each limit");
  const { text } = await send(url, "GET", "/metrics");
  for (const line of ['clients{limit="watches"} 5', 'clients_max{limit="redisClients"} 10', 'refused_total{limit="redisClients"} 2'])
    t.true(...including(text, line));
  const report = JSON.stringify(await runCommand(doctor, [`--node=${url}`]).catch((error: unknown) => error));
  for (const part of ["Redis clients: 10. Watches: 5.", "has 5 of at most 5 watches", "It has refused 2 since its start"])
    t.true(...including(report, part));
});

test("watches over HTTP/2 and on an embedded node have the same limit, and an ended one frees its place", async (t) => {
  const { url } = await startTestNode(t, { clientsMax: 4 });
  const { open, request } = await connectHttp2(t, url);
  const streams = [1, 2].map(() => open("GET", "/v1/watch").end());
  await Promise.all(streams.map((stream) => once(stream, "response")));
  t.regex((await request("GET", "/v1/watch")).text, /limit of 2 watches/);
  streams[0]!.destroy();
  await until("a place is free", async () => (await request("GET", "/status")).json.watches.open === 1);

  const embedded = await createNode({ memory: true, clientsMax: 2 });
  t.teardown(() => embedded.stop());
  const ask = () => embedded.fetch(new Request("http://localhost/v1/watch"));
  const first = await ask();
  t.deepEqual([first.status, (await ask()).status], [200, 503]);
  await first.body!.cancel();
  t.is((await ask()).status, 200);
});

test("few open files lower the limits, leave room for peers, and are named as the cause", (t) => {
  const limitsOf = (files: number) => Object.values(new Capacity(10_000, files).slots).map(({ max }) => max);
  t.deepEqual([1_024, 4_096, 65_536].map(limitsOf), [
    [899, 899, 899, 450],
    [3_875, 3_875, 3_875, 1_938],
    [10_000, 10_000, 10_000, 5_000],
  ]);
  const capacity = new Capacity(10_000, 16_384);
  capacity.detected = 15_779;
  t.false(capacity.isExceeded("redisClients"));
  capacity.detected++;
  t.deepEqual([capacity.isExceeded("redisClients"), capacity.isExceeded("httpConnections")], [true, true]);
  t.regex(capacity.slots.redisClients.refuse(), /limit of 16384 open files .*ulimit -n/);
});

test("an EventSource that was refused gets a reset when it returns, unless it has a position", async (t) => {
  const { url } = await startTestNode(t, { clientsMax: 2 });
  const accept = "text/event-stream";
  const first = await watch(t, url);
  const idsOf = async (response: IncomingMessage): Promise<string[]> => {
    const ids: string[] = [];
    for await (const { id, data } of readEvents(response)) if (data !== "") ids.push(id);
    return ids;
  };
  t.deepEqual(await idsOf(await watch(t, url, { accept, "last-event-id": "its own" })), []);
  const [id] = await idsOf(await watch(t, url, { accept }));
  first.destroy();
  await until("a place is free", async () => (await send(url, "GET", "/status")).json.watches.open === 0);
  const { value } = await readEvents(await watch(t, url, { accept, "last-event-id": id! })).next();
  t.is(value.event, "reset");
});

longTest("one write of 600 values and 6 MB reaches a watcher whole", async (t) => {
  const { port, kv } = await startTestNode(t);
  const watcher = await openWatch(t, port, "");
  await kv.write(Array.from({ length: 600 }, (_, at) => ({ key: `k${at}`, value: Buffer.from(`"${"x".repeat(10_000)}"`) })));
  await until("all events arrive", () => watcher.count === 600 || watcher.socket.destroyed);
  t.is(watcher.count, 600);
});

longTest("a connection has up to 250,000 channels", async (t) => {
  const { port } = await startTestNode(t);
  const [subscriber, other] = [await openRedis(t, port, "PING"), await connectResp(t, port)];
  let refusal = "";
  subscriber.socket.on("data", (chunk: Buffer) => (refusal = (refusal + String(chunk)).slice(-200)));
  for (let from = 0; from < 250_000; from += 1_000)
    subscriber.socket.write(`SUBSCRIBE ${Array.from({ length: 1_000 }, (_, at) => from + at).join(" ")}\r\n`);
  subscriber.socket.write("SUBSCRIBE last\r\n");
  await until("the refusal", () => refusal.includes("-ERR a client can subscribe to at most 250000"));
  t.deepEqual(itemsOf(await other("PUBSUB", "NUMSUB", "249999", "last")), ["$249999", ":1", "$last", ":0"]);
  t.regex((await other("INFO")) as string, /pubsub_clients:1\r[^]*pubsub_channels:250000\r/);
});
