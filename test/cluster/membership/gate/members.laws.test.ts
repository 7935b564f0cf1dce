/** Membership properties: for any address spelling, start order and ping order, each other node is listed exactly once. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { holds } from "../../../support/property.ts";
import { LOCAL, MultiAddressNodes, type MultiAddressNode } from "../multi-address-nodes.ts";

const SPELLINGS = 3;

const anyNodes: fc.Arbitrary<MultiAddressNode[]> = fc.integer({ min: 2, max: 4 }).chain((count) => {
  const all = Array.from({ length: count * SPELLINGS }, (_, i) => `${"abc".charAt(i % SPELLINGS)}${Math.floor(i / SPELLINGS)}`);
  const addressesOf = (node: number) => all.slice(node * SPELLINGS, (node + 1) * SPELLINGS);
  const node = (at: number) =>
    fc.record({
      addresses: fc.constant(addressesOf(at)),
      advertised: fc.constantFrom(...addressesOf(at), LOCAL),
      peers: fc.uniqueArray(fc.constantFrom(...all), { maxLength: all.length }),
    });
  return fc.tuple(...Array.from({ length: count }, (_, at) => node(at)));
});

/** The random steps before the cluster settles: a node starts or restarts, time passes, or a ping arrives. */
const anyHistory = fc.array(
  fc.record({ what: fc.constantFrom("start", "stop", "tick", "deliver", "deliver", "deliver"), which: fc.nat(1_000) }),
  {
    maxLength: 60,
  },
);

/** The nodes on this node's list, plus those that can advertise a working address to it. */
function expected(world: MultiAddressNodes, node: number): number[] {
  const lists = (from: number, to: number): boolean =>
    world.nodes[from]!.peers.some((address) => world.resolveAddress(address, from) === to);
  return world.nodes.flatMap(({ advertised }, other) =>
    other !== node && (lists(node, other) || (lists(other, node) && advertised !== LOCAL)) ? [other] : [],
  );
}

test("the members are exactly the other nodes, each once", async (t) => {
  await holds(
    t,
    fc.property(anyNodes, anyHistory, (nodes, history) => {
      const world = new MultiAddressNodes(nodes);
      for (const { what, which } of history) {
        if (what === "start") world.start(which % nodes.length);
        else if (what === "stop") world.stop(which % nodes.length);
        else if (what === "tick") world.tick();
        else if (world.waiting > 0) world.deliver(which);
      }
      nodes.forEach((_, node) => world.start(node));
      world.settle();
      nodes.forEach((_, node) => assert.deepEqual(world.membersOf(node), expected(world, node), `the members of ${node}`));
    }),
    { numRuns: 1_000 },
  );
});

test("nodes started in any order have all met once their pings arrive, and each is reported up once", async (t) => {
  const anyOrder = fc.array(fc.nat(1_000), { maxLength: 60 });
  /** The usual setup: each node lists all others, by any of their addresses. */
  const anyCluster = anyNodes.map((nodes) =>
    nodes.map((node) => ({
      ...node,
      peers: [
        ...new Set([...node.peers, ...nodes.map(({ addresses, advertised }) => (advertised === LOCAL ? addresses[1]! : advertised))]),
      ],
    })),
  );
  await holds(
    t,
    fc.property(anyCluster, anyOrder, (nodes, choices) => {
      const world = new MultiAddressNodes(nodes);
      const toStart = nodes.map((_, node) => node);
      for (const choice of choices) {
        if (choice % 3 > 0 && world.waiting > 0) world.deliver(choice);
        else if (toStart.length > 0) world.start(toStart.splice(choice % toStart.length, 1)[0]!);
      }
      for (const node of toStart) world.start(node);
      while (world.waiting > 0) world.deliver(0);
      nodes.forEach((_, node) => {
        const others = expected(world, node);
        assert.deepEqual(world.membersOf(node), others, `the members of ${node}, which said: ${world.events[node]!.join(", ")}`);
        const ups = world.events[node]!.filter((event) => event.startsWith("peer-up"));
        assert.equal(ups.length, others.length, ups.join(", "));
        assert.ok(!world.events[node]!.some((event) => event.startsWith("peer-learned")), "all are on the list");
      });
    }),
    { numRuns: 1_000 },
  );
});

test("nodes discovered through a broker become members exactly once, regardless of their peer lists", async (t) => {
  const anyOrder = fc.array(fc.nat(1_000), { maxLength: 60 });
  await holds(
    t,
    fc.property(anyNodes, anyOrder, (nodes, choices) => {
      const world = new MultiAddressNodes(nodes);
      const discover = (node: number, other: number): void => world.discover(node, other, nodes[other]!.addresses.at(-1)!);
      for (const choice of choices) {
        const [node, other] = [choice % nodes.length, (choice >> 4) % nodes.length];
        if (choice % 3 === 0) world.start(node);
        else if (choice % 3 === 1 && world.waiting > 0) world.deliver(choice);
        else discover(node, other);
      }
      nodes.forEach((_, node) => world.start(node));
      for (let round = 0; round < 2; round++) {
        nodes.forEach((_, node) => nodes.forEach((__, other) => discover(node, other)));
        world.settle();
      }
      const all = nodes.map((_, node) => node);
      for (const node of all) {
        const others = all.filter((other) => other !== node);
        assert.deepEqual(world.membersOf(node), others, `the members of ${node}, which said: ${world.events[node]!.join(", ")}`);
      }
    }),
    { numRuns: 1_000 },
  );
});

test("a ring of nodes that all advertise localhost does not ping in an endless loop", (t) => {
  const advertised = LOCAL;
  const ring = Array.from({ length: 3 }, (_, i) => ({ addresses: [`a${i}`], advertised, peers: [`a${(i + 1) % 3}`] }));
  const world = new MultiAddressNodes(ring);
  ring.forEach((_, node) => world.start(node));
  for (let second = 0; second < 5; second++) {
    world.tick();
    let pings = 0;
    for (; world.waiting > 0 && pings < 100; pings++) world.deliver(0);
    t.true(pings < 20, `${pings} pings in a second`);
  }
});
