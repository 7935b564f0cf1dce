/** A primary that is merely slow serves everybody in the end. These nodes have real folders, sockets and timers. */
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { CollectionView } from "../../../../lib/core/collections/view.ts";
import { FAILOVER_MS } from "../../../../lib/core/interface/primary.ts";
import { Holder } from "../../../../lib/server/forwarding/holder.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { primaryStatus, range, startVoters } from "../support.ts";

/** Until the teardown, a lookup of a member blocks the thread. Real commands that do so take different times on each machine. */
function slowDownLookups(t: ExecutionContext, ms: number): void {
  const get = Reflect.get(CollectionView.prototype, "get");
  CollectionView.prototype.get = function (this: CollectionView, name) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    return get.call(this, name);
  };
  t.teardown(() => void (CollectionView.prototype.get = get));
}

test.serial("commands that let the lease lapse again and again all get their reply", async (t) => {
  const { nodes } = await startVoters(t);
  const [primary, follower] = nodes;
  const clients = await Promise.all(range(9).map((at) => connectLines(t, (at < 7 ? primary : follower).port)));
  await clients[0]!("ZADD board 7 ann");
  const [{ term }, score] = [await primaryStatus(primary), await clients[0]!("ZSCORE board ann")];
  slowDownLookups(t, 0.55 * FAILOVER_MS);
  t.deepEqual(
    await Promise.all(clients.map((send) => send("ZSCORE board ann"))),
    clients.map(() => score),
  );
  t.like(await primaryStatus(primary), { role: "primary", term });
});

test.serial("a forwarded transaction may take longer than a request of a client of HTTP", async (t) => {
  const [, follower] = (await startVoters(t, 3, () => ({ failoverMs: 30_000 }))).nodes;
  const run = Reflect.get(Holder.prototype, "run");
  Holder.prototype.run = async function (this: Holder, ...args) {
    if (args[0].method === "commands") await sleep(13_000);
    return run.apply(this, args) as never;
  };
  t.teardown(() => void (Holder.prototype.run = run));
  const send = await connectLines(t, follower.port);
  const replies = await Promise.all(["MULTI", "SET a 1", "EXEC"].map((line) => send(line)));
  t.regex(replies[2]!, /OK/);
});
