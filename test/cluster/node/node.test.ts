/**
 * The order of effects: step, persist, and only then send, acknowledge and publish. The test decides when a batch becomes durable, so it
 * detects any output that leaves too early.
 */
import test from "ava";
import { ConcordError } from "../../../lib/core/errors.ts";
import { entryAt, META } from "../../../lib/core/data/layout.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { INBOX_MAX, type Node } from "../../../lib/cluster/node/node.ts";
import { BATCH_INPUTS_MAX } from "../../../lib/cluster/node/write-batch.ts";
import type { Operation } from "../../../lib/cluster/replica/replica.ts";
import {
  createDrivenNode,
  createHeldStorage,
  entriesOf,
  flushMicrotasks,
  meet,
  watched,
  type DrivenNode,
  type HeldStorage,
} from "../../support/driven-nodes.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { START_MS } from "../../support/deterministic.ts";
import { everyOf, propertyOf } from "../../support/explained.ts";
import { unreachable } from "../../../lib/core/interface/problems.ts";

const put = (key: string, text = "1"): Operation => ({ key, write: json(text) });

async function createHeld(peers: readonly string[] = []): Promise<DrivenNode & { readonly storage: HeldStorage }> {
  const storage = createHeldStorage();
  return { ...(await createDrivenNode("a", { storage, peers })), storage };
}

/** A push of one key from a peer. */
async function pushFrom(name: string, key: string): Promise<Message> {
  const { store } = await openTestStore(name);
  store.put(key, json("theirs"), START_MS);
  return { kind: "push", exchange: 7, entries: [store.wireEntry(key, [])], context: store.context };
}

test("nothing is sent, acknowledged or published, and no dot leaves the node, before its batch is durable", async (t) => {
  const held = await createHeld(["b"]);
  meet(held, "b");
  held.sent.length = 0;
  const written = watched(held.node.write([put("k")], 1));
  await flushMicrotasks();
  t.is(held.storage.waiting, 1);
  t.deepEqual(entriesOf(held.storage.batches[0]!), [entryAt("k")]);
  t.true(
    held.storage.batches[0]!.some(({ key }) => key === META),
    "the counter is in the same batch",
  );
  t.deepEqual([written.value, held.sent, held.changed, held.kv.get("k")], [undefined, [], [], undefined]);
  await held.storage.release();
  t.true(...propertyOf(written.value, "ok"));
  t.deepEqual(held.changed, ["k"]);
  t.deepEqual(
    held.sent.map(({ to, message }) => [to, message.kind]),
    [["b", "push"]],
  );
  t.is(held.kv.get("k")?.writer, "a");
});

test("a push is acknowledged when it is durable here", async (t) => {
  const held = await createHeld();
  const push = await pushFrom("b", "k");
  const replies: (Message | undefined)[] = [];
  held.node.receive("b", push, (reply) => replies.push(reply));
  await flushMicrotasks();
  t.deepEqual([replies, held.changed], [[], []]);
  await held.storage.release();
  const { instance } = held.node.replica.self;
  t.deepEqual([replies, held.changed], [[{ kind: "push-ack", exchange: 7, accepted: true, extras: { instance } }], ["k"]]);
  held.node.receive("b", push, (reply) => replies.push(reply));
  t.is(replies.length, 2, "a push that changes nothing is acknowledged at once");
  t.deepEqual([held.storage.batches.length, held.changed], [1, ["k"]]);
});

test("inputs that arrive during a disk write share the next batch, in order", async (t) => {
  const held = await createHeld();
  const results = ["a", "b", "c", "d"].map((key) => watched(held.node.write([put(key)], 1)));
  held.node.receive("x", await pushFrom("x", "e"));
  await flushMicrotasks();
  t.deepEqual(held.storage.batches.map(entriesOf), [["ea"]]);
  await held.storage.release();
  t.deepEqual(held.storage.batches.map(entriesOf), [["ea"], ["eb", "ec", "ed", "ee"]]);
  t.deepEqual(
    results.map(({ value }) => value?.ok),
    [true, undefined, undefined, undefined],
  );
  await held.storage.release();
  t.deepEqual(
    results.map(({ value }) => value?.ok),
    [true, true, true, true],
  );
  t.deepEqual(held.changed, ["a", "b", "c", "d", "e"]);
  t.is(held.storage.waiting, 0);
});

test("a pong that reflects a pending write is held back until the write is durable", async (t) => {
  const held = await createHeld();
  void held.node.write([put("k")], 1);
  void held.node.write([put("l")], 1);
  const replies: (Message | undefined)[] = [];
  const ping: Message = {
    kind: "ping",
    exchange: 3,
    name: "b",
    address: "b",
    instance: "bbbbbbbb",
    summary: held.node.replica.store.summary(),
  };
  held.node.receive("b", ping, (reply) => replies.push(reply));
  await flushMicrotasks();
  await held.storage.release();
  t.deepEqual([replies, held.storage.waiting], [[], 1]);
  await held.storage.release();
  t.is(replies.length, 1);
});

test("a batch holds a limited number of inputs; the rest wait for the next", async (t) => {
  const held = await createHeld();
  void held.node.write([put("first")], 1);
  const results = Array.from({ length: BATCH_INPUTS_MAX + 5 }, (_, n) => watched(held.node.write([put(`k${n}`)], 1)));
  t.like(held.node.backlog, { inbox: 5, writes: BATCH_INPUTS_MAX + 6 });
  await held.storage.release();
  t.is(entriesOf(held.storage.batches[1]!).length, BATCH_INPUTS_MAX);
  await held.storage.release();
  t.is(entriesOf(held.storage.batches[2]!).length, 5);
  await held.storage.release();
  t.true(...everyOf(results, ({ value }) => value?.ok));
  t.like(held.node.backlog, { inbox: 0, writes: 0 });
});

test("a full inbox rejects new inputs, and accepts them again once it has drained", async (t) => {
  const held = await createHeld();
  void held.node.write([put("first")], 1);
  // During a disk write the open batch fills first, and then the inbox.
  for (let n = 0; n < BATCH_INPUTS_MAX + INBOX_MAX; n++) void held.node.write([put(`k${n % 100}`)], 1);
  const refused = await held.node.write([put("late")], 1);
  t.like(refused, { ok: false, error: { code: "overloaded" }, copies: 0 });
  const replies: (Message | undefined)[] = [];
  held.node.receive("b", await pushFrom("b", "k"), (reply) => replies.push(reply));
  t.deepEqual(replies, [undefined]);
  t.is(held.node.backlog.inbox, INBOX_MAX);
  await held.storage.stopHolding();
  t.true(...propertyOf(await held.node.write([put("late")], 1), "ok"));
  t.is(held.kv.get("late")?.siblings, 1);
});

function errorCodes(node: Node): Promise<(string | undefined)[]> {
  return Promise.all([node.write([put("late")], 1), node.write([put("later")], 2)]).then((results) =>
    results.map((result) => (result.ok ? undefined : result.error.code)),
  );
}

test("a storage failure rejects all pending and later requests, and is reported once", async (t) => {
  const held = await createHeld(["b"]);
  meet(held, "b");
  held.sent.length = 0;
  const waiting = [held.node.write([put("k")], 1), held.node.write([put("l")], 1)];
  const replies: (Message | undefined)[] = [];
  held.node.receive("b", await pushFrom("b", "m"), (reply) => replies.push(reply));
  await flushMicrotasks();
  await held.storage.fail(new ConcordError("disk-full", "no room"));
  t.deepEqual(
    (await Promise.all(waiting)).map((result) => (result.ok ? "ok" : result.error.code)),
    ["disk-full", "disk-full"],
  );
  t.deepEqual(replies, [undefined], "a peer gets no reply, as if the message were lost");
  t.deepEqual(
    held.failures.map(({ message }) => message),
    ["no room"],
  );
  t.deepEqual([held.sent, held.changed], [[], []]);
  t.is(held.node.stopped?.message, "no room");
  t.deepEqual(await errorCodes(held.node), ["disk-full", "disk-full"]);
  held.node.tick();
  held.node.unreachable("b", unreachable("gone"));
  held.node.receive("b", await pushFrom("b", "n"), (reply) => replies.push(reply));
  await held.node.stop();
  t.deepEqual([held.storage.batches.length, held.failures.length, held.sent.length, replies.length], [1, 1, 0, 2]);
});

test("an error other than ConcordError counts as a storage failure", async (t) => {
  const held = await createHeld();
  const waiting = held.node.write([put("k")], 1);
  await flushMicrotasks();
  await held.storage.fail(new TypeError("a bug"));
  const result = await waiting;
  t.like(result, { ok: false, error: { code: "storage-failed", message: "a bug" } });
  t.deepEqual(await errorCodes(held.node), ["storage-failed", "storage-failed"]);
});

test("an exception in a step stops the node like a storage failure", async (t) => {
  const held = await createHeld();
  await held.storage.stopHolding();
  await held.node.write([put("k")], 1);
  const broken = {
    ...put("k"),
    get write(): never {
      throw new Error("broken invariant: as planned");
    },
  };
  const results = await Promise.all([held.node.write([broken], 1), held.node.write([put("l")], 1)]);
  t.true(...everyOf(results, (result) => !result.ok));
  t.deepEqual(
    held.failures.map(({ message }) => message),
    ["broken invariant: as planned"],
  );
  t.is(held.kv.get("l"), undefined);
});

test("stop finishes accepted requests, rejects later ones, and resolves when everything is durable", async (t) => {
  const held = await createHeld();
  const taken = [watched(held.node.write([put("k")], 1)), watched(held.node.write([put("l")], 1))];
  let stopped = false;
  const stopping = Promise.all([held.node.stop(), held.node.stop()]).then(() => (stopped = true));
  t.deepEqual(await errorCodes(held.node), ["stopping", "stopping"]);
  await held.storage.release();
  t.deepEqual([stopped, taken.map(({ value }) => value?.ok)], [false, [true, undefined]]);
  await held.storage.release();
  await stopping;
  t.deepEqual(
    taken.map(({ value }) => value?.ok),
    [true, true],
  );
  t.is(held.storage.waiting, 0);
  await held.node.stop();
});

test("stop answers a write that waits for copies with the confirmed count", async (t) => {
  const held = await createHeld(["b"]);
  meet(held, "b");
  const waiting = watched(held.node.write([put("k")], 2));
  await held.storage.release();
  t.is(waiting.value, undefined);
  await held.node.stop();
  t.like(waiting.value, { ok: false, error: { code: "stopping" }, copies: 1 });
});

test("a rejected write and a message without a reply need no storage write", async (t) => {
  const held = await createHeld();
  const result = await held.node.write([put("k"), { key: "l", write: json("x".repeat(9_000_000)) }], 1);
  t.like(result, { ok: false, error: { code: "too-large" } });
  const tooMany = await held.node.write([put("k")], 3);
  t.like(tooMany, { ok: false, error: { code: "invalid" } });
  const replies: (Message | undefined)[] = [];
  held.node.receive("b", { kind: "push-ack", exchange: 1, accepted: true }, (reply) => replies.push(reply));
  t.deepEqual(replies, [undefined]);
  t.deepEqual([held.storage.batches.length, held.changed], [0, []]);
});
