/** A request of several batches fails in the middle. Its error must tell the truth about what the store holds. */
import test, { type ExecutionContext } from "ava";
import { ClientError } from "../../../lib/client/sdk/connect.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { startRing } from "../../support/rings.ts";

const COUNT = 2_500;
const KEYS = Array.from({ length: COUNT }, (_, at) => `k${String(at).padStart(4, "0")}`);

/** Under this policy, the text in the second batch is a bad item. */
const PAIRS = KEYS.map((key) => ({ key, value: key === "k1500" ? "text" : 1 }));
const REFUSING = { merge: [{ prefix: "k1500", policy: "max" }] } as const;

/** The node waits only briefly for a copy that cannot come. */
const tuning = { pingEveryMs: 1, jitterMs: 0, copiesTimeoutMs: 50 };

/** Deadlines are checked at ticks. */
const createTicker: ServeOptions["createTicker"] = (tick) => {
  const timer = setInterval(tick, 50);
  return { stop: () => clearInterval(timer) };
};

async function failure(call: Promise<unknown>): Promise<ClientError> {
  const result = await call.catch((error: unknown) => error);
  if (result instanceof ClientError) return result;
  throw new Error(`expected a ClientError, got ${String(result)}`);
}

const post = ({ url }: TestNode, path: string) => send(url, "POST", path, { body: PAIRS.map((pair) => JSON.stringify(pair)).join("\n") });
const fill = ({ kv }: TestNode) => kv.write(KEYS.map((key) => ({ key, value: Buffer.from("1") })));
const held = ({ kv }: TestNode): number => kv.status().keys;

async function withPeerDown(t: ExecutionContext): Promise<TestNode> {
  const nodes = await startCluster(t, 2, { tuning, createTicker });
  await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  await nodes[1]!.stop();
  return nodes[0]!;
}

/** Its disk is full as soon as it holds a key. */
async function withSmallDisk(t: ExecutionContext): Promise<TestNode> {
  let isFull = false;
  const node = await startTestNode(t, { storage: Object.assign(createMemoryStorage(), { hasSpace: () => !isFull }) });
  node.kv.watch("", () => (isFull = true));
  return node;
}

function stoppingAtFirstChange(node: TestNode): TestNode {
  node.kv.watch("", () => void node.stop());
  return node;
}

test("too few copies: POST /store and putMany store all pairs", async (t) => {
  const node = await withPeerDown(t);
  const { status, json } = await post(node, "/store?w=2");
  t.deepEqual([status, held(node)], [503, COUNT]);
  t.regex(json.error, /^1 of 2 nodes .* \(all 2500 pairs are stored\)$/);
  await node.command("FLUSHALL");
  t.like(await failure(connect(node.url).putMany(PAIRS, { copies: 2 })), { code: "too-few-copies", mayBeStored: true });
  t.is(held(node), COUNT);
});

longTest("too few copies: a deletion of a prefix or of many keys deletes all", async (t) => {
  const node = await withPeerDown(t);
  await fill(node);
  t.like((await send(node.url, "DELETE", "/v1/kv?prefix=k&w=2")).json, { type: "/docs#too-few-copies", stored: COUNT });
  t.is(held(node), 0);
  for (const keys of [KEYS, { prefix: "k" }]) {
    await fill(node);
    t.like(await failure(connect(node.url).deleteMany(keys, { copies: 2 })), { code: "too-few-copies", mayBeStored: true });
    t.is(held(node), 0);
  }
});

const FAULTS: Readonly<Record<string, (t: ExecutionContext) => Promise<TestNode>>> = {
  "a full disk": withSmallDisk,
  "a bad item": (t) => startTestNode(t, REFUSING),
  "a stop": async (t) => stoppingAtFirstChange(await startTestNode(t)),
};

for (const [fault, start] of Object.entries(FAULTS)) {
  // An import refuses a bad line alone, and a peer's values are not checked against a policy.
  for (const path of fault === "a bad item" ? ["/store"] : ["/store", "/replicate", "/v1/import"])
    test(`${fault}: POST ${path} says how much is stored`, async (t) => {
      const node = await start(t);
      const { json } = await post(node, path);
      t.is(held(node), 1_000);
      t.regex(json.error ?? json.detail, /\((the first )?1000 (pairs|lines of this request) are stored\)$/);
    });

  test(`${fault}: putMany says that a part is stored`, async (t) => {
    const node = await start(t);
    const { mayBeStored, message } = await failure(connect(node.url).putMany(PAIRS));
    t.deepEqual([held(node), mayBeStored], [1_000, true]);
    t.regex(message, /the earlier requests of this call are stored/);
  });
}

test("a stop: FLUSHDB and deleteMany say that a part is deleted", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  await Promise.all([fill(first), fill(second)]);
  t.regex(await stoppingAtFirstChange(first).command("FLUSHDB"), /UNKNOWN .*\(1000 keys are deleted, and others may remain\)/);
  t.true((await failure(connect(stoppingAtFirstChange(second).url).deleteMany(KEYS))).mayBeStored);
  t.deepEqual([held(first), held(second)], [COUNT - 1_000, COUNT - 1_000]);
});

longTest("a stop while the first batch waits for its copies: POST /store says that only this batch is stored", async (t) => {
  const nodes = await startCluster(t, 2, { tuning: { ...tuning, copiesTimeoutMs: 3_600_000 } });
  await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  await nodes[1]!.stop();
  const node = stoppingAtFirstChange(nodes[0]!);
  t.regex((await post(node, "/store?w=2")).json.error, /\(the first 1000 pairs are stored\)$/);
  t.is(held(node), 1_000);
});

async function ringOf(t: ExecutionContext, options: Partial<ServeOptions>) {
  const nodes = await startRing(t, 3, () => ({ tuning, createTicker, timeoutMs: 30_000, ...options }));
  return { nodes, node: nodes[0]!, count: async () => (await nodes[0]!.keys.count({})).count };
}

longTest("a ring: a batch with a bad item counts the operations that other nodes have stored", async (t) => {
  const { node, count } = await ringOf(t, { copies: 1, ...REFUSING });
  const operations = PAIRS.slice(1_000, 2_000).map((pair) => ({ op: "put", ...pair }) as const);
  const { status, json } = await send(node.url, "POST", "/v1/batch", { body: JSON.stringify({ operations }) });
  t.deepEqual([status, json.stored], [400, await count()]);
  t.like(await failure(connect(node.url).batch(operations)), { code: "invalid", mayBeStored: true });
  const { error } = (await post(node, "/store")).json;
  t.regex(error, new RegExp(`^pair 1500: .*\\(${await count()} pairs are stored\\)$`));
});

longTest("a ring: too few copies are reported only if all pairs are stored", async (t) => {
  const { nodes, node, count } = await ringOf(t, { copies: 2 });
  await nodes[2]!.stop();
  t.regex((await post(node, "/store?w=2")).json.error, /\(all 2500 pairs are stored\)$/);
  t.is(await count(), COUNT);
});
