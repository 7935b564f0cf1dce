/**
 * Expiry only hides. The oracle knows the clients' commands, what their nodes showed, and the true time. No node can remove a collection
 * by itself here, because each waits for a peer that never answers.
 */
import assert from "node:assert/strict";
import fc from "fast-check";
import { CommandNodes } from "../../core/collections/command-nodes.ts";

const TYPES = {
  hash: { add: (name: string) => `HSET k ${name} 1`, remove: "HDEL", read: "HKEYS k" },
  set: { add: (name: string) => `SADD k ${name}`, remove: "SREM", read: "SMEMBERS k" },
  zset: { add: (name: string) => `ZADD k 1 ${name}`, remove: "ZREM", read: "ZRANGE k 0 -1" },
};

const KINDS = ["add", "add", "remove", "remove", "delete", "expire", "expire", "expire", "wait", "wait", "send"] as const;

const step = fc.record({
  kind: fc.constantFrom(...KINDS),
  node: fc.nat(2),
  pick: fc.nat(20),
  seconds: fc.constantFrom(4, 4, 9, 1_000),
  isInTransaction: fc.boolean(),
});

export const EXPIRY_LAWS = Object.entries(TYPES).map(([type, { add, remove, read }]) => {
  const reached = { removedHidden: 0 };
  const property = fc.asyncProperty(fc.array(step, { minLength: 6, maxLength: 16, size: "max" }), async (steps) => {
    const cluster = await CommandNodes.create(3);
    const shownAt = async (at: number): Promise<string[]> => Array.from((await cluster.run(at, read)) as Iterable<Buffer>, String).sort();
    // Each name is added once.
    const names = ["m0", "m1"];
    const received = [0, 1, 2].map(() => new Set(names));
    const deleted = new Set<string>();
    for (const line of [...names.map(add), "EXPIRE k 4"]) await cluster.run(0, line);
    await cluster.converge();

    for (const { kind, node, pick, seconds, isInTransaction } of steps) {
      const run = (line: string) => (isInTransaction ? cluster.runTogether(node, [line]) : cluster.run(node, line));
      const shown = await shownAt(node);
      if (kind === "wait") await cluster.wait(5_000);
      else if (kind === "send") {
        await cluster.send(node, (node + 1) % 3);
        for (const name of received[node]!) received[(node + 1) % 3]!.add(name);
      } else if (kind === "expire") await run(`EXPIRE k ${seconds}`);
      else if (kind === "add") {
        const name = `m${names.length}`;
        names.push(name);
        received[node]!.add(name);
        await run(add(name));
      } else {
        const named = kind === "delete" ? names : [names[pick % names.length]!];
        const reply = await run(kind === "delete" ? "DEL k" : `${remove} k ${named[0]}`);
        assert.equal(Number(reply), Number(named.some((name) => shown.includes(name))));
        const removed = named.filter((name) => received[node]!.has(name) && !deleted.has(name));
        if (removed.some((name) => !shown.includes(name))) reached.removedHidden++;
        for (const name of removed) deleted.add(name);
      }
    }

    await cluster.converge();
    const shown = await shownAt(0);
    for (const at of [1, 2]) assert.deepEqual(await shownAt(at), shown);
    assert.deepEqual(
      shown.filter((name) => deleted.has(name)),
      [],
    );
  });
  return { title: `what was deleted from a ${type} stays deleted, also if it had expired`, property, numRuns: 100, reached };
});
