/** Repairs and comparisons requested by operators: each caller gets the result of its own request. */
import test from "ava";
import type { Comparison } from "../../../lib/core/interface/status.ts";
import type { RepairReceipt } from "../../../lib/core/interface/output.ts";
import { createOperatorRepairs, keepReceipt, type OperatorRepairs, type RepairNode } from "../../../lib/cluster/kv/kv-repairs.ts";
import type { Peer } from "../../../lib/cluster/replica/replica.ts";
import { createDrivenCluster, flushMicrotasks } from "../../support/driven-nodes.ts";

const receipt = (number: number, peer: string): RepairReceipt => ({ number, peer }) as RepairReceipt;
const comparison = (atLeast: number): Comparison => ({ peer: "b", atLeast }) as Comparison;

interface Bench {
  readonly desk: OperatorRepairs;
  readonly asked: Parameters<RepairNode["operate"]>[0][];
  readonly ended: (number: number, peer: string) => void;
  readonly compared: (ticket: number, found: Comparison | string) => void;
  /** Fires the timeouts of all waiting callers. */
  readonly timeOut: () => void;
}

function createBench(repairsEnded: number): Bench {
  const members = ["b", "c"].map(
    (address) => ({ address, routes: [address, `${address}.local`], name: `node-${address}`, isUp: true }) as Partial<Peer> as Peer,
  );
  const asked: Bench["asked"] = [];
  const timers = new Set<() => void>();
  const later = (work: () => void): { cancel: () => void } => {
    timers.add(work);
    return { cancel: () => timers.delete(work) };
  };
  const node: RepairNode = { replica: { membership: { peers: () => members }, repairsEnded }, operate: (input) => asked.push(input) };
  const desk = createOperatorRepairs(node, later);
  return {
    desk,
    asked,
    ended: (number, peer) => desk.onEvent({ kind: "repair-ended", receipt: receipt(number, peer) }),
    compared: (ticket, found) => desk.onEvent({ kind: "compared", peer: "b", ticket, comparison: found }),
    timeOut: () => [...timers].forEach((work) => work()),
  };
}

test("a peer can be identified by its name or by any of its addresses", (t) => {
  for (const name of ["b", "b.local", "node-b"]) {
    const { desk, asked } = createBench(0);
    void desk.repair(name);
    t.is(asked[0]?.peer, "b", name);
  }
});

test("a repair request resolves with the peer's first receipt after the request", async (t) => {
  const { desk, asked, ended } = createBench(4);
  const answer = desk.repair("node-b");
  t.deepEqual(asked, [{ type: "repair", peer: "b", acceptsRemovals: false }]);
  ended(4, "b");
  ended(5, "c");
  ended(6, "b");
  t.deepEqual(await answer, receipt(6, "b"));
});

test("a slow repair returns the number that identifies its future receipt", async (t) => {
  const { desk, ended, timeOut } = createBench(4);
  const answer = desk.repair("node-b");
  ended(5, "c");
  timeOut();
  t.deepEqual(await answer, { underWay: true, peer: "b", after: 4 });
});

test("a failed or late comparison affects only its own caller", async (t) => {
  const { desk, compared, timeOut } = createBench(0);
  const late = desk.compare("b");
  timeOut();
  await t.throwsAsync(late, { code: "peer-failed", message: "cannot compare with b: it did not answer in time" });
  const [second, third] = [desk.compare("b"), desk.compare("b")];
  compared(1, comparison(1));
  compared(3, "one is under way");
  await t.throwsAsync(third, { message: "cannot compare with b: one is under way" });
  compared(2, comparison(2));
  t.deepEqual(await second, comparison(2));
});

test("of two concurrent comparisons with one peer, the first gets its result and the second an error", async (t) => {
  const { nodes } = await createDrivenCluster(["a", "b"]);
  const [a, b] = [nodes[0]!, nodes[1]!];
  await b.kv.write([{ key: "k", value: Buffer.from("1") }], { local: true });
  const [first, second] = [a.kv.compare("b"), a.kv.compare("b")];
  await t.throwsAsync(second, { message: /a comparison with b is under way; try again/ });
  t.like(await first, { peer: "b", atLeast: 1, sides: { here: { receives: 1 } } });
});

test("the status has each peer's last receipt, and an empty repair does not replace lastRepair", async (t) => {
  const { nodes } = await createDrivenCluster(["a", "b", "c"]);
  const { kv } = nodes[0]!;
  await nodes[1]!.kv.write([{ key: "k", value: Buffer.from("1") }], { local: true });
  const before = kv.status().repairs.length === 0 ? 0 : Math.max(...kv.status().repairs.map(({ number }) => number));
  const [fromB, fromC] = [await kv.repair("b"), await kv.repair("c")];
  await flushMicrotasks();
  t.like(fromB, { number: before + 1, peer: "b", entriesIn: 1 });
  t.like(fromC, { number: before + 2, peer: "c", entriesIn: 0, result: "joined" });
  t.deepEqual([kv.status().lastRepair, kv.status().repairs.slice(-2)], [fromB as RepairReceipt, [fromB, fromC] as RepairReceipt[]]);
});

test("only the receipts of the last 64 peers are kept", (t) => {
  const receipts = new Map<string, RepairReceipt>();
  for (let number = 1; number <= 70; number++) keepReceipt(receipts, receipt(number, `peer-${number === 70 ? 10 : number}`));
  t.deepEqual([receipts.size, receipts.get("peer-5"), receipts.get("peer-10")?.number], [64, undefined, 70]);
});
