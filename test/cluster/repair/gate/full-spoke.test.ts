/** A spoke with a full disk fetches what it cannot store only rarely, and catches up as soon as it can. */
import test from "ava";
import type { RepairReceipt } from "../../../../lib/core/interface/output.ts";
import { starOf } from "../../../../lib/sim/generate/star.ts";
import { keys, listing, SETTINGS, VirtualCluster } from "../../../support/virtual-cluster.ts";

const MINUTE_MS = 60_000;

/** 1 MB, which makes a spoke wait for ten minutes. The simulator's checks leave such keys to their clients. */
const LARGE = keys(10, "sliding/large").map((key) => ({ key, value: Buffer.from(`"${"x".repeat(100_000)}"`) }));

async function withFullNode(isSpoke: boolean) {
  const { nodes, nat } = starOf(["n1", "n2"], 1);
  const settings = { ...SETTINGS, answerBytesMax: 300_000 };
  const cluster = isSpoke ? new VirtualCluster(nodes, { faults: [nat], settings }) : new VirtualCluster(listing(2), { settings });
  await cluster.start("n1", "n2");
  await cluster.pass(15_000);
  await cluster.write(["a", "b"]);
  const { disk } = cluster.machine("n2");
  Object.assign(disk, { refusedBytes: 1, fullUntilMs: Infinity });
  const refusing: RepairReceipt[] = [];
  cluster.world.onEvent = (node, event) => {
    if (node === "n2" && event.kind === "repair-ended" && event.receipt.refused > 0) refusing.push(event.receipt);
  };
  for (const operation of LARGE) await cluster.result(cluster.kv("n1").write([operation]));
  await cluster.until("a repair that refuses values", () => refusing.length > 0, 1_000);
  return { cluster, disk, refusing };
}

test("a full spoke waits a minute for each 100 kB that it has refused, and still takes deletions", async (t) => {
  const { cluster, refusing } = await withFullNode(true);
  await cluster.write(["a"], "delete");
  t.is(cluster.kv("n2").get("a"), undefined);
  cluster.world.events.leap(8 * MINUTE_MS);
  await cluster.pass(MINUTE_MS);
  t.is(refusing.length, 1);
  await cluster.pass(1.5 * MINUTE_MS);
  t.is(refusing.length, 2);
});

test("free space ends the wait", async (t) => {
  const { cluster, disk } = await withFullNode(true);
  disk.fullUntilMs = 0;
  await cluster.pass(30_000);
  t.is(cluster.countAt("n2"), 2 + LARGE.length);
});

test("an operator's repair does not wait", async (t) => {
  const { cluster, refusing } = await withFullNode(true);
  await cluster.result(cluster.kv("n2").repair("n1"));
  t.is(refusing.length, 2);
});

test("a full node that its peer can dial does not wait", async (t) => {
  const { cluster, refusing } = await withFullNode(false);
  await cluster.pass(MINUTE_MS);
  t.true(refusing.length > 1);
});
