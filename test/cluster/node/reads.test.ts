/** Multi-node reads of a key that one node has deleted. The deletion is sent with its proof, so it applies on both sides at once. */
import test, { type ExecutionContext } from "ava";
import { startQuietPair, until, type TestNode } from "../../support/nodes.ts";

/** Two nodes that hold one key, remove nothing without proof, and do not replicate to each other for now. */
async function startPair(t: ExecutionContext): Promise<readonly [TestNode, TestNode]> {
  const [first, second] = await startQuietPair(t, { dropShareMax: 0, dropsAllowed: 0 });
  await first.kv.write([{ key: "k", value: Buffer.from("1") }], { copies: 2 });
  return [first, second];
}

test("a read of both nodes sees a deletion made on the other node", async (t) => {
  const [first, second] = await startPair(t);
  await second.kv.write([{ key: "k", value: undefined }], { local: true });
  t.is(await first.kv.refresh("k", { copies: 2 }), 2);
  t.is(first.kv.get("k"), undefined);
});

test("a read propagates a local deletion to the other node", async (t) => {
  const [first, second] = await startPair(t);
  await first.kv.write([{ key: "k", value: undefined }], { local: true });
  t.is(await first.kv.refresh("k", { copies: 2 }), 2);
  await until("it is gone there", () => second.kv.get("k") === undefined);
});

test("a read also removes a value that was replaced and then deleted", async (t) => {
  const [first, second] = await startPair(t);
  await second.kv.write([{ key: "k", value: Buffer.from("2") }], { local: true });
  await second.kv.write([{ key: "k", value: undefined }], { local: true });
  t.is(await first.kv.refresh("k", { copies: 2 }), 2);
  t.is(first.kv.get("k"), undefined);
});
