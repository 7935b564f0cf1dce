/** Watches that resume from a checkpoint, and POST /v1/changes, on real nodes. */
import test, { type ExecutionContext } from "ava";
import type { Fetch } from "../../../lib/client/sdk/connect.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { agedStorage } from "./aged-storage.ts";
import { compared } from "../../support/explained.ts";
import { send } from "../../support/http.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { longTest, longTestIf } from "../../support/long.ts";
import { startRing } from "../../support/rings.ts";
import { checkResuming, ticking, untilLevelRose, Worker } from "./resuming.ts";
import { startSteadyVoters, startWithPrimary } from "../../server/primary/support.ts";

const changes = (url: string, body: object, query = "") => send(url, "POST", `/v1/changes${query}`, { body: JSON.stringify(body) });

for (const [mode, start] of Object.entries({
  "the default mode": (t: ExecutionContext) => startCluster(t, 2),
  "a ring": (t: ExecutionContext) => startRing(t, 3),
  "a cluster with a primary": (t: ExecutionContext) => startWithPrimary(t, 2),
  "a cluster with voters": (t: ExecutionContext) => startSteadyVoters(t),
}))
  longTestIf(mode !== "the default mode")(`in ${mode}, a worker resumes at every node, and gets only the changes`, async (t) => {
    const nodes = await start(t);
    await untilLevelRose(nodes);
    await checkResuming(t, nodes, "doc/");
  });

longTest("a backlog of writes, deletions and equal deadlines comes in pages, also after a restart", async (t) => {
  const storage = { ...createMemoryStorage(), close: () => Promise.resolve() };
  const first = await startTestNode(t, { storage });
  await untilLevelRose([first]);
  const [store, worker] = [connect(first.url), new Worker("k")];
  const keysOf = (kind: string) => Array.from({ length: 1_100 }, (_, at) => `k${kind}${at}`);
  await store.putMany(keysOf("deleted").map((key) => ({ key, value: 1 })));
  await store.putMany(keysOf("expired").map((key) => ({ key, value: 1 })));
  await worker.run(store);
  await store.putMany(keysOf("expired").map((key) => ({ key, value: 2, ttlMs: 1 })));
  await store.deleteMany(keysOf("deleted"));
  await store.putMany(keysOf("new").map((key) => ({ key, value: 3 })));
  await first.stop();
  const { url } = await startTestNode(t, { storage });
  const { json: page } = await changes(url, { prefix: "k", since: worker.since });
  t.deepEqual([(page["entries"] as []).length + (page["deleted"] as []).length, page["more"]], [1_000, true]);
  t.false((await worker.run(connect(url))).includes("reset"));
  t.deepEqual([...worker.values.keys()].sort(), keysOf("new").sort());
});

test("keys of every type that have expired are reported, although nothing was written since", async (t) => {
  const node = await startTestNode(t);
  const store = connect(node.url);
  const commands = ["SET string 1", "RPUSH list a", "HSET hash a 1 b 2", "SET later 1 EX 3600", "SET kept 1"];
  for (const line of commands) await node.command(line);
  for (const line of ["PEXPIRE string 400", "PEXPIRE list 400", "HPEXPIRE hash 400 FIELDS 1 a"]) await node.command(line);
  const worker = new Worker("");
  await worker.run(store);
  await until("the field has expired", async () => (await node.command("HLEN hash")).endsWith("1"));
  await worker.run(store);
  t.deepEqual(Object.fromEntries(worker.values), {
    hash: { b: await store.get("hash").then((hash) => (hash as { b: unknown }).b) },
    kept: 1,
    later: 1,
  });
});

test("a checkpoint that is damaged, or for another prefix or database, gets 400, and a foreign one gets 410 and then a reset", async (t) => {
  const [node, foreign] = [await startTestNode(t), await startTestNode(t)];
  await untilLevelRose([node, foreign]);
  await Promise.all([connect(node.url).put("a/1", 1), connect(foreign.url).put("a/2", 2)]);
  const worker = new Worker("a/");
  await worker.run(connect(node.url));
  const since = worker.since!;
  const wrong = [
    { since },
    { prefix: "a/", since: since.slice(0, -2) },
    { prefix: "a/", since: "" },
    { prefix: "a/", since: `${since}.x~y` },
  ];
  for (const reply of [
    ...(await Promise.all(wrong.map((body) => changes(node.url, body)))),
    await changes(node.url, { prefix: "a/", since }, "?db=1"),
  ])
    t.like(reply, { status: 400, json: { field: "since", detail: "the checkpoint is damaged, or belongs to another prefix or database" } });
  for (const body of [{ wait: 31 }, { sinse: since }, { feeds: [] }, { prefix: "a", feeds: [{}] }])
    t.is((await changes(node.url, body)).status, 400);
  await t.throwsAsync(connect(node.url).watch({ initial: true, since }).opened, { code: "invalid" });
  t.throws(() => connect(node.url).watch({ since } as never), { message: /initial: true/ });
  const [refusal, lines] = await Promise.all([changes(foreign.url, { prefix: "a/", since }), worker.run(connect(foreign.url))]);
  t.like(refusal, { status: 410, json: { type: "/docs#cannot-resume" } });
  t.deepEqual([lines, [...worker.values]], [["put 2", "reset"], [["a/2", 2]]]);
  worker.since = "reset";
  t.deepEqual(await worker.run(connect(node.url)), ["put 1", "reset"]);
});

longTest("a live reader's polls stay small beside many writers, and its checkpoints are whole", async (t) => {
  const storage = await agedStorage(2_000);
  const node = await startTestNode(t, { storage });
  const bytes: number[] = [];
  const counting: Fetch = async (input, init) => {
    const response = await fetch(input, init);
    bytes.push((init.body as string).length + Number(response.headers.get("content-length")));
    return response;
  };
  const checkpoints: string[] = [];
  for await (const event of connect({ nodes: [node.url], fetch: counting }).watch({ prefix: "k", initial: true })) {
    if (event.kind !== "checkpoint") continue;
    if (checkpoints.push(event.checkpoint) === 3) break;
    await connect(node.url).put("k", checkpoints.length);
  }
  t.true(...compared(bytes[0]!, ">", 20_000));
  t.true(...compared(Math.max(...bytes.slice(1)), "<", 1_000));
  t.like(await changes(node.url, { prefix: "k", since: checkpoints[1] }), { json: { entries: [{ key: "k", value: 2 }] } });
  t.true(...compared(checkpoints[2]!.length, ">", 20_000));
});

test("watches beyond the fourth share one poll, and any watch can leave the values out", async (t) => {
  const node = await startTestNode(t);
  const store = connect(node.url).database(2);
  const photo = new Uint8Array(300_000);
  const prefixes = Array.from({ length: 12 }, (_, at) => `photo${at}/`);
  const watches = [...prefixes.map((prefix) => store.watch({ prefix, initial: true, values: false })), store.watch({ values: false })];
  t.teardown(() => watches.forEach((watch) => watch.close()));
  await Promise.all(watches.map(({ opened }) => opened));
  const firstPuts = watches.map(async (watch) => {
    for await (const event of watch) if (event.kind === "put") return [event.key, event.value, event.contentType];
    return undefined;
  });
  const open = async () =>
    Number(/^concord_clients\{.*limit="watches".*\} (\d+)$/m.exec(await (await fetch(`${node.url}/metrics`)).text())![1]);
  await until("four polls, a shared one and a stream are open", async () => (await open()) === 6);
  for (const prefix of prefixes) await store.put(`${prefix}1`, photo, { contentType: "image/png" });
  t.deepEqual(
    await ticking([], Promise.all(firstPuts)),
    [...prefixes, prefixes[0]].map((prefix) => [`${prefix}1`, undefined, "image/png"]),
  );
});

test("a collection that is too large for a page is fetched", async (t) => {
  const store = connect((await startTestNode(t, { merge: [{ prefix: "set", policy: "union" }] })).url);
  const members = Array.from({ length: 300 }, (_, at) => String(at).padStart(1_000, "0"));
  await store.add("set", members);
  const worker = new Worker("");
  await worker.run(store);
  t.deepEqual((worker.values.get("set") as string[]).toSorted(), members);
});
