/** A node's events, the cluster status, and the history of the last hour, over real sockets. */
import { get, type IncomingMessage } from "node:http";
import test, { type ExecutionContext } from "ava";
import { readEvents } from "../../../../lib/client/sdk/watch.ts";
import { createCluster } from "../../../../lib/server/observability/cluster.ts";
import { send } from "../../../support/http.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile } from "../../../support/secrets.ts";
import { compared, satisfying } from "../../../support/explained.ts";

interface ReceivedEvent {
  readonly id: string;
  readonly event: string;
  readonly data: Readonly<Record<string, any>>; // eslint-disable-line @typescript-eslint/no-explicit-any -- events of all shapes
}

async function listen(t: ExecutionContext, url: string, query = "", lastEventId?: string) {
  const headers = lastEventId === undefined ? {} : { "last-event-id": lastEventId };
  const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`${url}/v1/events${query}`, { agent: false, headers }, resolve).on("error", reject);
  });
  t.is(incoming.statusCode, 200);
  const events: ReceivedEvent[] = [];
  const collect = async (): Promise<void> => {
    for await (const { id, event, data } of readEvents(incoming))
      if (data !== "") events.push({ id, event, data: JSON.parse(data) as ReceivedEvent["data"] });
  };
  const ended = collect().catch(() => undefined);
  t.teardown(() => incoming.destroy());
  const find = (event: string, like: object = {}): ReceivedEvent | undefined =>
    events.find((one) => one.event === event && Object.entries(like).every(([name, value]) => one.data[name] === value));
  return { events, ended, find, stop: () => incoming.destroy() };
}

const put = (key: string, text: string) => ({ key, value: Buffer.from(text) });

test("pings, pushes and data changes are streamed as they happen", async (t) => {
  const nodes = await startCluster(t, 2);
  const [one, two] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  await until("both are up", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  const [first, second] = [await listen(t, one.url), await listen(t, two.url, "?keys=true")];
  await until("the first events arrive", () => first.events.length > 0 && second.events.length > 0);
  t.like(first.events[0], { event: "store", data: { keys: 0, values: 0, hash: one.kv.hash(), seen: {}, shown: undefined } });
  t.deepEqual(second.events[0]?.data["shown"], []);

  await one.kv.write([put("apple", "7"), put("pear", '"<b>green</b>"')]);
  await until("the push is acknowledged", () => second.find("push-ack") !== undefined && first.find("push-ack") !== undefined);
  const [sent, received] = [first.find("push"), second.find("push")];
  t.like(sent?.data, { way: "sent", peer: two.address, name: two.name, entries: 2, exchange: received?.data["exchange"] });
  t.like(received?.data, { way: "received", peer: one.address, name: one.name });
  t.deepEqual([received?.data["puts"], received?.data["deletes"]], [["apple", "pear"], []]);
  t.true(sent!.data["machineMs"] < received!.data["machineMs"], "sent before received, by the same clock");
  const held = second.events.findLast(({ event }) => event === "store")!.data;
  t.like(held, { keys: 2, hash: one.kv.hash(), writesAs: undefined });
  t.deepEqual(Object.values(held["seen"] as object), ["1-2"]);
  const { dot } = one.kv.get("apple")!;
  t.deepEqual(held["shown"][0], { key: "apple", values: [{ text: "7", dot, node: one.name, bytes: 1 }] });
  t.is(held["shown"][1].values[0].text, '"<b>green</b>"');
  t.is(first.events.findLast(({ event }) => event === "store")!.data["shown"], undefined, "keys were not requested");

  await one.kv.write([{ key: "pear", value: undefined }]);
  await until("the deletion is pushed", () => second.events.some(({ event, data }) => event === "push" && data["deletes"][0] === "pear"));
  await until(
    "a ping that found both equal",
    () => first.find("pong", { way: "received", same: true }) && second.find("pong", { way: "sent", same: true }),
    nodes,
  );
});

test("events report a peer going down, coming back and being repaired", async (t) => {
  const nodes = await startCluster(t, 2);
  const [one, two] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  await until("both are up", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  const first = await listen(t, one.url);
  await two.stop();
  await until("the peer is down", () => first.find("peer-down"), [one]);
  t.like(first.find("peer-down")?.data, { peer: two.address, name: two.name, why: "connection refused" });
  await one.kv.write([put("missed", "1")]);
  const again = await startTestNode(t, { port: two.port, peers: [one.address] });
  const second = await listen(t, again.url);
  await until("it is repaired", () => again.kv.get("missed") !== undefined && second.find("store", { keys: 1 }), [one, again]);
  await until("all events have arrived", () => first.find("peer-up") && first.find("in-sync"), [one, again]);
  t.deepEqual(first.find("repair-answer", { way: "sent" })?.data["puts"], ["missed"]);
  t.like(first.find("repair-request", { way: "received" })?.data, { peer: two.address, seen: {} });
});

test("a reader resumes after a disconnect, and gets a reset for an unknown id", async (t) => {
  const node = await startTestNode(t);
  const first = await listen(t, node.url);
  await node.kv.write([put("a", "1")]);
  await until("the event for a arrives", () => first.find("store", { keys: 1 }));
  first.stop();
  await node.kv.write([put("b", "1")]);
  const second = await listen(t, node.url, "", first.events.at(-1)!.id);
  await until("the event for b arrives", () => second.events.length > 0);
  t.like(second.events[0], { event: "store", data: { keys: 2, changed: ["b"] } });
  const recent = await listen(t, node.url, "?recent=true");
  await until("all since the first reader", () => recent.events.length > 3);
  t.deepEqual(
    recent.events.map(({ data }) => data["changed"] as unknown),
    [undefined, ["a"], ["b"], undefined],
  );
  const lost = await listen(t, node.url, "", "0123456789ab-7");
  await until("the first events arrive", () => lost.events.length > 1);
  t.deepEqual(
    lost.events.map(({ event }) => event),
    ["reset", "store"],
  );
  const refused = await send(node.url, "GET", "/v1/events?key=a");
  t.like(refused.json, { status: 400, field: "key" });
  await node.stop();
  await Promise.all([second.ended, lost.ended]);
});

test("/v1/cluster collects every status using the cluster key, and reports a node that is down", async (t) => {
  const nodes = await startCluster(t, 3, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const [one, two, three] = nodes as [(typeof nodes)[0], (typeof nodes)[0], (typeof nodes)[0]];
  const peersOf = ({ kv }: typeof one) => kv.status().peers;
  await until("all agree", () => nodes.every((node) => peersOf(node).every(({ inSync }) => inSync === true)), nodes);
  const getCluster = (query = "") => send(one.url, "GET", `/v1/cluster${query}`, { headers: { authorization: `Bearer ${READ_TOKEN}` } });
  t.is((await send(one.url, "GET", "/v1/cluster")).status, 401);
  t.is((await send(two.url, "GET", "/status")).status, 401, "a client needs a token there");
  const view = (await getCluster()).json as { nodes: ReceivedEvent["data"][] };
  const shown = view.nodes.map(({ name, state, asked, lagMs, status }) => [name, state, asked, lagMs, status.hash, status.history]);
  t.deepEqual(shown, [
    [one.name, "up", true, undefined, one.kv.hash(), undefined],
    ...peersOf(one).map(({ name }) => [name, "up", undefined, 0, one.kv.hash(), undefined]),
  ]);

  await three.stop();
  await until("the peer is down", () => peersOf(one).some(({ status }) => status === "dead"), [one, two]);
  const { nodes: now } = (await getCluster("?history=true")).json as { nodes: ReceivedEvent["data"][] };
  t.like(
    now.find(({ name }) => name === three.name),
    { state: "down", why: "connection refused", status: undefined },
  );
  t.is(typeof now.find(({ name }) => name === three.name)!["sinceMs"], "number");
  t.true(...satisfying(now.find(({ name }) => name === two.name)!["status"].history.peers, Array.isArray));
});

test("a peer that does not respond blocks nothing, and gets no second request meanwhile", async (t) => {
  const nodes = await startCluster(t, 2);
  await until("both are up", () => nodes.every(({ kv }) => kv.status().peers[0]?.status === "alive"), nodes);
  let asked = 0;
  const hangs = (): Promise<never> => (asked++, new Promise(() => undefined));
  const member = { address: "http://peer", route: "http://peer", name: "p", isUp: true, status: "alive", lagMs: () => 7 };
  const getCluster = createCluster({
    pingEveryMs: 1_000,
    ...{ name: "n", address: "http://n", deadlineMs: 1, status: () => ({}) as never, conflicts: async () => undefined },
    replica: { membership: { peers: () => [member] }, members: { relays: { remote: [] } } } as never,
    clock: { now: () => ({ wallMs: 1, monotonicMs: 1 }) },
    factsOf: () => ({ sinceMs: 1 }),
    links: { request: hangs, sideOf: () => undefined },
  });
  for (let i = 0; i < 2; i++)
    t.like(await getCluster(false), { nodes: [{ name: "n" }, { state: "up", lagMs: 7, why: "no answer in time" }] });
  t.is(asked, 1);
});

test("a peer's error is reported in place of its status", async (t) => {
  const answers = [
    [401, '{"error":"a token is needed here"}', "it answered 401: a token is needed here"],
    [200, "null", "its response is not a status"],
    [200, "<html>", "its answer cannot be read"],
  ] as const;
  for (const [status, text, why] of answers) {
    const member = { address: "http://peer", route: "http://peer", name: "p", isUp: true, status: "alive", lagMs: () => 0 };
    const getCluster = createCluster({
      pingEveryMs: 1_000,
      ...{ name: "n", address: "http://n", status: () => ({}) as never, conflicts: async () => undefined },
      replica: { membership: { peers: () => [member] }, members: { relays: { remote: [] } } } as never,
      clock: { now: () => ({ wallMs: 1, monotonicMs: 1 }) },
      factsOf: () => ({ sinceMs: 1 }),
      links: { request: () => Promise.resolve({ status, body: Buffer.from(text) }), sideOf: () => undefined },
    });
    t.like(await getCluster(false), { nodes: [{ name: "n" }, { state: "up", why }] });
  }
});

test("the history records agreement, repairs and rejections", async (t) => {
  const nodes = await startCluster(t, 2, { valueBytesMax: 100 });
  const [one, two] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  await until("both agree", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  await two.stop();
  await until("the peer is down", () => one.kv.status().peers[0]?.status === "dead", [one]);
  // It lists no peer, so the first ping follows the write. Otherwise the two empty stores could agree before it.
  const again = await startTestNode(t, { port: two.port, tuning: { pingEveryMs: 3_600_000, jitterMs: 0 } });
  await again.kv.write([put("meanwhile", "1")], { local: true });
  await until("the write has arrived", () => one.kv.get("meanwhile") !== undefined && one.kv.status().peers[0]?.inSync === true, [
    one,
    again,
  ]);
  t.is((await send(one.url, "PUT", "/v1/kv/report%3A1", { body: "x".repeat(200) })).status, 413);
  const { history, requests, repairing } = (await send(one.url, "GET", "/status?history=true")).json;
  t.deepEqual([requests.writes, requests.refused, repairing], [1, 1, undefined]);
  const [{ peer, name, spans }] = history.peers as [{ peer: string; name: string; spans: readonly { is: string }[] }];
  t.deepEqual([peer, name], [again.address, again.name]);
  const seen = spans.map(({ is }) => is).filter((is) => is === "same" || is === "away");
  t.deepEqual(seen.slice(-3), ["same", "away", "same"], "the node that started first saw the other as down");
  t.like(history.repairs[0], { peer: again.address, entriesIn: 1, cause: "away" });
  t.true(...compared(history.repairs[0].awayMs, ">", 0));
  t.like((history.minutes as object[]).at(-1), { writes: 1, refused: 1 });
  t.like(history.refusals[0], { status: 413, route: "PUT /v1/kv/{key}", key: "report:1" });
});
