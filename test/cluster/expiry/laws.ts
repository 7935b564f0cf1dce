/**
 * Expiry only hides. The oracle knows the clients' commands, what their nodes showed, and the true time. No node can remove a collection
 * by itself here, because each waits for a peer that never answers.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { emptySummary } from "../../../lib/core/collections/rows.ts";
import { CommandNodes } from "../../core/collections/command-nodes.ts";

const TYPES = {
  "hash of counters": { add: (name: string) => `HINCRBY k ${name} 1`, remove: "HDEL", read: "HKEYS k", count: "HLEN k" },
  hash: { add: (name: string) => `HSET k ${name} 1`, remove: "HDEL", read: "HKEYS k", count: "HLEN k" },
  set: { add: (name: string) => `SADD k ${name}`, remove: "SREM", read: "SMEMBERS k", count: "SCARD k" },
  zset: { add: (name: string) => `ZADD k 1 ${name}`, remove: "ZREM", read: "ZRANGE k 0 -1", count: "ZCOUNT k -inf +inf" },
};

const LONG_SECONDS = 1_000;

/** An EXPIRE, with the members that its node showed. */
interface Ttl {
  readonly names: readonly string[];
  readonly isLong: boolean;
  readonly knownAt: Set<number>;
  /** A node that knew it has set a short one. */
  isShortened?: boolean;
}

const KINDS = ["add", "add", "remove", "remove", "delete", "expire", "expire", "expire", "wait", "wait", "send"] as const;

const step = fc.record({
  kind: fc.constantFrom(...KINDS),
  node: fc.nat(2),
  pick: fc.nat(20),
  seconds: fc.constantFrom(4, 9, LONG_SECONDS, LONG_SECONDS),
  isInTransaction: fc.boolean(),
});

export const EXPIRY_LAWS = Object.entries(TYPES).map(([type, { add, remove, read, count }]) => {
  const reached = { removedHidden: 0, wroteOverExtension: 0, expired: 0 };
  const property = fc.asyncProperty(fc.array(step, { minLength: 6, maxLength: 16, size: "max" }), async (steps) => {
    const cluster = await CommandNodes.create(3);
    const shownAt = async (at: number): Promise<string[]> => Array.from((await cluster.run(at, read)) as Iterable<Buffer>, String).sort();
    // Each name is added once.
    const names = ["m0", "m1"];
    const received = [0, 1, 2].map(() => new Set(names));
    const deleted = new Set<string>();
    const ttls: Ttl[] = [{ names: [...names], isLong: false, knownAt: new Set([0, 1, 2]) }];
    const extended = (): string[] =>
      ttls.flatMap((ttl) => (ttl.isLong && ttl.isShortened !== true ? ttl.names : [])).filter((name) => !deleted.has(name));
    for (const line of [...names.map(add), "EXPIRE k 4"]) await cluster.run(0, line);
    await cluster.converge();

    for (const { kind, node, pick, seconds, isInTransaction } of steps) {
      const run = (line: string) => (isInTransaction ? cluster.runTogether(node, [line]) : cluster.run(node, line));
      const shown = await shownAt(node);
      if (kind === "wait") await cluster.wait(5_000);
      else if (kind === "send") {
        await cluster.send(node, (node + 1) % 3);
        for (const name of received[node]!) received[(node + 1) % 3]!.add(name);
        for (const { knownAt } of ttls) if (knownAt.has(node)) knownAt.add((node + 1) % 3);
      } else if (kind === "expire") {
        await run(`EXPIRE k ${seconds}`);
        if (shown.length === 0) continue;
        const isLong = seconds === LONG_SECONDS;
        for (const ttl of ttls) if (!isLong && ttl.knownAt.has(node)) ttl.isShortened = true;
        ttls.push({ names: shown, isLong, knownAt: new Set([node]) });
      } else if (kind === "add") {
        if (extended().some((name) => received[node]!.has(name) && !shown.includes(name))) reached.wroteOverExtension++;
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
    await cluster.wait(10_000);
    const shown = await shownAt(0);
    for (const at of [1, 2]) assert.deepEqual(await shownAt(at), shown);
    assert.deepEqual(
      shown.filter((name) => deleted.has(name)),
      [],
    );
    // A key keeps three renewals, and each takes a wait.
    if (steps.filter(({ kind }) => kind === "wait").length <= 3)
      for (const name of extended()) assert.ok(shown.includes(name), `${name} is lost`);
    if (!ttls.some(({ isLong }) => isLong)) {
      for (const name of ttls.flatMap((ttl) => ttl.names)) assert.ok(!shown.includes(name), `${name} has outlived its TTL`);
      reached.expired++;
    }
    assert.equal(await cluster.run(0, count), shown.length);
    const { collections } = cluster.nodes[0]!.node.replica.store;
    const { counts, sum, renewed } = collections.summarise("k");
    const stored = collections.summaryOf("k") ?? emptySummary();
    assert.deepEqual([stored.counts, stored.sum, stored.renewed], [counts, sum, renewed]);
  });
  return { title: `a ${type} keeps what was extended, and nothing that was deleted or has expired`, property, numRuns: 100, reached };
});
