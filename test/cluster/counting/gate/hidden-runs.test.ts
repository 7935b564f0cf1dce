/** Walks that skip hidden rows show what a node without that memory shows. This file needs its own process, because it shortens the runs. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { RUN } from "../../../../lib/core/collections/hidden-runs.ts";
import type { MemberChange } from "../../../../lib/core/interface/collections.ts";
import { createDrivenNode, createHeldStorage, flushMicrotasks } from "../../../support/driven-nodes.ts";
import { holds } from "../../../support/property.ts";
import { Sites } from "../sites.ts";

const TYPES = {
  hash: {
    add: "HINCRBY K M 1",
    remove: "HDEL K M",
    brief: "HEXPIRE K 2 FIELDS 1 M",
    reads: "HLEN K; HGETALL K",
  },
  "sorted set": {
    add: "ZINCRBY K 0 M",
    remove: "ZREM K M",
    brief: "EXPIRE K 2",
    reads: "ZRANGEBYLEX K [c [t; ZREVRANGEBYLEX K [t [c; ZLEXCOUNT K - +",
  },
};

const KINDS = ["add", "add", "add", "remove", "remove", "brief", "brief", "expire", "wait", "extend", "delete", "meet"] as const;

const step = fc.record({
  kind: fc.constantFrom(...KINDS),
  from: fc.nat(20),
  count: fc.integer({ min: 1, max: 8 }),
  isAwaited: fc.boolean(),
});

for (const [type, commands] of Object.entries(TYPES))
  test.serial(`a ${type} reads the same with and without runs`, async (t) => {
    const sites = await Sites.create(3);
    let keys = 0;
    const property = fc.asyncProperty(fc.array(step, { minLength: 15, maxLength: 40, size: "max" }), async (steps) => {
      const [skipping, plain] = [`k${keys++}`, `k${keys++}`];
      // Only commands on the first key note runs.
      const run = async (at: number, lines: string, isAwaited = true): Promise<unknown[][]> => {
        const replies = [];
        for (const key of [skipping, plain]) {
          RUN.rowsMin = key === skipping ? 1 : Infinity;
          const running = sites.run(at, lines.replaceAll(/\bK\b/g, key), isAwaited ? "alone" : "MULTI");
          // This read meets rows that are not durable yet.
          if (!isAwaited) await sites.run(at, commands.reads.replaceAll(/\bK\b/g, key));
          replies.push(await running);
        }
        return replies;
      };
      for (const { kind, from, count, isAwaited } of steps) {
        const names = Array.from({ length: count }, (_, at) => String.fromCharCode(97 + from + at));
        if (kind === "wait") await sites.apart(3_000);
        else if (kind === "meet") await sites.meet(0, 1);
        else if (kind === "extend") await run(1, "EXPIRE K 1000");
        else if (kind === "expire" || kind === "delete") await run(0, kind === "expire" ? "EXPIRE K 2" : "DEL K");
        else await run(0, names.map((name) => commands[kind].replace(/\bM\b/, name)).join("; "), isAwaited);
        const [seen, expected] = await run(0, commands.reads);
        assert.deepEqual(seen, expected);
      }
    });
    await holds(t, property, { numRuns: 60 });
  });

test.serial("a member in a run shows again when an extension arrives", async (t) => {
  RUN.rowsMin = 1;
  const sites = await Sites.create(2);
  await sites.run(0, "SADD s a b c; EXPIRE s 20");
  await sites.meet();
  await sites.run(1, "EXPIRE s 1000");
  await sites.apart(30_000);
  t.deepEqual(await sites.run(0, "SADD s d; SMEMBERS s"), [1, ["d"]]);
  await sites.meet();
  t.deepEqual(await sites.agreed("SMEMBERS s"), ["a", "b", "c", "d"]);
});

test.serial("a run leaves out a member that is not durable yet", async (t) => {
  RUN.rowsMin = 1;
  const storage = createHeldStorage();
  const { kv } = await createDrivenNode("a", { storage });
  const write = (...changes: MemberChange[]) => kv.write([{ key: "h", value: undefined, collection: { type: "hash", changes } }]);
  const add = (name: string): MemberChange => ({ kind: "increment", name: Buffer.from(name), by: 1 });
  const names = () => Array.from(kv.get("h")!.collection!.members(), ({ name }) => String(name)).sort();
  for (const changes of [
    [..."abcd"].map(add),
    [..."abc"].map((name) => ({ kind: "remove", name: Buffer.from(name) }) as const),
    [add("b")],
  ]) {
    const written = write(...changes);
    await flushMicrotasks();
    if (changes.length === 1) t.deepEqual(names(), ["d"]);
    await storage.release();
    await written;
  }
  t.deepEqual(names(), ["b", "d"]);
});
