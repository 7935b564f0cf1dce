/** What two warehouses see after a network split, in every interface: merged edits are no conflict, and hidden values are. */
import test, { type ExecutionContext } from "ava";
import { conflicts, resolve } from "../../cmd/commands/conflicts.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { exportCommand } from "../../cmd/commands/files/export.ts";
import type { Connection } from "../../lib/client/sdk/connect.ts";
import { runCommand } from "../cmd/terminal.ts";
import { PATIENT, tagAwayFrom } from "../server/forwarding/support.ts";
import { send } from "../support/http.ts";
import { haveSameData, startProxiedCluster, startTestNode, until, type OptionsOf, type TestNode } from "../support/nodes.ts";
import { connect } from "../support/patience.ts";
import { freePorts } from "../support/ports.ts";
import { openProxy } from "../support/proxy.ts";
import { startRing } from "../support/rings.ts";

const RULES = (["fields", "union", "max"] as const).map((policy) => ({ prefix: `${policy}/`, policy }));

async function startSites(t: ExecutionContext, optionsOf: OptionsOf = () => ({ merge: RULES })) {
  const nodes = await startProxiedCluster(t, 2, (port) => openProxy(t, port), optionsOf);
  const [a, b] = nodes.map((node): Site => ({ ...node, store: connect(node.url) })) as [Site, Site];
  const meet = () => until("the sites agree", () => nodes.every(isLinked) && haveSameData(nodes), nodes);
  const apart = async (work: () => Promise<unknown>): Promise<void> => {
    await meet();
    for (const { proxy } of nodes) proxy.begin({ kind: "refuse" });
    await work();
    for (const { proxy } of nodes) proxy.end();
    await meet();
  };
  await meet();
  return { a, b, meet, apart };
}

type Site = TestNode & { readonly store: Connection };

const isLinked = ({ kv }: TestNode): boolean => kv.status().peers.some(({ status }) => status === "alive");
const listed = async ({ url }: TestNode): Promise<string> => (await runCommand(conflicts, [`--node=${url}`])).stdout;
const textAt = async ({ url }: TestNode, key: string): Promise<string> => (await send(url, "GET", `/v1/kv/${key}`)).text;

function putJson({ url }: TestNode, path: string, body: string) {
  return send(url, "PUT", `/v1/kv/${path}`, { body, headers: { "content-type": "application/json" } });
}

test("of merged edits and one contested field, only that is listed, counted and resolved", async (t) => {
  const { a, b, apart } = await startSites(t);
  await a.command("SET stock 100");
  await a.command("HSET order address old note none packed no");
  await apart(async () => {
    for (const [at, site] of [a, b].entries()) {
      const { store } = site;
      await site.command(`DECRBY stock ${[30, 5][at]}`);
      await site.command(`HSET order address street${at} ${["note ring", "packed yes"][at]}`);
      await site.command("HINCRBY sold tea 1");
      await site.command(`PFADD visitors v${at}`);
      await store.put("union/tags", [at]);
      await store.put("max/price", at);
      await store.put("fields/shop", { [`by${at}`]: true });
    }
  });
  t.is(await textAt(a, "stock"), "65");
  t.is(await listed(a), "order\t2 values of address\tfields\n");
  t.regex((await send(a.url, "GET", "/metrics")).text, /^concord_siblings 1$/m);
  t.is((await send(a.url, "GET", "/v1/cluster")).json.conflicts, 1);
  t.is((await runCommand(resolve, ["stock", "--latest", `--node=${a.url}`])).exitCode, 1);
  for (const key of ["stock", "sold", "visitors", "union/tags", "max/price", "fields/shop"])
    t.is((await send(b.url, "GET", `/v1/kv/${key}?siblings`)).status, 200, key);

  t.regex((await send(a.url, "GET", "/v1/why/order")).json.because, /several values is shown for "address"/);
  const watch = b.store.watch({ prefix: "order", initial: true });
  t.like((await watch[Symbol.asyncIterator]().next()).value, { kind: "put", key: "order", siblings: 2 });
  watch.close();
  const exported = await runCommand(exportCommand, [`--node=${a.url}`]);
  t.regex(exported.stdout, /^\{"key":"order","hidden":1,/m);
  t.regex(exported.stdout, /without their hidden values \(1, such as "order"\)/);

  const merged = { note: "ring", packed: "yes" };
  const siblings = await a.store.siblings("order");
  t.like(siblings, [
    { value: { address: "street1", ...merged }, writtenAt: "node2", contested: ["address"] },
    { value: { address: "street0", ...merged }, writtenAt: "node1" },
  ]);
  const { value, token } = (await a.store.read<object>("order"))!;
  await a.store.put("order", { ...value, note: "knock" }, { token });
  t.regex(await listed(a), /^order\t/, "saving the record decides nothing");
  t.is((await runCommand(resolve, ["order", `--take=${siblings[1]!.dot}`, `--node=${a.url}`])).stdout, "OK\n");
  t.deepEqual([await a.store.get("order"), await listed(a)], [{ address: "street0", note: "knock", packed: "yes" }, ""]);
});

test("either value of a counter, a score, an element or a property can be kept, with all merged edits and the deadline", async (t) => {
  const { a, b, apart } = await startSites(t);
  const cases = [0, 1].flatMap((choice) => [
    { key: `counter${choice}`, choice, create: "INCR $", edit: ["SET $ 1# KEEPTTL", "INCR $"], kept: 13 - choice },
    { key: `zset${choice}`, choice, create: "ZADD $ 0 m", edit: ["ZADD $ # m 5 own#"], kept: { m: 1 - choice, own0: 5, own1: 5 } },
    { key: `list${choice}`, choice, create: "RPUSH $ x y", edit: ["LSET $ 0 v#", "RPUSH $ z"], kept: [`v${1 - choice}`, "y", "z", "z"] },
    { key: `fields/${choice}`, choice, create: undefined, edit: [], kept: { f: 2 - choice, own0: 1, own1: 1 } },
  ]);
  for (const { key, create } of cases) {
    await (create === undefined ? a.store.put(key, { f: 0 }) : a.command(create.replace("$", key)));
    await a.store.touch(key, 600_000);
  }
  await apart(async () => {
    for (const [at, site] of [a, b].entries()) {
      for (const { key, edit, create } of cases) {
        for (const command of edit) await site.command(command.replace("$", key).replaceAll("#", String(at)));
        if (create === undefined) await site.store.update(key, () => ({ f: at + 1, [`own${at}`]: 1 }));
      }
    }
  });
  for (const { key, choice, kept } of cases) {
    const deadline = await a.command(`PEXPIRETIME ${key}`);
    t.truthy(await a.store.resolve(key, (values) => values[choice]), key);
    t.deepEqual([await a.store.get(key), await a.command(`PEXPIRETIME ${key}`)], [kept, deadline], key);
  }
  t.is(await listed(a), "");
});

test("a number that JavaScript has only respelt is no edit", async (t) => {
  const { a, b, apart } = await startSites(t);
  for (const key of ["fields/article", "hash?type=hash"]) await putJson(a, key, '{"price":100.0,"name":"tea"}');
  await apart(async () => {
    for (const key of ["fields/article", "hash"]) {
      await putJson(a, key, '{"price":250,"name":"tea"}');
      await b.store.put(key, { ...(await b.store.get<object>(key)), name: "green tea" });
    }
  });
  for (const key of ["fields/article", "hash"]) t.deepEqual(await b.store.get(key), { price: 250, name: "green tea" });
  t.is(await listed(b), "");
  await putJson(a, "hash", '{"price":250.00}');
  t.is(await textAt(a, "hash"), '{"price":250.00}', "the other way round it is");
});

test("a node without the merge rule reads and keeps a patch, and doctor reports the difference", async (t) => {
  const { a, b, meet } = await startSites(t, (at) => ({ merge: at === 0 ? RULES : [] }));
  await b.store.put("fields/k", { name: "Ada", city: "London", title: "Countess" });
  await b.store.put("fields/less", { name: "Ada", city: "London" });
  await b.store.put("union/k", ["a"]);
  await meet();
  await a.store.patch("fields/k", { city: "Paris" });
  await a.store.patch("fields/less", { city: undefined });
  await a.store.add("union/k", ["b"]);
  await meet();
  t.deepEqual([await b.store.get("fields/less"), await b.store.get("union/k")], [{ name: "Ada" }, ["a", "b"]]);
  const { value, token } = (await b.store.read<object>("fields/k"))!;
  await b.store.put("fields/k", { ...value, title: "Dr" }, { token });
  await meet();
  for (const { store } of [a, b]) t.deepEqual(await store.get("fields/k"), { name: "Ada", city: "Paris", title: "Dr" });
  t.is(await listed(b), "");
  const { exitCode, stdout } = await runCommand(doctor, [`--node=${a.url}`]);
  t.deepEqual([exitCode, stdout.includes("different merge policies")], [1, true]);
});

test("doctor at a hub finds the spoke whose rules differ, whatever their order", async (t) => {
  const hub = await startTestNode(t, { name: "hub", merge: RULES });
  const closed = await freePorts(2);
  const start = (name: string, merge: typeof RULES) =>
    startTestNode(t, { name, merge, join: [hub.url], address: `http://localhost:${closed.pop()}` });
  const nodes = [hub, await start("same", RULES.toReversed()), await start("other", [])];
  const members = async () => (await send(hub.url, "GET", "/v1/cluster")).json.nodes as { state: string; isSpoke?: boolean }[];
  await until("both poll", async () => (await members()).filter(({ state, isSpoke }) => state === "up" && isSpoke).length === 2, nodes);
  const { exitCode, stdout } = await runCommand(doctor, [`--node=${hub.url}`]);
  t.regex(stdout, /The merge policies of other differ from those of hub/);
  t.is(exitCode, 1);
});

test("the value that is kept has its own bytes and deadline, unless the application changes it", async (t) => {
  const node = await startTestNode(t);
  const store = connect<Record<string, { id: number; note?: string }>>(node.url);
  const exact = '{"id":9007199254740995}';
  for (const key of ["kept", "changed"]) {
    const { token } = await store.put(key, { id: 0 });
    await putJson(node, `${key}?ttl=600&token=${token}`, exact);
    await store.put(key, { id: 1 }, { token });
  }
  const { expiresAtMs } = node.kv.siblings("kept")[1]!;
  await store.resolve("kept", (values) => values[1]!);
  t.deepEqual([await textAt(node, "kept"), node.kv.get("kept")!.expiresAtMs], [exact, expiresAtMs]);
  await store.resolve("changed", (values) => Object.assign(values[1]!, { note: "seen" }));
  t.is(await textAt(node, "changed"), '{"id":9007199254740995,"note":"seen"}');
});

test("a large hash is resolved in parts, also through a node of a ring that does not hold it", async (t) => {
  const [node] = await startRing(t, 3, () => PATIENT);
  const store = connect<Record<string, Record<string, string>>>({ nodes: [node!.url], direct: false });
  const key = `${tagAwayFrom(node!)}big`;
  const hashWith = (value: string) => Object.fromEntries(Array.from({ length: 400 }, (_, at) => [`f${at}`, at < 250 ? value : "same"]));
  await store.put(key, hashWith("old"), { type: "hash" });
  const { token } = (await store.read(key))!;
  for (const value of ["first", "second"]) await store.put(key, hashWith(value), { token });
  const [conflict] = (await send(node!.url, "GET", "/v1/conflicts")).json.conflicts;
  t.like(conflict, { key, siblings: 2, partial: true, contested: { length: 10 } });

  const sizes: number[] = [];
  await store.resolve(key, ([, hidden]) => {
    sizes.push(Object.keys(hidden!).length);
    return hidden!;
  });
  t.deepEqual(sizes, [100, 100, 400], "with 50 contested members left, it is small");
  t.like(await store.read(key), { value: hashWith("first"), siblings: 1 });
});
