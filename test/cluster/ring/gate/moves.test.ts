/** Copies that move: joins, leaves, crashes and changes of mind. Each `settle` checks all data against the simulator's ledger. */
import test from "ava";
import { partitionsOf } from "../../../../lib/cluster/ring/table.ts";
import { longTestIf } from "../../../support/long.ts";
import { keys, listing, VirtualRing } from "../virtual-ring.ts";
import { compared, related, someOf } from "../../../support/explained.ts";

/** A settled ring of all nodes but the last, with some keys written and some deleted. */
async function ringBeforeJoin(count: number, ring: ConstructorParameters<typeof VirtualRing>[1] = {}, keyCount = 24): Promise<VirtualRing> {
  const nodes = listing(count, count - 1);
  const cluster = new VirtualRing(nodes, ring);
  await cluster.start(...nodes.slice(0, -1).map(({ name }) => name));
  await cluster.settle();
  await cluster.write(keys(keyCount));
  await cluster.write(keys(3), "delete");
  return cluster;
}

const hasCopy = (cluster: VirtualRing, name: string, state: string): boolean =>
  [0, 1, 2, 3].some((partition) => cluster.machine(name).disk.stateOf(partition) === state);

test("a join moves the newcomer's share, shows progress, and leaves every key served throughout", async (t) => {
  const cluster = await ringBeforeJoin(4, { partitions: 8 }, 80);
  const filled = cluster.world.coverage.of("filled");
  await cluster.start("n4");
  const progress = new Set<string>();
  await cluster.until("the moves to end", () => {
    for (const key of keys(80)) if (!cluster.running.some((machine) => machine.serves(key))) t.fail(`${key} is not served`);
    const moves = cluster.running.flatMap(({ name }) => cluster.view(name).moves);
    for (const { direction, done, total } of moves) if (done > 0 && done < total) progress.add(direction);
    return progress.size > 0 && moves.length === 0;
  });
  await cluster.settle();
  t.true(...related(progress, "has", "in"));
  t.is(partitionsOf(cluster.ring("n4").table!, cluster.machine("n4").id!).length, 4);
  t.is(cluster.world.coverage.of("filled") - filled, 4);
});

test("a move rests after each page for a multiple of the time that the page took, unless both nodes are idle", async (t) => {
  const virtualMsToFill = async (tuning: { moveRest?: number; idleBelow?: number }): Promise<number> => {
    const cluster = await ringBeforeJoin(2, { copies: 1, partitions: 2, ...tuning }, 400);
    await cluster.pass(3_000);
    await cluster.start("n2");
    await cluster.until("the move to begin", () => hasCopy(cluster, "n2", "filling"));
    const beganMs = cluster.world.events.nowMs;
    await cluster.until("the copy to be filled", () => hasCopy(cluster, "n2", "ready"));
    return cluster.world.events.nowMs - beganMs;
  };
  const unrestedMs = await virtualMsToFill({ moveRest: 0 });
  const ratio = (await virtualMsToFill({})) / unrestedMs;
  t.true(ratio > 2 && ratio < 5, `${ratio} times as long as without rests`);
  t.true(...compared(await virtualMsToFill({ idleBelow: 10 }), "<", 1.2 * unrestedMs));
});

for (const [side, victim] of [
  ["source", "n1"],
  ["receiver", "n2"],
] as const) {
  longTestIf(side === "receiver")(`the only copy survives a crash of the ${side} after any message of its move`, async (t) => {
    let messages = 0;
    for (let isOver = false; !isOver; messages++) {
      const cluster = await ringBeforeJoin(2, { copies: 1, partitions: 2, dropRowsMax: 4 }, 12);
      await cluster.start("n2");
      const hasMoved = () => cluster.ring("n1").stores.held().length === 1;
      await cluster.until("the message", () => cluster.lines("→").length > messages || hasMoved());
      isOver = hasMoved();
      cluster.machine(victim).crash();
      await cluster.start(victim);
      await cluster.write(keys(2, "later"));
      await cluster.settle();
    }
    t.true(messages > 12, `${messages} messages`);
  });
}

test("an absence of more than ten minutes changes nothing, and a forget does", async (t) => {
  const cluster = await ringBeforeJoin(3);
  await cluster.start("n3");
  await cluster.settle();
  const { table } = cluster.ring("n1");
  cluster.machine("n3").crash();
  await cluster.pass(660_000);
  t.is(cluster.ring("n1").table, table);
  const absent = cluster.view("n1").all.flatMap(({ copies }) => copies.filter(({ isUp }) => !isUp).map(({ name }) => name));
  t.deepEqual([...new Set(absent)], ["n3"]);
  cluster.machine("n1").forget(cluster.machine("n3"));
  await cluster.settle();
  t.is(cluster.ring("n2").table!.nodes.length, 2);
});

test("a closed copy is kept, also across a restart, until its last holder has sent a receipt", async (t) => {
  const cluster = await ringBeforeJoin(4, { copies: 3 });
  const reconnect = cluster.isolate("n3");
  cluster.machine("n1").operate({ type: "set-copies", copies: 2 });
  await cluster.pass(30_000);
  const waiting = ["n1", "n2"].flatMap((name) => cluster.view(name).moves.map(({ peers }) => peers.join()));
  t.deepEqual([...new Set(waiting)], ["n3"]);
  reconnect();
  await cluster.until("a closed copy", () => hasCopy(cluster, "n1", "closed"));
  cluster.machine("n1").crash();
  await cluster.pass(30_000);
  await cluster.start("n1");
  t.true(hasCopy(cluster, "n1", "closed"));
  await cluster.settle();
});

test("a partition that returns to a node which is still dropping it starts empty, also after a restart", async (t) => {
  const cluster = await ringBeforeJoin(3, { dropRowsMax: 1 }, 60);
  cluster.machine("n1").operate({ type: "set-copies", copies: 1 });
  await cluster.until("a half-dropped copy", () => hasCopy(cluster, "n1", "dropping"));
  await cluster.pass(30);
  cluster.machine("n1").crash();
  await cluster.start("n1");
  cluster.machine("n1").operate({ type: "set-copies", copies: 2 });
  t.true(...someOf(cluster.view("n1").moves, ({ state, direction }) => state === "dropping" && direction === "in"));
  await cluster.settle();
  t.is(cluster.countAt("n1"), 57);
});

test("the destination dies just after a move, and the other holders still have everything", async (t) => {
  const cluster = await ringBeforeJoin(3);
  await cluster.start("n3");
  await cluster.until("a dropped copy", () => hasCopy(cluster, "n1", "dropping") || hasCopy(cluster, "n2", "dropping"));
  cluster.machine("n3").retire();
  await cluster.pass(30_000);
  cluster.machine("n1").forgetRetired();
  await cluster.settle();
  t.is(cluster.countAt("n1"), 21);
});

test("a node leaves only without copies, and not while a holder that it needs is down", async (t) => {
  const cluster = await ringBeforeJoin(3);
  await cluster.start("n3");
  await cluster.settle();
  cluster.machine("n2").crash();
  await cluster.pass(30_000);
  let hasLeft = false;
  cluster.machine("n3").leave(120_000, () => (hasLeft = true));
  await cluster.pass(1_000);
  t.is(cluster.lines("leave-ended holder-down").length, 1);
  await cluster.start("n2");
  await cluster.settle();
  await cluster.pass(2_000);
  cluster.machine("n3").leave(120_000, () => (hasLeft = true));
  await cluster.until("the goodbye", () => hasLeft);
  t.false(cluster.machine("n3").disk.hasCopies);
  cluster.machine("n3").crash();
  await cluster.settle();
});

test("of two nodes that leave at once, one stays and holds everything", async (t) => {
  const cluster = await ringBeforeJoin(3, { copies: 1 });
  for (const machine of cluster.running) machine.leave(120_000, () => machine.crash());
  await cluster.until("one to leave", () => cluster.running.length === 1);
  await cluster.settle();
  t.is(cluster.lines("leave-ended all-leaving").length, 1);
  t.is(cluster.countAt(cluster.running[0]!.name), 21);
});

test("a new number of copies survives when its edit loses to other edits", async (t) => {
  const cluster = new VirtualRing(listing(4, 2));
  await cluster.start("n1", "n2");
  await cluster.settle();
  const reconnect = cluster.isolate("n1");
  cluster.machine("n1").operate({ type: "set-copies", copies: 3 });
  await cluster.start("n3", "n4");
  await cluster.until("two joins", () => cluster.ring("n2").table!.nodes.length === 4, 100);
  t.true(...compared(cluster.ring("n2").table!.version, ">", cluster.ring("n1").table!.version));
  reconnect();
  await cluster.settle();
  t.is(cluster.ring("n4").table!.copies, 3);
});
