/**
 * A write with a version token gives the same result however many writers the key has had, or is refused.
 *
 * Each restart of a node is a new writer. A token names the latest 63 writers of a collection, and has only a hash for the omitted ones. A
 * store that was rebuilt from its entries has gaps in its context, where the writes that left no value were.
 */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { META } from "../../../../lib/core/data/layout.ts";
import { MANY_RESTARTS } from "../../../support/aging.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode } from "../../../support/driven-nodes.ts";
import { holds } from "../../../support/property.ts";
import { change, jsonAt, push, remove, restarted, set, startNodes, write } from "../support.ts";

const restart = ({ node }: DrivenNode) => node.replica.store.rotateIncarnation();
const tokenAt = ({ kv }: DrivenNode) => kv.get("k")!.token;
const put = (node: DrivenNode, value: unknown, token?: string) =>
  write(node, { value: Buffer.from(JSON.stringify(value)), ...(token && { token }) });
/** A store that lacks this row is rebuilt when it opens. */
const withoutTotals = (row: string) => row !== META;
const REFUSED = { code: "condition-failed", message: /more writers than a version token can name/ };

type Writers = "one each" | "one for all";

const NAMED_WRITERS = 63;

/** Adds the members m0, m1 and so on to the key k. */
async function fill(node: DrivenNode, type: "set" | "list", count: number, writers: Writers = "one each"): Promise<DrivenNode> {
  for (let n = 0; n < count; n++) {
    if (writers === "one each") restart(node);
    await change(node, type, type === "set" ? set(`m${n}`) : push(`m${n}`));
  }
  return node;
}

for (const count of [64, 65, 128, 129, MANY_RESTARTS])
  test(`with ${count} writers, a token appends one element, and deletes all that it has seen`, async (t) => {
    const node = await fill(await createDrivenNode("a"), "list", count);
    const longer = [...(jsonAt(node) as string[]), "new"];
    await put(node, longer, tokenAt(node));
    t.deepEqual(jsonAt(node), longer);
    const token = tokenAt(node);
    restart(node);
    await change(node, "list", push("unseen"));
    await write(node, { token });
    t.deepEqual(jsonAt(node), ["unseen"]);
  });

test("a set with many writers is edited like one with a single writer, unless a member of an omitted writer has changed", async (t) => {
  const member = fc.nat(99).map((n) => `m${n}`);
  const changesAfterRead = fc.array(fc.record({ member, adds: fc.boolean(), restarts: fc.boolean() }), { maxLength: 3 });
  // Null stands for a deletion.
  const edit = fc.option(fc.record({ removed: fc.array(member), added: fc.array(member) }));
  const property = fc.asyncProperty(fc.integer({ min: 60, max: 80 }), changesAfterRead, edit, async (count, steps, edited) => {
    const play = async (writers: Writers) => {
      const node = await fill(await createDrivenNode("a"), "set", count, writers);
      const [read, token] = [jsonAt(node) as string[], tokenAt(node)];
      for (const step of steps) {
        if (step.restarts) restart(node);
        await change(node, "set", step.adds ? set(step.member) : remove(step.member));
      }
      if (edited === null) await write(node, { token });
      else await put(node, [...new Set([...read.filter((name) => !edited.removed.includes(name)), ...edited.added])], token);
      return (jsonAt(node) as string[] | undefined)?.toSorted();
    };
    const touchesOmitted = steps.some((step) => Number(step.member.slice(1)) <= count - NAMED_WRITERS);
    const withOne = await play("one for all");
    const withMany = await play("one each").catch((error: Error) => {
      if (touchesOmitted && REFUSED.message.test(error.message)) return withOne;
      throw error;
    });
    assert.deepEqual(withMany, withOne);
  });
  await holds(t, property, { numRuns: 60 });
});

test("a write is refused if an omitted writer's member is gone, but a read is not, and a deletion can be repeated", async (t) => {
  const node = await fill(await createDrivenNode("a"), "set", MANY_RESTARTS);
  const [read, token] = [jsonAt(node) as string[], tokenAt(node)];
  await change(node, "set", remove("m5"));
  await t.throwsAsync(put(node, read, token), REFUSED);
  t.is(await node.kv.refresh("k", { copies: 1, token }), 1);
  t.is(node.kv.get("k")!.collection!.count, MANY_RESTARTS - 1);
  const fresh = { token: tokenAt(node) };
  t.deepEqual([await write(node, fresh), await write(node, fresh)], [true, false]);
});

test("a token never removes what an omitted writer has added after the read", async (t) => {
  const { nodes, heal } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  await change(a, "set", set("first"));
  await heal();
  await change(b, "set", set("early"));
  await heal();
  const token = tokenAt(await fill(a, "set", MANY_RESTARTS));
  await change(b, "set", remove("early"), set("late"));
  await heal();
  await t.throwsAsync(write(a, { token }), REFUSED);
});

test("a token works on a node that has got the members by a repair, and never saw the removed ones", async (t) => {
  const { nodes, cut, heal } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  cut();
  for (let n = 0; n < MANY_RESTARTS; n++) {
    restart(a);
    await change(a, "set", set(`m${n}`), set("passing"));
    await change(a, "set", remove("passing"));
  }
  await heal();
  await write(b, { token: tokenAt(a) });
  t.is(jsonAt(b), undefined);
});

test("a token covers the members behind the gaps of a rebuilt store", async (t) => {
  const before = await fill(await createDrivenNode("a"), "set", 5, "one for all");
  await change(before, "set", remove("m1"));
  const node = await restarted(before, withoutTotals);
  await write(node, { token: tokenAt(node) });
  t.is(jsonAt(node), undefined);
});

/** The second write leaves no value, so a rebuild puts a gap before the later members. */
async function rebuilt(type: "set" | "list"): Promise<DrivenNode> {
  const node = await createDrivenNode("a");
  const add = (name: string) => change(node, type, type === "set" ? set(name) : push(name));
  await add("a");
  for (const value of [Buffer.from("1"), undefined]) await write(node, { key: "other", value });
  for (const name of ["b", "c"]) await add(name);
  return restarted(node, withoutTotals);
}

for (const type of ["set", "list"] as const)
  test(`in a rebuilt store, a token edits a ${type} that has changed since the read`, async (t) => {
    const node = await rebuilt(type);
    const token = tokenAt(node);
    await change(node, type, type === "set" ? set("theirs") : push("theirs"));
    await put(node, ["mine", "a", "c"], token);
    t.deepEqual((jsonAt(node) as string[]).toSorted(), ["a", "c", "mine", "theirs"]);
    t.is(await node.kv.refresh("k", { copies: 1, token }), 1);
    await write(node, { token });
    t.deepEqual((jsonAt(node) as string[]).toSorted(), ["mine", "theirs"]);
  });

test("a rebuilt store refuses a token once it has forgotten a member that was read", async (t) => {
  const node = await rebuilt("set");
  const token = tokenAt(node);
  await change(node, "set", remove("b"));
  await t.throwsAsync(put(await restarted(node), ["a", "b"], token), { code: "condition-failed", message: /read it again/ });
});

test("a store reads with a token from before its rebuild, because no peer can fill its gaps", async (t) => {
  const before = await fill(await createDrivenNode("a"), "set", 3, "one for all");
  await change(before, "set", remove("m1"), set("last"));
  const node = await restarted(before, withoutTotals);
  t.is(await node.kv.refresh("k", { copies: 1, token: tokenAt(before) }), 1);
});

test("a token never removes a member that arrives in a gap after the read, and needs no peer for a read", async (t) => {
  const { nodes, withoutPushes, cut, heal } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  await change(a, "set", set("first"));
  await heal();
  await withoutPushes(() => change(a, "set", set("late")));
  await change(a, "set", set("read"));
  await flushMicrotasks();
  cut();
  t.deepEqual(jsonAt(b), ["first", "read"]);
  const token = tokenAt(b);
  await change(b, "set", set("local"));
  t.is(await b.kv.refresh("k", { copies: 1, token }), 1);
  await heal();
  for (const node of nodes) {
    await t.throwsAsync(write(node, { token }), { code: "condition-failed" });
    await t.throwsAsync(put(node, ["first"], token), { code: "condition-failed" });
  }
});

test("an object that many incarnations have written still merges by fields", async (t) => {
  const node = await createDrivenNode("a", { merge: ["k=fields"] });
  for (let n = 1; n <= MANY_RESTARTS; n++) {
    restart(node);
    await put(node, { theirs: 0, dropped: 0, n });
  }
  const token = tokenAt(node);
  await put(node, { theirs: 1, dropped: 0, n: MANY_RESTARTS });
  await put(node, { theirs: 0, n: 0 }, token);
  t.deepEqual(jsonAt(node), { theirs: 1, n: 0 });
});

test("a union with more live writers than a token can name refuses only an outdated token", async (t) => {
  const node = await createDrivenNode("a", { merge: ["k=union"] });
  const elements: number[] = [];
  while (elements.push(elements.length) <= MANY_RESTARTS) {
    restart(node);
    await put(node, elements);
  }
  const token = tokenAt(node);
  await put(node, elements);
  await t.throwsAsync(put(node, [1], token), REFUSED);
  await put(node, [1], tokenAt(node));
  t.deepEqual(jsonAt(node), [1]);
});
