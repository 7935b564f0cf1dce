/** The bytes of a push do not depend on how often the cluster's nodes have restarted. */
import test from "ava";
import { encodeFrame } from "../../../../lib/core/wire/frame.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { createClock } from "../../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode } from "../../../support/driven-nodes.ts";
import { createMemoryNetwork } from "../../../support/memory-network.ts";
import { compared } from "../../../support/explained.ts";

const INCREMENT = { key: "count", value: undefined, increment: 1 };
const ONE_BYTE = { key: "k", value: Buffer.from("1") };

/** Nodes a and b. Both write after each restart of a. */
async function agedPair(restarts: number) {
  const [clock, network, storage] = [createClock(), createMemoryNetwork(), createMemoryStorage()];
  const options = { peers: ["a", "b"], clock, network };
  const b = await createDrivenNode("b", options);
  let a!: DrivenNode;
  for (let life = 0; life <= restarts; life++) {
    a = await createDrivenNode("a", { ...options, storage, id: "aaaaaaaa" });
    clock.advance(1_000);
    for (const { node } of [a, b]) node.tick();
    await flushMicrotasks();
    for (const { kv } of [a, b]) await kv.write([ONE_BYTE, INCREMENT], { copies: 2 });
  }
  return { a, b, network };
}

/** The size of each push that the write causes. */
async function pushesOf({ kv, sent }: DrivenNode, operation: typeof INCREMENT | typeof ONE_BYTE): Promise<number[]> {
  sent.length = 0;
  await kv.write([operation], { copies: 2 });
  return sent.filter(({ message }) => message.kind === "push").map(({ message }) => encodeFrame(message).length);
}

const countAt = ({ kv }: DrivenNode): number => Number(Buffer.from(kv.get("count")!.value).toString());

test("after 100 restarts a push is as small as after 5, from the restarted node and from its peer", async (t) => {
  const [young, old] = [await agedPair(5), await agedPair(100)];
  t.is(old.b.node.replica.store.context.incarnationCount, 102);
  for (const side of ["a", "b"] as const)
    for (const [operation, bytesMax] of [[ONE_BYTE, 140] as const, [INCREMENT, 300] as const]) {
      const [[before], [after, ...more]] = [await pushesOf(young[side], operation), await pushesOf(old[side], operation)];
      t.deepEqual(more, []);
      // Counters and sums have more digits.
      t.true(after! <= before! + 6 && after! <= bytesMax, `${side} pushes ${after} bytes for ${operation.key}, and pushed ${before}`);
    }
  t.deepEqual([countAt(old.a), countAt(old.b)], [204, 204]);
  t.deepEqual(old.a.node.replica.store.read("count"), old.b.node.replica.store.read("count"));
});

test("a peer that lacks the omitted shares gets the whole counter, before the write is acknowledged", async (t) => {
  const { a, b } = await agedPair(10);
  await b.kv.write([{ key: "count", value: undefined }], { local: true });
  const [delta, full, ...more] = await pushesOf(a, INCREMENT);
  t.true(...compared(full!, ">", delta! + 200));
  t.deepEqual(more, []);
  t.is(countAt(b), 1, "the deletion has seen all other increments");
});
