/** Two clusters on one network, and operators who make mistakes: no data crosses from one to the other. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { attentionOfMembers } from "../../../../lib/server/observability/attention.ts";
import { type DrivenNode, type DrivenNodeOptions } from "../../../support/driven-nodes.ts";
import { holds } from "../../../support/property.ts";
import { DrivenSite } from "../../../support/driven-site.ts";

type Folder = Pick<DrivenNodeOptions, "id" | "remembered" | "storage">;

const write = ({ kv }: DrivenNode, key: string) => kv.write([{ key, value: Buffer.from("1") }]);
const keysOf = ({ kv }: DrivenNode) => kv.list({ limit: 100 }).entries.map(({ key }) => key);
const attentionOf = ({ node }: DrivenNode) => attentionOfMembers(node.replica.members);

const X = ["x1", "x2", "x3"];

/** Cluster X has three nodes that list each other. Cluster Y is the node y1 and any node that joins it. */
async function twoClusters(): Promise<DrivenSite> {
  const site = new DrivenSite();
  for (const address of X) await site.startAnew(address, { peers: X });
  await site.startAnew("y1");
  await site.run(5);
  await write(site.nodes.get("x1")!, "x");
  await write(site.nodes.get("y1")!, "y");
  await site.run(1);
  return site;
}

/** Each mistake happens at the address of a member of X, which it replaces. */
const MISTAKES: Readonly<Record<string, (site: DrivenSite, address: string, folder: Folder) => Promise<unknown>>> = {
  "a restart with a node of Y among the peers": (site, address, folder) => site.startAnew(address, { ...folder, peers: [...X, "y1"] }),
  "an empty node that joins Y, which is down for a while": async (site, address) => {
    const target = await site.stop("y1");
    await site.startAnew(address, { peers: ["y1"], joins: true });
    await site.run(12);
    await write(site.nodes.get("x1")!, `x-${address}`);
    await site.startAnew("y1", target);
  },
  "a standalone store": async (site, address) => {
    await write(await site.startAnew("elsewhere"), `store-${address}`);
    await site.run(1);
    await site.startAnew(address, await site.stop("elsewhere"));
  },
  "the folder under a new name, without peers": async (site, address, folder) =>
    write(await site.startAnew(address, { ...folder, cluster: `trial-${address}` }), "trial"),
  "the folder under a new name, at another address": async (site, address, folder) =>
    write(await site.startAnew(`${address}-copy`, { ...folder, peers: X, cluster: `trial-${address}` }), "trial"),
};

test("no sequence of mistakes at two members' addresses mixes the data of the clusters", async (t) => {
  const mistake = fc.record({ what: fc.constantFrom(...Object.keys(MISTAKES)), downSeconds: fc.nat(12), thenSeconds: fc.nat(12) });
  const property = fc.asyncProperty(fc.tuple(mistake, mistake), async (mistakes) => {
    const site = await twoClusters();
    for (const [i, { what, downSeconds, thenSeconds }] of mistakes.entries()) {
      const address = X[i + 1]!;
      const folder = await site.stop(address);
      await site.run(downSeconds);
      await MISTAKES[what]!(site, address, folder);
      await site.run(thenSeconds);
    }
    await site.run(12);
    await write(site.nodes.get("x1")!, "x-last");
    await site.run(25);
    for (const [address, node] of site.nodes) {
      const keys = keysOf(node);
      const isOfX = keys.includes("x-last");
      assert.ok(!isOfX || keys.every((key) => key.startsWith("x")), `${address} holds ${keys.join()}`);
      assert.ok(isOfX || keys.includes("trial") || !keys.includes("x"), `${address} holds ${keys.join()}`);
    }
    assert.notDeepEqual([...site.nodes.values()].flatMap(attentionOf), [], "the mistakes are reported");
  });
  await holds(t, property, { numRuns: 60 });
});

test("a rejection is no longer reported once the wrong member is forgotten", async (t) => {
  const site = await twoClusters();
  const folder = await site.stop("x3");
  await site.run(12);
  await MISTAKES["a standalone store"]!(site, "x3", folder);
  await site.run(30);
  t.deepEqual(
    X.map((address) => attentionOf(site.nodes.get(address)!).length),
    [1, 1, 2],
  );
  for (const address of ["x1", "x2"]) {
    const { node } = site.nodes.get(address)!;
    node.operate({ type: "forget", id: node.replica.membership.find("x3")!.id, address: "x3" });
  }
  await site.run(40);
  t.deepEqual(
    X.flatMap((address) => attentionOf(site.nodes.get(address)!)),
    [],
  );
});

test("a node with --peers reports after 30 seconds that none has answered, once, and until one does", async (t) => {
  const site = new DrivenSite();
  const [first, standalone] = [await site.startAnew("a", { peers: ["b"] }), await site.startAnew("c")];
  await site.run(25);
  t.deepEqual(attentionOf(first), []);
  await site.run(25);
  t.regex(JSON.stringify(attentionOf(first)), /has not reached any peer.* b \(nobody listens there\)/);
  t.is(first.events.filter(({ kind }) => kind === "alone").length, 1);
  await site.startAnew("b", { peers: ["a"] });
  await site.run(2);
  t.deepEqual([attentionOf(first), attentionOf(standalone)], [[], []]);
});
