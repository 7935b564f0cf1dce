/** The bridge on `kvstore/replication`: local writes are published, and external writes are merged by their vector clocks. */
import test from "ava";
import { primary } from "../../../../cmd/commands/primary.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { primaryFirst, startBehindProxies } from "../../../server/primary/support.ts";
import { openProxy } from "../../../support/proxy.ts";
import { until } from "../../../support/nodes.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { allHold, entry, externalStore, openBroker, put, remove, startAt, type LoggedNode } from "../support.ts";
import { compared } from "../../../support/explained.ts";

const viewOf = ({ kv }: LoggedNode) => kv.status();

/** The bridge counters from the node's status. */
async function countsOf({ url }: Pick<LoggedNode, "url">): Promise<Record<string, number>> {
  const { mqtt } = (await (await fetch(`${url}/status`)).json()) as { mqtt: Record<string, number> };
  return mqtt;
}

test("each write is published once in the external format, and its echo changes nothing", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const nodes = await Promise.all([startAt(t, url), startAt(t, url)]);
  await put(nodes[0], "hello", "world");
  const first = await other.receives("hello", "world");
  await put(nodes[1], "hello", { a: 1 });
  const second = await other.receives("hello", '{"a":1}');
  const counterOf = (version: Record<string, unknown>): number => {
    const { entries } = version["vector_clock"] as { entries: { node_id: string; counter: number }[] };
    t.deepEqual(
      entries.map(({ node_id }) => node_id),
      ["concord"],
    );
    return entries[0]!.counter;
  };
  t.true(...compared(counterOf(second), ">", counterOf(first)));
  t.is(first["writer_node_id"], "concord");
  await remove(nodes[0], "hello");
  await other.receives("hello", "");
  await put(nodes[0], "last", 1);
  await other.receives("last", "1");
  await allHold(nodes, { last: 1 });
  t.deepEqual(
    other.received.map(({ Key, Versions }) => [Key, Versions[0]!["value"]]),
    [
      ["hello", "world"],
      ["hello", '{"a":1}'],
      ["hello", ""],
      ["last", "1"],
    ],
  );
  t.deepEqual(
    (await Promise.all(nodes.map(countsOf))).map(({ taken, refused }) => [taken, refused]),
    [
      [0, 0],
      [0, 0],
    ],
  );
});

test("an external write is merged once, older and repeated ones are ignored, and one that has seen ours replaces it", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const nodes = await Promise.all([startAt(t, url), startAt(t, url)]);
  const [a, b] = nodes;
  // Go stores start their counters at a time in nanoseconds, which a JavaScript number cannot hold exactly.
  const start = "1766400000000000001";
  const next = "1766400000000000002";
  await other.publish(entry("k", { value: "two", clock: { n1: next } }));
  await allHold(nodes, { k: "two" });
  await other.publish(entry("k", { value: "one", clock: { n1: start } }));
  await other.publish(entry("k", { value: "two", clock: { n1: next } }));
  await other.publish(entry("mark", { value: "1", clock: { n1: 1 } }));
  await allHold(nodes, { k: "two", mark: "1" });
  t.is(viewOf(a).count, 2, "one value for each key: not one for each node");

  await put(b, "k", "ours");
  const ours = await other.receives("k", "ours");
  const clock = Object.fromEntries(
    (ours["vector_clock"] as { entries: { node_id: string; counter: number }[] }).entries.map(({ node_id, counter }) => [node_id, counter]),
  );
  t.deepEqual(Object.keys(clock).sort(), ["concord", "n1"], "it has seen what it replaced");
  await other.publish(entry("k", { value: "two", clock: { n1: next } }));
  // The test only has the value as JSON.parse rounded it.
  const seen = { n2: 1, concord: String(BigInt(clock["concord"]!) + 1_000n), n1: String(BigInt(clock["n1"]!) + 1_000n) };
  await other.publish(entry("k", { value: "theirs", clock: seen }));
  await allHold(nodes, { k: "theirs", mark: "1" });
  t.is(viewOf(a).count, 2);

  await remove(a, "k");
  await other.receives("k", "");
  await other.publish(entry("k", { value: "theirs", clock: seen }));
  await other.publish(entry("mark", { value: "2", clock: { n1: 2 } }));
  await allHold(nodes, { mark: "2" });
});

test("concurrent writes are both kept, and a read returns the later one", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const nodes = await Promise.all([startAt(t, url), startAt(t, url)]);
  await put(nodes[0], "k", "ours");
  await allHold(nodes, { k: "ours" });
  await other.publish(entry("k", { value: "older", clock: { n1: 1 }, at: Date.now() - 60_000 }));
  await waitFor("both to be here", () => nodes.every((node) => viewOf(node).count === 2));
  t.deepEqual(
    nodes.map((node) => node.value("k")),
    ["ours", "ours"],
  );
  const values = nodes[0].kv.siblings("k").map(({ value }) => Buffer.from(value).toString());
  t.deepEqual(values, ['"ours"', '"older"']);
  await put(nodes[1], "k", "both");
  await allHold(nodes, { k: "both" });
  t.is(viewOf(nodes[0]).count, 1);
});

test("writes during a broker outage are published afterwards, even if the node restarted", async (t) => {
  const broker = await openBroker(t);
  const folder = await temporaryFolder(t);
  const first = await startAt(t, broker.url, { folder });
  await put(first, "deleted", 1);
  const other = await externalStore(t, broker.url);
  await other.publish(entry("k", { value: "theirs", clock: { n1: 7 } }));
  await waitFor("it to be taken", () => first.value("k") === "theirs");
  await broker.stop();
  await waitFor("the node to miss it", () => first.lines.some((line) => line.includes(" is down: ")));
  await put(first, "while-away", 1);
  await remove(first, "deleted");
  await first.stop();
  const again = await startAt(t, broker.url, { folder });
  await broker.start();
  await other.receives("while-away", "1");
  await other.receives("deleted", "");
  await other.publish(entry("k", { value: "older", clock: { n1: 6 } }));
  await other.publish(entry("mark", { value: "1", clock: { n1: 1 } }));
  await waitFor("the mark", () => again.value("mark") === "1");
  t.deepEqual([again.value("k"), viewOf(again).count], ["theirs", 3]);
});

test("the broker keeps external writes while a node is down", async (t) => {
  const { url } = await openBroker(t);
  const folder = await temporaryFolder(t);
  const first = await startAt(t, url, { folder });
  const other = await externalStore(t, url);
  await other.publish(entry("before", { value: "1", clock: { n1: 1 } }));
  await allHold([first], { before: "1" });
  await first.stop();
  const wanted: Record<string, string> = { before: "1" };
  for (let i = 0; i < 50; i++) {
    await other.publish(entry(`key${i}`, { value: `${i}`, clock: { n1: 1 } }));
    wanted[`key${i}`] = `${i}`;
  }
  const again = await startAt(t, url, { folder });
  await allHold([again], wanted);
  await put(again, "key0", "ours");
  t.truthy(await other.receives("key0", "ours"));
});

test("the next node takes over when the active bridge leaves", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const a = await startAt(t, url);
  await waitFor("the first to speak", async () => Boolean((await countsOf(a))["speaks"]));
  const b = await startAt(t, url);
  await put(b, "k", 1);
  await other.receives("k", "1");
  t.deepEqual([(await countsOf(a))["published"], (await countsOf(b))["published"]], [1, 0]);
  await a.stop();
  await put(b, "k", 2);
  await other.receives("k", "2");
  await other.publish(entry("theirs", { value: "1", clock: { n1: 1 } }));
  await allHold([b], { k: 2, theirs: "1" });
});

test("an invalid message is rejected, logged once, and blocks nothing", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const node = await startAt(t, url, { merge: [{ prefix: "n/", policy: "counter" }], valueBytesMax: 1_000 });
  const bad = [
    "nonsense",
    "{}",
    '{"Key":5}',
    '{"Key":"k","Versions":[{"value":"x","vector_clock":5}]}',
    entry("", { value: "x", clock: { n1: 1 } }),
  ];
  for (const message of bad) await other.publish(message);
  await other.publish(entry("n/1", { value: "no number", clock: { n1: 1 } }));
  await other.publish(entry("large", { value: "x".repeat(2_000), clock: { n1: 1 } }));
  await other.publish(entry("k".repeat(2_000), { value: "x", clock: { n1: 1 } }));
  await other.publish('{"Key":"none","Versions":null}');
  await other.publish(entry("good", { value: "x", clock: { n1: 1 } }));
  await allHold([node], { good: "x" });
  t.is((await countsOf(node))["refused"], bad.length + 3);
  t.is(node.lines.filter((line) => line.includes("rejected a message")).length, 1);
});

/** The clock of a version that has seen `seen`. Parsing has rounded the counter, by less than a microsecond. */
function clockAfter(seen: Record<string, unknown>, counter: number): Record<string, number | string> {
  const { entries } = seen["vector_clock"] as { entries: { node_id: string; counter: number }[] };
  return { n1: counter, concord: String(BigInt(entries.find(({ node_id }) => node_id === "concord")!.counter) + 1_000n) };
}

test("each change of a collection is published as its JSON, and a version that has seen it replaces it", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const node = await startAt(t, url);
  const steps = { "HSET h a 1": '{"a":1}', "HSET h b 2": '{"a":1,"b":2}', "HDEL h a": '{"b":2}', "DEL h": "", "RPUSH h x y": '["x","y"]' };
  let last = {};
  for (const [command, text] of Object.entries(steps)) {
    await node.command(command);
    last = await other.receives("h", text);
  }
  await other.publish(entry("h", { value: "theirs", clock: clockAfter(last, 1) }));
  await allHold([node], { h: "theirs" });
  t.is(node.kv.siblings("h").length, 1);
});

test("a version that has not seen a collection stays beside it, as a listed conflict", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const node = await startAt(t, url);
  await node.command("SADD s a");
  await other.receives("s", '["a"]');
  for (const counter of [1, 2]) {
    await other.publish(entry("s", { value: `theirs${counter}`, clock: { n1: counter } }));
    await waitFor("the version to be stored", () => node.value("s") === `theirs${counter}`);
    t.deepEqual(
      node.kv
        .siblings("s")
        .map(({ value }) => Buffer.from(value).toString())
        .sort(),
      [`"theirs${counter}"`, '["a"]'],
    );
  }
  t.like(node.kv.conflicts({ limit: 9 }).entries, [{ key: "s" }]);
});

test("a collection that is too large to publish is reported, and not taken for a deletion", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const node = await startAt(t, url, { valueBytesMax: 10 });
  await node.command("RPUSH q 1234567890 1234567890 1234567890");
  await put(node, "after", 1);
  await other.receives("after", "1");
  t.deepEqual(
    other.received.map(({ Key }) => Key),
    ["after"],
  );
  t.regex(node.lines.join("\n"), /"q" is not published/);
});

test("a primary publishes a write only when a follower has confirmed it", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const nodes = await startBehindProxies(
    t,
    2,
    (port) => openProxy(t, port),
    (at) => (at === 0 ? { mqtt: url } : {}),
  );
  if (nodes[0].name !== "node1") t.is((await runCommand(primary, ["node1", `--node=${nodes[0].url}`])).exitCode, 0);
  const [first, follower] = await primaryFirst(nodes);
  await first.command("SET job confirmed");
  await other.receives("job", "confirmed");

  for (const { proxy } of [first, follower]) proxy.begin({ kind: "hang" });
  const reply = first.command("SET job pending");
  await until("the write to be stored", () => Buffer.from(first.kv.get("job")!.value).includes("pending"));
  // A round trip through the broker gives a message that was published too early the time to arrive.
  await other.publish("not an entry");
  await waitFor("the refusal", async () => (await countsOf(first))["refused"] === 1);
  t.notRegex(JSON.stringify(other.received), /pending/);
  for (const { proxy } of [first, follower]) proxy.end();
  t.is(await reply, "OK");
  await other.receives("job", "pending");
});
