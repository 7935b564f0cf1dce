/** An embedded spoke without an address, and its hub behind a link that goes silent. */
import test from "ava";
import { createNode } from "../../../lib/server/embedded.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { freePort } from "../../support/ports.ts";
import { openProxy } from "../../support/proxy.ts";
import { startRing } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { ticking } from "./resuming.ts";
import { startSteadyVoters, startWithPrimary } from "../../server/primary/support.ts";

const DRIVEN = {
  log: { silent: true },
  createTicker: () => ({ stop: () => undefined }),
  tuning: { pingEveryMs: 1, jitterMs: 0 },
  timeoutMs: 1_000,
};

test("synced waits while the hub is away, inSync says so at once, and a restarted copy answers without the hub", async (t) => {
  const port = await freePort();
  const link = await openProxy(t, port);
  const office = await startTestNode(t, { name: "office", port, address: link.url });
  const options = { ...DRIVEN, name: "laptop", join: [link.url], folder: await temporaryFolder(t) };
  {
    await using laptop = await createNode(options);
    const store = laptop.connect();
    const first = store.put("first", 1);
    await ticking([office, laptop], Promise.all([store.synced(), first]));
    t.not(office.kv.get("first"), undefined);
    await until("the nodes agree", async () => (await store.status()).peers[0]!.inSync, [office, laptop]);
    link.begin({ kind: "silent" });
    await store.put("offline", 2);
    t.like((await store.status()).peers, [{ name: "office", status: "alive", inSync: false }]);
    const enough = new AbortController();
    const waiting = store.synced({ with: "office", signal: enough.signal });
    await until("the office counts as dead", async () => (await store.status()).peers[0]!.status === "dead", [laptop]);
    t.falsy((await store.status()).peers[0]!.inSync);
    enough.abort(new Error("enough"));
    await t.throwsAsync(waiting, { message: "enough" });
    await t.throwsAsync(store.synced({ with: "ofice" }), { code: "invalid", message: /"ofice" is no peer .* office/ });
  }
  await using laptop = await createNode({ ...options, timeoutMs: 5_000 });
  const store = laptop.connect();
  t.is(await Promise.race([store.get("offline"), laptop.ready.then(() => "waited for the hub")]), 2);
  const synced = store.synced();
  link.end();
  await ticking([office, laptop], synced);
  t.not(office.kv.get("offline"), undefined);
});

test("another laptop in reach is not the office, unless it is named", async (t) => {
  const office = await startTestNode(t, { name: "office" });
  const [ada, bob] = [
    await startTestNode(t, { name: "ada", join: [office.url] }),
    await startTestNode(t, { name: "bob", join: [office.url] }),
  ];
  const store = connect(ada.url);
  await until("the laptops have met", () => ada.kv.status().peers.filter(({ status }) => status === "alive").length === 2, [
    office,
    ada,
    bob,
  ]);
  await office.stop();
  await store.put("k", 1);
  const enough = new AbortController();
  const atOffice = store.synced({ signal: enough.signal });
  for (let round = 0; round < 2; round++) await ticking([ada, bob], store.synced({ with: ["bob"] }));
  t.not(bob.kv.get("k"), undefined);
  enough.abort(new Error("still waiting"));
  await t.throwsAsync(atOffice, { message: "still waiting" });
});

test("a node without peers has nobody to wait for", async (t) => {
  await t.throwsAsync(connect((await startTestNode(t)).url).synced(), { code: "invalid", message: /no hub or other peer/ });
});

longTest("synced resolves at every node of a ring, and with a primary or voters", async (t) => {
  for (const nodes of [await startRing(t, 3), await startWithPrimary(t, 2), await startSteadyVoters(t)]) {
    const stores = nodes.map(({ url }) => connect({ nodes: [url], direct: false }));
    await stores[0]!.put("k", 1);
    await ticking(nodes, Promise.all(stores.map((store) => store.synced())));
    t.deepEqual(
      await Promise.all(stores.map((store) => store.get("k"))),
      nodes.map(() => 1),
    );
  }
});
