/** Watching over real sockets: events, resuming without a gap, and the limits on watchers. */
import { get, type IncomingMessage } from "node:http";
import test, { type ExecutionContext } from "ava";
import { createHono, parseUrl } from "../../../../lib/api/http/io/context.ts";
import { Keyspace } from "../../../../lib/core/routing/keyspace.ts";
import type { LocalKv } from "../../../../lib/core/interface/operation.ts";
import { createFeed } from "../../../../lib/api/http/v1/feed.ts";
import type { StreamLimits } from "../../../../lib/api/http/io/event-stream.ts";
import { createWatch } from "../../../../lib/api/http/v1/watch.ts";
import type { KvEvent, KvOperation } from "../../../../lib/core/interface/kv.ts";
import { readEvents, type StreamEvent } from "../../../../lib/client/sdk/watch.ts";
import { Capacity } from "../../../../lib/net/listener/capacity.ts";
import { send } from "../../../support/http.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";

const typeOf = () => "string" as const;

const put = (key: string, text: string, more: Partial<KvOperation> = {}): KvOperation => ({ key, value: Buffer.from(text), ...more });

interface Watching {
  readonly events: StreamEvent[];
  /** The id of the last event or heartbeat. */
  readonly lastId: () => string;
  readonly ended: Promise<void>;
  stop(): void;
}

/** Resolves when the response headers have arrived. */
async function watch(t: ExecutionContext, url: string, query = "", lastEventId?: string): Promise<Watching> {
  const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
    get(
      `${url}/v1/watch${query}`,
      { agent: false, headers: lastEventId === undefined ? {} : { "last-event-id": lastEventId } },
      resolve,
    ).on("error", reject);
  });
  t.deepEqual([incoming.statusCode, incoming.headers["content-type"]], [200, "text/event-stream"]);
  const events: StreamEvent[] = [];
  let lastId = "";
  const collect = async (): Promise<void> => {
    for await (const event of readEvents(incoming)) {
      lastId = event.id;
      if (event.data !== "") events.push(event);
    }
  };
  const ended = collect().catch(() => undefined);
  t.teardown(() => incoming.destroy());
  return { events, lastId: () => lastId, ended, stop: () => incoming.destroy() };
}

const shown = ({ events }: Watching): string[] =>
  events.map(({ event, data }) => `${event} ${(JSON.parse(data) as { key?: string }).key ?? ""}`);

test("puts, deletions and expiries under the prefix are sent with value and token", async (t) => {
  const node = await startTestNode(t);
  const watching = await watch(t, node.url, "?prefix=a/");
  await node.kv.write([put("a/1", "1.0"), put("b/1", "2"), put("a/2", "hi", { contentType: "text/plain", ttlMs: 1_500 })]);
  await node.kv.write([{ key: "a/1", value: undefined }]);
  await until("the expiry event arrives", () => watching.events.length >= 4, [node]);
  t.deepEqual(shown(watching), ["put a/1", "put a/2", "delete a/1", "expire a/2"]);
  const data = watching.events.map((event) => JSON.parse(event.data) as Record<string, unknown>);
  t.like(data[0], { key: "a/1", value: 1, bytes: 3 });
  t.regex(watching.events[0]!.data, /"value":1\.0\}$/);
  t.like(data[1], { value: "hi", contentType: "text/plain", encoding: undefined });
  t.deepEqual(Object.keys(data[2]!), ["key", "token"]);
  const late = await send(node.url, "PUT", "/v1/kv/a/1", { body: "x", headers: { "concord-token": String(data[2]!["token"]) } });
  t.is(late.status, 200, "a deletion's token is valid for a write");
});

test("writes on other nodes are sent too", async (t) => {
  const nodes = await startCluster(t, 2);
  // If a repair brings the cluster's first write, an empty node takes it for its first copy, and tells its watchers of an outage.
  await nodes[0]!.kv.write([put("first", "1")]);
  const isFilled = async (): Promise<boolean> => {
    const { kv, url } = nodes[1]!;
    if (kv.get("first") === undefined || kv.status().peers[0]?.inSync !== true) return false;
    return (await send(url, "GET", "/readyz")).status === 200;
  };
  await until("the second node has its first copy", isFilled, nodes);
  nodes[1]!.tick();
  const watching = await watch(t, nodes[1]!.url, "?prefix=k");
  await nodes[0]!.kv.write([put("k", "1")]);
  await until("the event arrives", () => watching.events.length > 0, nodes);
  t.deepEqual(shown(watching), ["put k"]);
});

test("a watch resumes after a disconnect without gaps or duplicates", async (t) => {
  const node = await startTestNode(t);
  const first = await watch(t, node.url, "?prefix=k");
  await node.kv.write([put("k1", "1"), put("other", "1"), put("k2", "{\n}")]);
  await until("both events arrive", () => first.events.length === 2);
  first.stop();
  await node.kv.write([put("k3", "1"), put("other", "2")]);
  await node.kv.write([{ key: "k1", value: undefined }]);
  const second = await watch(t, node.url, "?prefix=k", first.events[0]!.id);
  await node.kv.write([put("k4", "1")]);
  await until("all events arrive", () => second.events.length >= 4);
  t.deepEqual(shown(second), ["put k2", "put k3", "delete k1", "put k4"]);
  t.deepEqual(JSON.parse(second.events[0]!.data).value, {});
});

test("an unknown id gives a reset, followed by new events", async (t) => {
  const node = await startTestNode(t);
  const first = await watch(t, node.url);
  await until("the id arrives", () => first.lastId() !== "");
  const place = first.lastId();
  const [epoch] = place.split("-");
  for (const id of ["000000000000-0", `${epoch}-1`, "x", "", `${epoch}-01`]) {
    const watching = await watch(t, node.url, "", id);
    await until(`a reset arrives after ${id}`, () => watching.events.length > 0);
    t.is(watching.events[0]!.event, "reset", id);
    t.regex(watching.events[0]!.id, /^[0-9a-f]{12}-0$/);
  }
  const known = await watch(t, node.url, "", place);
  await node.kv.write([put("k", "1")]);
  await until("the event arrives", () => known.events.length > 0);
  t.deepEqual(shown(known), ["put k"]);
});

test("watchers do not delay a shutdown", async (t) => {
  const node = await startTestNode(t);
  const watching = await watch(t, node.url);
  await node.stop();
  await watching.ended;
  t.deepEqual(watching.events, []);
});

/** The watch route with custom limits, over a Kv whose events the test emits. */
function createFixture(limits: Partial<StreamLimits>) {
  const listeners: ((event: KvEvent) => void)[] = [];
  const kv = {
    watch: (_: string, listener: (event: KvEvent) => void) => (listeners.push(listener), () => undefined),
  } as unknown as LocalKv;
  const stopping = new AbortController();
  const all = { queueBytesMax: 1_000, heartbeatMs: 10_000, ...limits };
  const { watches } = new Capacity(4).slots;
  const deps = { keyspace: new Keyspace(kv), commands: { values: { typeOf } }, stopping: stopping.signal, watches };
  const route = createWatch(deps as unknown as Parameters<typeof createWatch>[0], all);
  const open = async (): Promise<ReadableStreamDefaultReader<Uint8Array>> => {
    const app = createHono().get("/", parseUrl, route.handle);
    app.onError((error) => Promise.reject(error));
    const response = await app.request("/", {}, { incoming: { url: "/", headers: {} }, outgoing: {}, isInProcess: true });
    return response.body!.getReader();
  };
  const emit = (key: string): void => listeners.forEach((listener) => listener({ kind: "delete", key, value: undefined, token: "t" }));
  return { open, emit, stopping };
}

async function readRest(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<string> {
  let text = "";
  for (let chunk = await reader.read(); chunk.done !== true; chunk = await reader.read()) text += Buffer.from(chunk.value).toString();
  return text;
}

test("a slow reader gets overrun and is disconnected, and its queue is bounded", async (t) => {
  const { open, emit } = createFixture({});
  const [slow, quick] = [await open(), await open()];
  await slow.read();
  for (let i = 0; i < 100; i++) {
    emit(`k${i}`);
    for (let text = ""; !text.includes(`"key":"k${i}"`);) text = Buffer.from((await quick.read()).value!).toString();
  }
  const text = await readRest(slow);
  t.true(text.length < 1_500, String(text.length));
  t.regex(text, /event: overrun\ndata: .*\n\n$/);
  t.false(text.includes('"key":"k99"'));
});

test("the number of watchers is limited, and a disconnect frees a slot", async (t) => {
  const { open, stopping } = createFixture({});
  const [first] = [await open(), await open()];
  await t.throwsAsync(open(), { message: /limit of 2 watches .*--max-clients/ });
  await first.cancel();
  const third = await open();
  stopping.abort();
  t.regex(await readRest(third), /^retry: 1000\nid: [0-9a-f]{12}-0\n\n$/);
  await t.throwsAsync(open(), { message: /stopping/ });
});

test("a heartbeat carries the latest id, even of events that the watcher filtered out", async (t) => {
  const { open, emit } = createFixture({ heartbeatMs: 5 });
  // In a node the socket keeps the process alive, and the heartbeat's timer does not.
  const socket = setInterval(() => undefined, 1_000);
  t.teardown(() => clearInterval(socket));
  const reader = await open();
  emit("k");
  let text = "";
  let chunks = 0;
  while (chunks++ < 5 && !/\n: \nid: [0-9a-f]{12}-1\n\n/.test(text)) text += Buffer.from((await reader.read()).value!).toString();
  await reader.cancel();
  t.regex(text, /\n: \nid: [0-9a-f]{12}-1\n\n/);
});

test("the event log is bounded in count and bytes, and an evicted id gives a reset", (t) => {
  for (const limits of [
    { eventsMax: 10, bytesMax: 1e6 },
    { eventsMax: 1e6, bytesMax: 700 },
  ]) {
    let emit: (event: KvEvent) => void = () => undefined;
    const kv = { watch: (_: string, listener: typeof emit) => ((emit = listener), () => undefined) } as unknown as LocalKv;
    const { log: feed } = createFeed({ keyspace: new Keyspace(kv), typeOf, scope: "" }, { ...limits, valueBytesMax: 100 });
    const ids = [feed.lastId];
    for (let i = 1; i <= 1_000; i++) {
      emit({ kind: "delete", key: `k${i}`, value: undefined, token: "t" });
      ids.push(feed.lastId);
    }
    const kept = ids.filter((id) => feed.since(id) !== undefined);
    t.true(kept.length > 5 && kept.length <= 11, String(kept.length));
    kept.forEach((id, i) => {
      const numbers = feed.since(id)!.map(({ number }) => number);
      t.deepEqual(
        numbers,
        Array.from({ length: kept.length - 1 - i }, (_, j) => 1_000 - kept.length + 2 + i + j),
        id,
      );
    });
  }
});
