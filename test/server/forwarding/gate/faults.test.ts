/** Forwarding while holders fail and partitions move. */
import test, { type ExecutionContext } from "ava";
import { FORWARD_PATH } from "../../../../lib/server/forwarding/calls.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { send } from "../../../support/http.ts";
import { longTest } from "../../../support/long.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { RING, settled, startRing } from "../../../support/rings.ts";
import { isHolder, PATIENT, put, serversOf, startProxiedRing, tagAwayFrom, tagWhere, watchAt } from "../support.ts";
import { including } from "../../../support/explained.ts";

test.serial("a write whose answer is lost is applied once and reported as unknown, and a read goes to the next holder", async (t) => {
  const nodes = await startProxiedRing(t, 3);
  const [node, key] = [nodes[0]!, tagAwayFrom(nodes[0]!)];
  const [first, second] = await serversOf(nodes, key);
  const redis = await connectLines(t, node.port);
  t.is(await redis(`INCR ${key}`), ":1");
  first!.proxy.loseNext(FORWARD_PATH, "answer");
  const lost = await send(node.url, "POST", `/v1/kv/${key}/increment`);
  t.is(lost.status, 504);
  t.regex(lost.json.detail, new RegExp(`sent to ${first!.name}`));
  await until("both holders have the write", () => [first!, second!].every(({ kv }) => String(kv.get(key)?.value) === "2"), nodes);
  t.deepEqual(await serversOf(nodes, key), [second, first]);
  t.is(await redis("WAIT 1 0"), ":0", "the holder that answers now has not accepted the INCR");

  second!.proxy.cut();
  t.is((await send(node.url, "GET", `/v1/kv/${key}`)).text, "2");
});

test.serial("WAIT after FLUSHDB or FLUSHALL counts the copies of the deletions at other holders", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const [node, key] = [nodes[0]!, tagAwayFrom(nodes[0]!)];
  const redis = await connectLines(t, node.port);
  const run = (text: string): Promise<string[]> => Promise.all(text.split("; ").map(redis));
  await run(`SET ${key} 1; SELECT 3; SET ${key} 1; WAIT 1 0`);
  t.deepEqual(await run("FLUSHDB; WAIT 1 0; WAIT 2 50"), ["+OK", ":1", ":1"]);

  const [, second] = await serversOf(nodes, key);
  await second!.stop();
  await until("it counts as down", () => node.kv.status().peers.some(({ status }) => status === "dead"), [node]);
  t.deepEqual(await run("FLUSHALL; WAIT 1 50"), ["+OK", ":0"]);
});

test.serial("one holder is enough; with none, the answer is a 503 that names them, and other keys go on", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const [node, key] = [nodes[0]!, tagAwayFrom(nodes[0]!)];
  const [first, second] = await serversOf(nodes, key);
  await node.keys.write([put(key)], { copies: 2 });
  const isDown = (name: string) => node.kv.status().peers.some((peer) => peer.name === name && peer.status === "dead");
  await first!.stop();
  t.is((await send(node.url, "GET", `/v1/kv/${key}`)).text, "1");
  t.is((await send(node.url, "POST", `/v1/kv/${key}/increment`)).json.value, 2);
  t.is((await send(node.url, "GET", "/v1/count")).json.count, 1);

  await second!.stop();
  await until("both count as down", () => isDown("node2") && isDown("node3"), [node]);
  const reads = [`/v1/kv/${key}`, `/v1/why/${key}`, `/store/key?key=${key}`, "/v1/kv", "/v1/count", "/v1/export", "/store"];
  const requests = [...reads.map((path) => send(node.url, "GET", path)), send(node.url, "DELETE", `/v1/kv/${key}`)];
  for (const { status, text } of await Promise.all(requests)) {
    t.is(status, 503);
    t.regex(text, /no complete copy in reach; the holders are node[23] at \S+ \(down\), node[23] at/);
  }
  const redis = await connectLines(t, node.port);
  t.regex(await redis(`GET ${key}`), /^-UNAVAILABLE .*node2/);
  t.regex(await redis("CLUSTER INFO"), /cluster_state:ok.*cluster_slots_fail:[1-9]/s);
  const own = tagWhere((tag) => isHolder(node, tag));
  t.is(await redis(`SET ${own}a 1`), "+OK");
  t.is((await send(node.url, "GET", `/v1/count?prefix=${own}`)).json.count, 1, "a prefix with a tag needs only its partition");
});

longTest("increments and lists go on, and none is lost or doubled, while a node joins and another leaves", async (t) => {
  const nodes = await startRing(t, 3, () => ({ ...PATIENT, partitions: 16 }));
  const keys = Array.from({ length: 32 }, (_, i) => `n${i}`);
  const [one, other] = [nodes[0]!, nodes[1]!];
  await one.keys.write(
    keys.map((key) => ({ key, value: undefined, increment: 0 })),
    { copies: 2 },
  );
  const [redis, lines] = await Promise.all([connectLines(t, other.port), watchAt(t, one)]);
  let [rounds, isMoving] = [0, true];
  const work = async (): Promise<void> => {
    for (; isMoving; rounds++) {
      await Promise.all(
        keys.flatMap((key) => [
          one.keys.write([{ key, value: undefined, increment: 1 }]),
          redis(`INCR ${key}`).then((reply) => t.regex(reply, /^:/)),
        ]),
      );
      t.is((await one.keys.list({ limit: 100 })).entries.length, keys.length);
    }
  };
  const move = async (): Promise<void> => {
    nodes.push(await startTestNode(t, { ...RING, ...PATIENT, partitions: 16, name: "node4", join: [one.address] }));
    await settled(nodes);
    let hasLeft = false;
    void nodes[2]!.left.then(() => (hasLeft = true));
    void nodes[2]!.leave();
    await until("node3 has left", () => hasLeft, nodes);
    nodes.splice(2, 1);
    await settled(nodes);
  };
  await Promise.all([work(), move().finally(() => (isMoving = false))]);
  const isExact = async (): Promise<boolean> =>
    (await Promise.all(nodes.map((node) => node.keys.read(keys)))).every(({ values }) =>
      values.every((value) => String(value?.value) === String(2 * rounds)),
    );
  await until("all counters have every increment", isExact, nodes);

  t.true(...including(lines, "reset"));
  await everyKeyIsReportedOnce(t, nodes, lines, "after");
});

async function everyKeyIsReportedOnce(
  t: ExecutionContext,
  nodes: readonly TestNode[],
  lines: readonly string[],
  prefix: string,
): Promise<void> {
  const keys = Array.from({ length: 40 }, (_, i) => `${prefix}${i}`);
  await nodes[1]!.keys.write(keys.map((key) => put(key)));
  const seen = (): string[] => lines.filter((line) => line.startsWith(`put ${prefix}`));
  await until("the events arrive", () => seen().length >= keys.length, nodes);
  t.deepEqual(seen().sort(), keys.map((key) => `put ${key}`).sort());
}

test.serial("a watch reports each change once from its first moment, and a reset when its holder fails", async (t) => {
  const nodes = await startProxiedRing(t, 3);
  const key = tagAwayFrom(nodes[0]!);
  const [first, second] = await serversOf(nodes, key);
  const lines = await watchAt(t, nodes[0]!);
  await everyKeyIsReportedOnce(t, nodes, lines, "a");
  await second!.kv.write([put(key)], { copies: 2 });
  await second!.kv.write([{ key, value: undefined }], { copies: 2 });
  await until("the deletion arrives", () => lines.includes(`delete ${key}`));
  t.deepEqual(lines.slice(40), [`put ${key}`, `delete ${key}`]);

  first!.proxy.cut();
  await until("the reset arrives", () => lines.includes("reset"));
  await second!.kv.write([put(key)]);
  await until("the next holder reports", () => lines.at(-1) === `put ${key}`);
  t.deepEqual(lines.slice(42), ["reset", `put ${key}`]);
});
