/** Which copies a node that stops may rely on. */
import test from "ava";
import { StopCheck, type StopQuestion } from "../../../lib/cluster/maintenance/stop-check.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { at, createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode, type DrivenNodeOptions } from "../../support/driven-nodes.ts";
import { createMemoryNetwork } from "../../support/memory-network.ts";
import { REFUSED } from "../../../lib/core/interface/problems.ts";

const unconfirmed = (name: string) => `${name} has not confirmed yet that it holds all of this node's data`;

async function createCluster(options: Readonly<Record<string, DrivenNodeOptions>>) {
  const [clock, network, peers] = [createClock(), createMemoryNetwork(), Object.keys(options)];
  const nodes: (DrivenNode & { readonly check: StopCheck })[] = [];
  for (const name of peers) {
    const driven = await createDrivenNode(name, { peers, clock, network, ...options[name] });
    nodes.push({ ...driven, check: new StopCheck(driven.node, clock) });
  }
  for (const { node } of nodes) node.tick();
  await flushMicrotasks();
  await nodes[0]!.kv.write([{ key: "key", value: Buffer.from("1") }]);
  await flushMicrotasks();
  clock.advance(1);
  const answerTo = async (question: StopQuestion): Promise<readonly string[]> => {
    for (let round = 0; round < 5 && question.poll().isPending; round++) await flushMicrotasks();
    clock.advance(1);
    return question.poll().reasons;
  };
  const silence = (name: string): void => network.attach(name, { receive: () => undefined, unreachable: () => undefined });
  return { a: nodes[0]!, b: nodes[1]!, network, answerTo, silence };
}

test("a disk counts only while it has space, also between two rounds of pings", async (t) => {
  let hasSpace = true;
  const { a, answerTo } = await createCluster({
    a: {},
    b: { storage: Object.assign(createMemoryStorage(), { hasSpace: () => hasSpace }) },
  });
  t.deepEqual(await answerTo(a.check.ask()), []);
  hasSpace = false;
  t.deepEqual(await answerTo(a.check.ask()), ["b has a full disk"]);
  hasSpace = true;
  t.deepEqual(await answerTo(a.check.ask()), []);
});

test("a copy in memory counts only for a node without a disk, and does not stand in the way of one that counts", async (t) => {
  const memory = { isInMemory: true };
  for (const [options, reasons] of [
    [{ a: {}, b: memory }, ["b keeps its data only in memory"]],
    [{ a: memory, b: memory }, []],
    [{ a: {}, b: memory, c: {} }, []],
  ] as const) {
    const { a, answerTo } = await createCluster(options);
    t.deepEqual<unknown, unknown>(await answerTo(a.check.ask()), reasons);
  }
});

test("a peer with damaged keys does not count", async (t) => {
  const { a, b, answerTo } = await createCluster({ a: {}, b: {} });
  Object.defineProperty(b.node.replica.store.quarantine, "size", { value: 1 });
  t.deepEqual(await answerTo(a.check.ask()), ["b has damaged keys"]);
});

test("a peer that is leaving does not count, although its data is equal", async (t) => {
  const { a, b, answerTo } = await createCluster({ a: { pushEveryMs: 50 }, b: {} });
  // Without a repair there is no receipt, so the peer keeps waiting.
  a.node.replica.copy.puller.pause(at(0));
  b.node.replica.copy.freeze.begin();
  t.deepEqual(await answerTo(a.check.ask()), ["b is stopping or leaving"]);
});

test("two nodes that stop together do not rely on each other", async (t) => {
  const { a, b, answerTo } = await createCluster({ a: {}, b: {} });
  const questions = [a, b].map(({ check }) => check.askBeforeStop());
  t.deepEqual(await Promise.all(questions.map(answerTo)), [["b is stopping or leaving"], ["a is stopping or leaving"]]);
});

test("a stop does not trust the proof of a peer that has fallen silent since", async (t) => {
  const { a, answerTo, silence } = await createCluster({ a: {}, b: {} });
  t.deepEqual(await answerTo(a.check.ask()), []);
  silence("b");
  t.deepEqual(await answerTo(a.check.askBeforeStop()), [unconfirmed("b")]);
});

test("the verdict of a stop covers the writes made since its question", async (t) => {
  const { a, answerTo, silence } = await createCluster({ a: {}, b: {} });
  const question = a.check.askBeforeStop();
  await answerTo(question);
  t.deepEqual(question.conclude(), []);
  silence("b");
  await a.kv.write([{ key: "last", value: Buffer.from("1") }]);
  t.deepEqual(question.conclude(), [unconfirmed("b")]);
});

test("a stop proves anew what a peer has sent since the yes, if that peer is gone", async (t) => {
  const { a, b, network, answerTo, silence } = await createCluster({ a: {}, b: {}, c: {} });
  t.deepEqual(await answerTo(a.check.ask()), []);
  const question = a.check.askBeforeStop();
  await answerTo(question);
  silence("c");
  await b.kv.write([{ key: "of b", value: Buffer.from("1") }]);
  await flushMicrotasks();
  t.deepEqual(question.conclude(), []);
  network.detach("b");
  a.node.unreachable("b", REFUSED);
  await flushMicrotasks();
  t.deepEqual(question.conclude(), [unconfirmed("c")]);
});

test("a stop proves anew a write that is never pushed", async (t) => {
  const { a, b, answerTo } = await createCluster({ a: {}, b: {} });
  const question = a.check.askBeforeStop();
  await answerTo(question);
  await a.kv.write([{ key: "local", value: Buffer.from("1") }], { local: true });
  t.deepEqual(question.conclude(), [unconfirmed("b")]);
  t.deepEqual(await answerTo(a.check.askBeforeStop()), []);
  t.truthy(b.kv.get("local"));
});

test("a stop proves anew what has come from a node that was down at the yes", async (t) => {
  const { a, b, network, answerTo, silence } = await createCluster({ a: {}, b: {}, c: {} });
  silence("b");
  a.node.unreachable("b", REFUSED);
  await flushMicrotasks();
  const question = a.check.askBeforeStop();
  t.deepEqual(await answerTo(question), []);
  silence("c");
  await b.kv.write([{ key: "of b", value: Buffer.from("1") }]);
  await flushMicrotasks();
  network.detach("b");
  a.node.unreachable("b", REFUSED);
  await flushMicrotasks();
  t.truthy(a.kv.get("of b"));
  t.deepEqual(question.conclude(), [unconfirmed("c")]);
});
