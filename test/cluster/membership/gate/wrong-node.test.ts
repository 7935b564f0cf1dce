/** Addresses that lead to the wrong node for a while, with a manual clock. */
import test from "ava";
import type { Remembered } from "../../../../lib/core/wire/member-gossip.ts";
import { type DrivenNodeOptions } from "../../../support/driven-nodes.ts";
import { DrivenSite } from "../../../support/driven-site.ts";
import { including } from "../../../support/explained.ts";

const statesIn = ({ members }: Remembered): string[] => members.map(({ name, belongs }) => `${name} ${belongs}`).sort();

test("a member whose address leads to this node is down, is reported once, and comes back", async (t) => {
  const site = await DrivenSite.of(["a", "b"]);
  site.names = { a: "b", b: "a" };
  await site.run(60);
  t.deepEqual([site.members("a"), site.members("b")], [["b down"], ["a down"]]);
  t.deepEqual(site.reasons("a"), ["this node itself answers at b"]);
  t.deepEqual(statesIn(site.replica("a").members.remembered), ["b here"]);
  site.names = {};
  await site.run(11);
  t.deepEqual([site.members("a"), site.members("b")], [["b up"], ["a up"]]);
});

test("a node that restarts meanwhile knows whom to expect, even if all nodes advertise localhost", async (t) => {
  const site = await DrivenSite.of(["a", "b"], () => ({ address: "http://localhost:8001" }));
  site.names = { a: "b", b: "a" };
  await site.restart("a", { peers: ["b"] });
  site.nodes.delete("b");
  await site.run(30);
  t.deepEqual(site.members("a'"), ["b down"]);
  t.deepEqual(site.reasons("a'"), ["this node itself answers at b"]);
});

test("nodes that have never met try an address again that has led to themselves", async (t) => {
  const site = new DrivenSite();
  site.names = { a: "b", b: "a" };
  for (const name of ["a", "b"]) await site.start(name, { peers: ["a", "b"] });
  await site.run(8);
  t.deepEqual(site.members("a"), []);
  site.names = {};
  await site.run(10);
  t.deepEqual([site.members("a"), site.members("b")], [["b up"], ["a up"]]);
});

test("three nodes on rotated addresses stay members, and return to their own addresses", async (t) => {
  const site = await DrivenSite.of(["a", "b", "c"]);
  const { version } = site.replica("a").members.rows[0]!;
  site.names = { a: "b", b: "c", c: "a" };
  await site.run(60);
  t.deepEqual(site.members("a"), ["b down", "c up"]);
  site.names = {};
  await site.run(21);
  t.deepEqual(site.members("a"), ["b up", "c up"]);
  const members = site.replica("a").membership.peers();
  t.deepEqual(
    members.map(({ name, routes }) => [name, ...routes].join()),
    ["b,b", "c,c"],
  );
  t.is(site.replica("a").members.rows[0]!.version, version, "it never had to refute its replacement");
});

test("a member that moves to the address of a dead one is used there, and does not replace it", async (t) => {
  const site = await DrivenSite.of(["a", "b", "c"]);
  site.nodes.delete("b");
  await site.restart("c", { address: "b" });
  site.names = { b: "c'" };
  await site.run(60);
  t.deepEqual(site.members("a"), ["b down", "c' up"]);
  t.deepEqual(statesIn(site.replica("a").members.remembered), ["b here", "c' here"]);
});

test("a new node gets its address back from a member that has answered there, and does not replace it", async (t) => {
  const site = await DrivenSite.of(["a", "b"]);
  site.names = { x: "b" };
  await site.start("x", { peers: ["a"] });
  await site.run(5);
  const routes = (): string[] => Array.from(site.replica("a").membership.peers(), (peer) => [peer.name, ...peer.routes].join());
  t.deepEqual(routes(), ["b,b,x"]);
  // It cannot refute a wrong verdict.
  site.kill("b");
  site.names = {};
  await site.run(30);
  t.deepEqual(statesIn(site.replica("a").members.remembered), ["b here", "x here"]);
  t.deepEqual(routes(), ["b,b", "x,x"]);
  t.deepEqual(site.members("a"), ["b down", "x up"]);
});

test("two members meet, although each holds the other's address as a route to a third", async (t) => {
  const site = await DrivenSite.of(["a", "b"]);
  site.names = { x: "a", y: "b" };
  for (const name of ["x", "y"]) await site.start(name, { peers: ["a", "b", "x", "y"].filter((other) => other !== name) });
  await site.run(5);
  const routesOf = (name: string): string[] => Array.from(site.replica(name).membership.peers(), (peer) => [...peer.routes].join());
  t.deepEqual([...routesOf("x"), ...routesOf("y")], ["a", "b,y", "a,x", "b"]);
  site.names = {};
  await site.run(30);
  t.true(...including(site.members("x"), "y up"));
  t.true(...including(site.members("y"), "x up"));
});

const OTHERS: Record<string, DrivenNodeOptions> = { "a new node": { peers: ["a"] }, "a node of another cluster": { cluster: "other" } };

for (const [what, options] of Object.entries(OTHERS))
  test(`${what} that answers at a member's address does not take its place`, async (t) => {
    const site = await DrivenSite.of(["a", "b"], () => ({ cluster: "ours" }));
    const b = site.nodes.get("b")!;
    site.nodes.delete("b");
    site.names = { b: "x" };
    await site.start("x", options);
    await site.run(60);
    t.true(...including(site.members("a"), "b down"));
    t.true(...including(statesIn(site.replica("a").members.remembered), "b here"));
    site.nodes.set("b", b);
    site.names = {};
    await site.run(11);
    t.true(...including(site.members("a"), "b up"));
  });

test("two clusters whose names lead into each other do not merge", async (t) => {
  const site = await DrivenSite.of(["a", "b"]);
  for (const name of ["x", "y"]) await site.start(name, { peers: ["x", "y"] });
  await site.run(15);
  const { ids } = site.replica("a").members.cluster;
  site.names = { b: "x", y: "a" };
  await site.run(60);
  site.names = {};
  await site.run(21);
  t.deepEqual([site.replica("a").members.cluster.ids, site.members("a"), site.members("x")], [ids, ["b up"], ["y up"]]);
});

for (const address of ["b", "http://localhost:8001"])
  test(`an emptied node that advertises ${address} replaces the member at its address`, async (t) => {
    const site = await DrivenSite.of(["a", "b"]);
    await site.restart("b", { id: undefined, remembered: undefined, address });
    await site.run(11);
    t.true(...including(site.members("a"), "b' up"));
    t.deepEqual(statesIn(site.replica("a").members.remembered), ["b replaced", "b' here"]);
  });

for (const wrong of ["a", "c"])
  test(`before any ping has shown the wrong address, ${wrong} does not confirm a write in place of b`, async (t) => {
    const site = await DrivenSite.of(["a", "b", "c"]);
    site.names = { b: wrong };
    const written = site.write("a", 3).catch((error: unknown) => error);
    await site.run(60);
    t.like(await written, { code: "too-few-copies" });
  });
