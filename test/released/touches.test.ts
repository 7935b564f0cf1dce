/** Released nodes can read and store the touches that current nodes write. */
import test from "ava";
import type { Connection } from "../../lib/client/sdk/connect.ts";
import { connect } from "../support/patience.ts";
import { sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { NEWEST, releasedProgram } from "./releases.ts";
import { including } from "../support/explained.ts";

/** A touch does not change the store hash, so `sameHash` does not wait for it. */
const BOTH = { copies: 2 };

test("the last release and today: touched values and lists with removed items are the same on both", async (t) => {
  const program = await releasedProgram(t, NEWEST);
  const each = (at: number) => (at === 0 ? { name: "old", program } : { name: "today" });
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, timeout: 60, flags: ["--merge=cart/=union"], each });
  const [there, here] = nodes.map(({ url }) => connect(url)) as [Connection, Connection];

  await here.put("session", "s", { ttlMs: 1_800_000 });
  await here.put("plain", "p");
  await here.put("cart/1", ["milk", "bread"]);
  await sameHash(nodes);
  const token = (await here.read("cart/1"))!.token;
  t.true(await here.touch("session", 3_600_000));
  await here.put("cart/1", ["milk"]);
  await sameHash(nodes);
  await there.put("cart/1", ["milk", "tea"], { token: (await there.read("cart/1"))!.token });
  await there.put("cart/1", ["milk", "tea", "eggs"], { token });
  // The current node resolves these concurrent operations in a form that the released node understands.
  await Promise.all([here.delete("plain", BOTH), there.touch("plain", 3_600_000, BOTH)]);
  await Promise.all([there.put("session", "new", { ttlMs: 1_800_000, ...BOTH }), here.touch("session", 7_200_000, BOTH)]);
  await sameHash(nodes);
  for (const node of [there, here]) {
    t.is(await node.get("session"), "new");
    t.true(...including((await node.get("cart/1")) as string[], "eggs"));
  }
  t.deepEqual(await there.get("plain"), await here.get("plain"));
  await here.touch("session", undefined, BOTH);
  t.deepEqual([await there.get("session"), (await there.read("session"))!.expiresInMs], ["new", undefined]);
  t.true(await there.delete("session"));
  await sameHash(nodes);
  t.is(await here.get("session"), undefined);
});
