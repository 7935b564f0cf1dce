/** Readiness takes a node out of a load balancer only while another one can do better. */
import test from "ava";
import type { Replica } from "../../lib/cluster/replica/replica.ts";
import { createFirstRound } from "../../lib/server/first-round.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { send } from "../support/http.ts";
import { startCluster, until, type TestNode } from "../support/nodes.ts";
import { waitFor } from "../support/wait.ts";

/** The first round of a node that has met its peers, and is repairing. */
function roundDuringRepair(unreadyMsMax: number) {
  const replica = { membership: { peers: () => [] }, repairingWith: "peer" as string | undefined, load: { wantedPulls: 0 } };
  const deps = { waitMsMax: 0, unreadyMsMax, othersAreReady: () => true, fetchesOnDemand: () => false };
  return { replica, round: createFirstRound({ ...deps, replica: replica as unknown as Replica }) };
}

test("a node is unready until its first repairs have ended, and no later repair changes that", async (t) => {
  const { replica, round } = roundDuringRepair(3_600_000);
  await round.gate.opened;
  t.is(round.notReady!(), "this node is still catching up with its peers");
  Object.assign(replica, { repairingWith: undefined, load: { wantedPulls: 1 } });
  t.is(round.notReady!(), "this node is still catching up with its peers");
  replica.load.wantedPulls = 0;
  t.is(round.notReady!(), undefined);
  replica.repairingWith = "the other side of a split";
  t.is(round.notReady!(), undefined);
});

test("a repair that does not end keeps a node unready only for a while", async (t) => {
  const { replica, round } = roundDuringRepair(50);
  await waitFor("readiness", () => round.notReady!() === undefined);
  t.is(replica.repairingWith, "peer");
});

const statusOf = async ({ url }: TestNode, path: string, headers = {}): Promise<number> =>
  (await send(url, "GET", path, { headers })).status;

test("a full node is unready only while another node has room, and then does nothing for a proxy that asks", async (t) => {
  const isFull = [false, false];
  const storageAt = (at: number) => Object.assign(createMemoryStorage(), { hasSpace: () => !isFull[at] });
  const tickers: { tick: () => void }[] = [];
  const createTicker = (tick: () => void) => (tickers.push({ tick }), { stop: () => undefined });
  const nodes = await startCluster(t, 2, (at) => ({ storage: storageAt(at), createTicker }));
  const [a] = nodes as [TestNode];
  const readiness = async (): Promise<string> => (await Promise.all(nodes.map((node) => statusOf(node, "/readyz")))).join();
  await until("two ready nodes", async () => (await readiness()) === "200,200", tickers);
  await a.keys.write([{ key: "k", value: Buffer.from("1") }], { copies: 2 });

  isFull.fill(true);
  for (let ticks = 0; ticks < 10; ticks++) {
    for (const { tick } of tickers) tick();
    t.is(await readiness(), "200,200", (await send(nodes[1]!.url, "GET", "/readyz")).text);
  }

  isFull[1] = false;
  await until("only the node with room", async () => (await readiness()) === "503,200", tickers);
  const headers = { "concord-if-ready": "true" };
  const refusal = await send(a.url, "DELETE", "/v1/kv/k", { headers });
  t.is(refusal.status, 429);
  t.regex(refusal.text, /#unavailable.*disk is full/);
  t.deepEqual([await statusOf(a, "/v1/kv/k"), await statusOf(a, "/status", headers)], [200, 200]);

  isFull[0] = false;
  await until("the end of the refusals", async () => (await statusOf(a, "/v1/kv/k", headers)) === 200, tickers);
});
