/** Ranks, counts, indexes and pages equal those of a plain walk: when read again, in a draft, and while members are hidden. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Pairs, type Double } from "../../../lib/api/commands/reply.ts";
import { CollectionWriter } from "../../../lib/core/collections/writer.ts";
import type { MemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { CommandNodes } from "./command-nodes.ts";
import { change, remove, rowKeys, scored, set, startNodes } from "./support.ts";

interface Member {
  readonly name: string;
  readonly score: number;
}

/** `reply` computes the command's reply from all members. */
interface Read {
  readonly line: (a: number, b: number, c: number) => string;
  readonly reply: (all: readonly Member[], a: number, b: number, c: number) => unknown;
}

const names = (members: readonly Member[]): string[] => members.map(({ name }) => name);
const byName = (a: Member, b: Member): number => (a.name < b.name ? -1 : 1);
const scoredFrom = (all: readonly Member[], min: number): Member[] => all.filter(({ score }) => score >= min - 5);
const namedBelow = (all: readonly Member[], max: number): Member[] => all.toSorted(byName).filter(({ name }) => name < `m${max}`);

const SORTED_SET = {
  writes: ["ZADD k # m#", "ZADD k -#.5 m#", "ZADD k # é#", `ZADD k # ${"long".repeat(50)}#`, "ZINCRBY k # m#", "ZREM k m#", "ZPOPMIN k 2"],
  all: "ZRANGE k 0 -1 WITHSCORES",
  reads: [
    { line: (a, b) => `ZRANGE k ${a} ${a + b}`, reply: (all, a, b) => names(all.slice(a, a + b + 1)) },
    { line: (a, b) => `ZREVRANGE k ${a} ${a + b}`, reply: (all, a, b) => names(all.toReversed().slice(a, a + b + 1)) },
    { line: (a) => `ZCOUNT k ${a - 5} +inf`, reply: (all, a) => scoredFrom(all, a).length },
    { line: (a) => `ZLEXCOUNT k - (m${a}`, reply: (all, a) => namedBelow(all, a).length },
    { line: (a) => `ZRANK k m${a}`, reply: (all, a) => (names(all).includes(`m${a}`) ? names(all).indexOf(`m${a}`) : null) },
    {
      line: (a, b, c) => `ZRANGEBYSCORE k ${a - 5} +inf LIMIT ${b} ${c}`,
      reply: (all, a, b, c) => names(scoredFrom(all, a).slice(b, b + c)),
    },
    {
      line: (a, b, c) => `ZREVRANGEBYSCORE k +inf ${a - 5} LIMIT ${b} ${c}`,
      reply: (all, a, b, c) =>
        names(
          scoredFrom(all, a)
            .toReversed()
            .slice(b, b + c),
        ),
    },
    {
      line: (a, b, c) => `ZREVRANGEBYLEX k (m${a} - LIMIT ${b} ${c}`,
      reply: (all, a, b, c) =>
        names(
          namedBelow(all, a)
            .toReversed()
            .slice(b, b + c),
        ),
    },
    {
      line: (_, b, c) => `ZRANGEBYLEX k (m + LIMIT ${b} ${c}`,
      reply: (all, _, b, c) =>
        names(
          all
            .toSorted(byName)
            .filter(({ name }) => name > "m")
            .slice(b, b + c),
        ),
    },
  ] satisfies Read[],
};

const LIST = {
  writes: ["RPUSH k # #", "LPUSH k # #", "LPOP k", "RPOP k 2", "LREM k 1 #", "LINSERT k AFTER # #"],
  all: "LRANGE k 0 -1",
  reads: [
    { line: (a, b) => `LRANGE k ${a} ${a + b}`, reply: (all, a, b) => names(all.slice(a, a + b + 1)) },
    { line: (a) => `LINDEX k ${a}`, reply: (all, a) => all[a]?.name ?? null },
    { line: (a) => `LINDEX k ${-1 - a}`, reply: (all, a) => all.at(-1 - a)?.name ?? null },
  ] satisfies Read[],
};

const anySchedule = fc.constantFrom(SORTED_SET, LIST).chain((type) => {
  const lineOf = (forms: readonly string[]) =>
    fc.tuple(fc.constantFrom(...forms), fc.nat(20), fc.nat(20)).map(([form, a, b]) => form.replace("#", String(a)).replace("#", String(b)));
  const step = fc.record({
    event: fc.constantFrom("write", "write", "draft", "draft", "outlive a deadline", "hide"),
    lines: fc.array(lineOf(type.writes), { minLength: 1, maxLength: 6 }),
    reads: fc.array(fc.tuple(fc.constantFrom<Read>(...type.reads), fc.nat(12), fc.nat(8), fc.nat(6)), { minLength: 2, maxLength: 5 }),
  });
  const first = fc.array(lineOf(type.writes.slice(0, 2)), { minLength: 8, maxLength: 20 });
  return fc.tuple(fc.constant(type), first, fc.array(step, { minLength: 1, maxLength: 5 }));
});

const plain = (reply: unknown): unknown => (Array.isArray(reply) ? reply.map(plain) : Buffer.isBuffer(reply) ? String(reply) : reply);

function membersInReply(reply: unknown): Member[] {
  if (!(reply instanceof Pairs)) return (reply as Buffer[]).map((value) => ({ name: String(value), score: 0 }));
  return reply.pairs.map(([name, score]) => ({ name: String(name as Buffer), score: Number((score as Double).text) }));
}

/** A walk by name without a hint reads the entries themselves. */
function storedMembers(nodes: CommandNodes): Member[] {
  const collection = nodes.value(0)?.collection;
  const members = [...(collection?.members({ by: "name" }) ?? [])];
  if (collection?.type === "list") return members.map(({ value }) => ({ name: String(value), score: 0 }));
  return members.map(({ name, score }) => ({ name: String(name), score })).sort((a, b) => a.score - b.score);
}

/** Hides all members, and takes no further step. */
async function beginDeletion(nodes: CommandNodes): Promise<void> {
  const { store } = nodes.nodes[0]!.node.replica;
  store.collections.driven.add("k");
  new CollectionWriter(store, "k", nodes.clock.now().wallMs).clear(true);
  await nodes.run(0, "SET other 1");
}

async function expire(nodes: CommandNodes): Promise<void> {
  await nodes.run(0, "PEXPIRE k 1000");
  nodes.clock.advance(2_000);
}

export const READ_LAW = fc.asyncProperty(anySchedule, async ([type, first, steps]) => {
  const nodes = await CommandNodes.create(2);
  for (const line of first) await nodes.run(0, line);
  for (const { event, lines, reads } of steps) {
    // Long names that share their start are ordered by their hashes.
    const same = (reply: unknown): string => JSON.stringify(plain(reply)).replaceAll(/(?:long)+\d+/g, "long");
    const readLines = reads.map(([{ line }, ...numbers]) => line(...numbers));
    const expected = (all: readonly Member[]) => reads.map(([{ reply }, ...numbers]) => reply(all, ...numbers));
    if (event === "draft") {
      const [all, ...replies] = ((await nodes.runTogether(0, [...lines, type.all, ...readLines])) as unknown[]).slice(lines.length);
      assert.equal(same(replies), same(expected(membersInReply(all))));
    } else if (event === "write") {
      for (const line of lines) await nodes.run(0, line);
    } else {
      // A write of this node would finish the deletion, and remove what has expired.
      await (event === "hide" ? beginDeletion(nodes) : expire(nodes));
      for (const line of lines) await nodes.run(1, line);
      await nodes.send(1, 0);
    }
    const all = storedMembers(nodes);
    // The second read keeps its page, and the third uses it.
    for (let round = 0; round < 3; round++) {
      const replies: unknown[] = [];
      for (const line of readLines) replies.push(await nodes.run(0, line));
      assert.equal(same(replies), same(expected(all)));
      assert.deepEqual(membersInReply(await nodes.run(0, type.all)), all);
    }
  }
});

/** The sum of a collection returns when a member comes and goes. */
export async function checkOutdatedView(): Promise<void> {
  const [node] = (await startNodes(1)).nodes;
  const read = (view = node!.kv.get("k")!.collection!) => Array.from(view.members({ by: "name" }, 9), ({ name }) => String(name));
  await change(node!, "set", set("b"), set("c"), set("d"));
  const outdated = node!.kv.get("k")!.collection!;
  await change(node!, "set", set("a"));
  for (let round = 0; round < 3; round++) read(outdated);
  await change(node!, "set", remove("a"));
  for (let round = 0; round < 3; round++) assert.deepEqual(read(), ["b", "c", "d"]);
}

/** The disk loses a row without changing the sum. */
export async function checkPagesAfterScrub(): Promise<void> {
  const { nodes, tick } = await startNodes(1);
  const node = nodes[0]!;
  const read = () =>
    node.kv
      .get("k")!
      .collection!.slice(0, -1)
      .map(({ name }) => String(name));
  await change(node, "zset", ...[..."abcd"].map((name, at) => scored(name, at)));
  const [lost, damaged] = [rowKeys(node, "ko")[0]!, rowKeys(node, "kl")[0]!];
  await node.storage.write([{ key: lost, value: undefined }]);
  (node.storage as MemoryStorage).records.set(damaged, "");
  for (let round = 0; round < 3; round++) assert.deepEqual(read(), ["b", "c", "d"]);
  node.kv.scrub();
  for (let i = 0; i < 5; i++) await tick();
  assert.deepEqual(read(), ["a", "b", "c", "d"]);
}
