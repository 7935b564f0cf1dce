/** Nodes with a primary, on a manual clock. The simulator (lib/sim/primary/) tests the same under faults. */
import test, { type ExecutionContext } from "ava";
import { createDrivenCluster, flushMicrotasks, type DrivenNode } from "../../support/driven-nodes.ts";

const PRIMARY = { name: "mymaster", failoverMs: 3_000 };

async function startCluster(t: ExecutionContext, names: readonly string[]) {
  const { nodes, network, tick } = await createDrivenCluster(names, { primary: PRIMARY });
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 500) await tick(500);
  };
  await pass(2_000);
  const [first, ...others] = nodes.toSorted((a, b) => Number(routeOf(b) === "here") - Number(routeOf(a) === "here"));
  t.deepEqual([first!, ...others].map(routeOf), ["here", ...others.map(() => "forward")]);
  return { first: first!, others, network, pass };
}

function routeOf({ node }: DrivenNode): string {
  return node.primary!.route;
}

function nameOf({ node }: DrivenNode): string {
  return node.replica.self.name;
}

async function put({ node, kv }: DrivenNode, key: string, ttlMs?: number): Promise<void> {
  const { term } = node.primary!.current!;
  await kv.write([{ key, value: Buffer.from("1"), ttlMs }]);
  await node.primary!.confirmed(term);
}

test("one node takes the role, its replies have a second copy, and the others refuse writes", async (t) => {
  const { first, others } = await startCluster(t, ["a", "b", "c"]);
  await put(first, "k");
  t.true(others.some(({ kv }) => kv.get("k") !== undefined));
  t.like(first.node.primary!.status(), { role: "primary", term: 1, hasSecondCopy: true, differing: [], splits: [] });
  t.is(first.node.primary!.confirmed(1), undefined);
  t.is(first.node.replica.members.remembered.term, 1);
  await t.throwsAsync(put(others[0]!, "refused"), { code: "elsewhere" });
  t.is(others[0]!.kv.get("refused"), undefined);
});

test("a handover goes to the named member, with the writes that were under way", async (t) => {
  const { first, others } = await startCluster(t, ["a", "b", "c"]);
  const next = others[1]!;
  await t.throwsAsync(first.node.primary!.handOver("nobody"), { code: "invalid" });
  await t.throwsAsync(next.node.primary!.handOver(), { code: "elsewhere" });
  const [, successor] = await Promise.all([put(first, "k"), first.node.primary!.handOver(nameOf(next))]);
  t.like(successor, { name: nameOf(next), term: 2 });
  await flushMicrotasks();
  t.deepEqual([first, ...others].map(routeOf), ["forward", "forward", "here"]);
  t.not(next.kv.get("k"), undefined);
  t.is(first.node.primary!.confirmed(1), undefined);
  t.like(
    first.events.findLast(({ kind }) => kind === "primary-changed"),
    { why: "handover" },
  );
});
