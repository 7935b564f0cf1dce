/** Leaving on proof: nodes on one network, with a clock that is driven by hand. */
import test from "ava";
import { LEAVE_TIMEOUT_MS } from "../../../lib/cluster/replica/leave.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import type { MemoryNetwork } from "../../support/memory-network.ts";
import { createDrivenCluster, flushMicrotasks, type DrivenNode } from "../../support/driven-nodes.ts";
import { compared, everyOf, someOf } from "../../support/explained.ts";

const write = ({ kv }: DrivenNode, key: string, copies = 1) => kv.write([{ key, value: Buffer.from("1") }], { copies });
const resultsOf = ({ events }: DrivenNode) => events.flatMap((event) => (event.kind === "leave-ended" ? event.result : []));

async function leave(...nodes: DrivenNode[]): Promise<void> {
  for (const { node } of nodes) node.operate({ type: "leave" });
  await flushMicrotasks();
}

/** Everything that reaches the node passes `filter`, which may change or drop it. */
function intercept(network: MemoryNetwork, { node }: DrivenNode, filter: (message: Message) => Message | undefined): void {
  network.attach(node.replica.self.address, {
    unreachable: (to, problem) => node.unreachable(to, problem),
    receive(from, message, reply) {
      const passed = filter(message);
      if (passed !== undefined) node.receive(from, passed, reply);
    },
  });
}

const withoutRepairs = (message: Message) => (message.kind === "repair-request" ? undefined : message);

async function start(...names: string[]) {
  const { nodes, network, tick } = await createDrivenCluster(names);
  await tick();
  const [a, b, c] = nodes as [DrivenNode, DrivenNode, DrivenNode];
  return { a, b, c, network, tick };
}

test("equal summaries are no proof: without a repair the node stays frozen, and thaws at the timeout", async (t) => {
  const { a, b, network, tick } = await start("a", "b");
  await write(a, "k", 2);
  intercept(network, a, withoutRepairs);
  await leave(a);
  await t.throwsAsync(write(a, "refused"), { code: "stopping", message: /leaving/ });
  await t.throwsAsync(a.kv.refresh("k", { copies: 2 }), { code: "stopping" });
  t.like(await a.kv.repair("b"), { result: "interrupted" });
  const copied = t.throwsAsync(write(b, "later", 2), { code: "too-few-copies" }, "a frozen node is no copy");
  for (let ms = 1_000; ms < LEAVE_TIMEOUT_MS; ms += 1_000) await tick();
  await copied;
  t.deepEqual([resultsOf(a), a.kv.get("later")], [[], undefined]);
  await tick();
  t.deepEqual(resultsOf(a), ["timeout"]);
  await write(a, "accepted");
  for (let i = 0; i < 30; i++) await tick();
  t.truthy(a.kv.get("later"), "it repairs itself again");
});

test("a lost receipt is repeated, and one from an earlier attempt is ignored", async (t) => {
  const { a, network, tick } = await start("a", "b");
  const lost: Message[] = [];
  const loseReceipts = (message: Message): Message => {
    if (message.extras?.receipts?.length !== 1) return message;
    lost.push(message);
    return { ...message, extras: { ...message.extras, receipts: [] } };
  };
  intercept(network, a, loseReceipts);
  a.node.operate({ type: "leave", timeoutMs: 1_000 });
  await flushMicrotasks();
  await tick();
  t.deepEqual(resultsOf(a), ["timeout"]);
  const old = lost.splice(0);
  await leave(a);
  t.true(...compared(old.length, ">", 0));
  t.true(...compared(lost.length, ">", 0));
  for (const message of old) a.node.receive("b", message);
  await flushMicrotasks();
  t.deepEqual(resultsOf(a), ["timeout"]);
  intercept(network, a, (message) => message);
  await tick();
  await tick();
  t.deepEqual(resultsOf(a), ["timeout", "left"]);
});

test("when all members leave at once, exactly one stays and holds everything", async (t) => {
  const { a, b, c, network, tick } = await start("a", "b", "c");
  const nodes = [a, b, c];
  for (const node of nodes) intercept(network, node, (message) => (message.kind === "push" ? undefined : message));
  for (const node of nodes) await write(node, node.node.replica.self.name);
  await leave(...nodes);
  for (let i = 0; i < 10; i++) await tick();
  t.deepEqual(nodes.flatMap(resultsOf).sort(), ["all-leaving", "left", "left"]);
  const staying = nodes.find((node) => resultsOf(node)[0] === "all-leaving")!;
  t.true(...everyOf(["a", "b", "c"], (key) => staying.kv.get(key) !== undefined));
});

test("a holder that leaves later passes on what it took over", async (t) => {
  const { a, b, c, network, tick } = await start("a", "b", "c");
  intercept(network, c, (message) => (message.kind === "push" || message.kind === "repair-answer" ? undefined : message));
  await write(a, "k");
  await leave(a);
  network.detach("a");
  await leave(b);
  t.deepEqual([resultsOf(a), resultsOf(b)], [["left"], []]);
  intercept(network, c, (message) => message);
  for (let i = 0; i < 30; i++) await tick();
  t.deepEqual(resultsOf(b), ["left"]);
  t.truthy(c.kv.get("k"));
});

test("a holder that keeps deletions it cannot verify issues no receipt", async (t) => {
  const { nodes, network, tick } = await createDrivenCluster(["a", "b"]);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  await write(a, "k", 2);
  // The value vanishes without a deletion, and the removal accounting shows it.
  const { store } = a.node.replica;
  store.drop({ incarnation: store.incarnation!, counter: 1 });
  intercept(network, b, (message) => (message.kind === "repair-answer" ? { ...message, extras: { ...message.extras, gone: 0 } } : message));
  await leave(a);
  for (let i = 0; i < 20; i++) await tick();
  t.true(...someOf(b.events, (event) => event.kind === "repair-ended" && event.receipt.result === "too-many-drops"));
  t.deepEqual(resultsOf(a), []);
});

test("a node refuses at once if no member is up, or none can issue receipts", async (t) => {
  const { a, network, tick } = await start("a", "b");
  intercept(network, a, (message) => ({ ...message, extras: { ...message.extras, receipts: undefined } }));
  for (let i = 0; i < 11; i++) await tick();
  await leave(a);
  network.detach("b");
  for (let i = 0; i < 11; i++) await tick();
  await leave(a);
  t.deepEqual(resultsOf(a), ["only-base-peers", "no-member-up"]);
  await write(a, "accepted");
});
