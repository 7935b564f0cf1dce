/** Addresses that lead to the wrong node for a while, with a manual clock. */
import test from "ava";
import { addressOf } from "../../../lib/cluster/membership/member.ts";
import type { Remembered } from "../../../lib/core/wire/member-gossip.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode, type DrivenNodeOptions } from "../../support/driven-nodes.ts";
import { createMemoryNetwork, type MemoryNetwork } from "../../support/memory-network.ts";

/** A node's name is also its address, unless `names` says otherwise. */
class Site {
  /** The addresses that lead to a node of another name. */
  names: Record<string, string> = {};
  readonly nodes = new Map<string, DrivenNode>();
  readonly #options = new Map<string, DrivenNodeOptions>();
  readonly #clock = createClock();
  readonly #network: MemoryNetwork = {
    ...createMemoryNetwork(),
    transport: (from) => ({
      send: (to, message) =>
        queueMicrotask(() => {
          const [sender, receiver] = [from, this.names[addressOf(to)] ?? addressOf(to)].map((name) => this.nodes.get(name)?.node);
          if (receiver === undefined) return sender?.unreachable(to, "connection refused");
          receiver.receive(from, message, (reply) => queueMicrotask(() => reply && sender?.receive(to, reply)));
        }),
    }),
  };

  static async of(names: string[], optionsOf: (name: string) => DrivenNodeOptions = () => ({})): Promise<Site> {
    const site = new Site();
    for (const name of names) await site.start(name, { peers: names, ...optionsOf(name) });
    await site.run(15);
    return site;
  }

  async start(name: string, options: DrivenNodeOptions): Promise<void> {
    this.#options.set(name, options);
    this.nodes.set(name, await createDrivenNode(name, { clock: this.#clock, network: this.#network, ...options }));
  }

  restart(name: string, options: DrivenNodeOptions = {}): Promise<void> {
    const { self, members } = this.replica(name);
    // The name seeds the random instance, so the new process runs under another.
    const next = `${name}'`;
    this.nodes.delete(name);
    for (const [address, target] of Object.entries({ [name]: name, ...this.names })) if (target === name) this.names[address] = next;
    return this.start(next, { ...this.#options.get(name), id: self.id, address: self.address, remembered: members.remembered, ...options });
  }

  async run(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.#clock.advance(1_000);
      for (const { node } of this.nodes.values()) node.tick();
      await flushMicrotasks();
    }
  }

  replica(name: string) {
    return this.nodes.get(name)!.node.replica;
  }

  members(name: string): string[] {
    const members = this.replica(name).membership.members();
    return members.map((member) => `${member.name} ${member.isUp ? "up" : "down"}`).sort();
  }

  /** Why the node has reported peers as down. */
  reasons(name: string): string[] {
    return this.nodes.get(name)!.events.flatMap((event) => (event.kind === "peer-down" ? event.why : []));
  }

  write(name: string, copies: number): Promise<unknown> {
    return this.nodes.get(name)!.kv.write([{ key: "k", value: Buffer.from("1") }], { copies });
  }
}

const statesIn = ({ members }: Remembered): string[] => members.map(({ name, belongs }) => `${name} ${belongs}`).sort();

test("a member whose address leads to this node is down, is reported once, and comes back", async (t) => {
  const site = await Site.of(["a", "b"]);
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
  const site = await Site.of(["a", "b"], () => ({ address: "http://localhost:8001" }));
  site.names = { a: "b", b: "a" };
  await site.restart("a", { peers: ["b"] });
  site.nodes.delete("b");
  await site.run(30);
  t.deepEqual(site.members("a'"), ["b down"]);
  t.deepEqual(site.reasons("a'"), ["this node itself answers at b"]);
});

test("nodes that have never met try an address again that has led to themselves", async (t) => {
  const site = new Site();
  site.names = { a: "b", b: "a" };
  for (const name of ["a", "b"]) await site.start(name, { peers: ["a", "b"] });
  await site.run(8);
  t.deepEqual(site.members("a"), []);
  site.names = {};
  await site.run(10);
  t.deepEqual([site.members("a"), site.members("b")], [["b up"], ["a up"]]);
});

test("three nodes on rotated addresses stay members, and return to their own addresses", async (t) => {
  const site = await Site.of(["a", "b", "c"]);
  const { version } = site.replica("a").members.rows[0]!;
  site.names = { a: "b", b: "c", c: "a" };
  await site.run(60);
  t.deepEqual(site.members("a"), ["b down", "c up"]);
  site.names = {};
  await site.run(21);
  t.deepEqual(site.members("a"), ["b up", "c up"]);
  const members = site.replica("a").membership.members();
  t.deepEqual(
    members.map(({ name, routes }) => [name, ...routes].join()),
    ["b,b", "c,c"],
  );
  t.is(site.replica("a").members.rows[0]!.version, version, "it never had to refute its replacement");
});

test("a member that moves to the address of a dead one is used there, and does not replace it", async (t) => {
  const site = await Site.of(["a", "b", "c"]);
  site.nodes.delete("b");
  await site.restart("c", { address: "b" });
  site.names = { b: "c'" };
  await site.run(60);
  t.deepEqual(site.members("a"), ["b down", "c' up"]);
  t.deepEqual(statesIn(site.replica("a").members.remembered), ["b here", "c' here"]);
});

const OTHERS: Record<string, DrivenNodeOptions> = { "a new node": { peers: ["a"] }, "a node of another cluster": { cluster: "other" } };

for (const [what, options] of Object.entries(OTHERS))
  test(`${what} that answers at a member's address does not take its place`, async (t) => {
    const site = await Site.of(["a", "b"], () => ({ cluster: "ours" }));
    const b = site.nodes.get("b")!;
    site.nodes.delete("b");
    site.names = { b: "x" };
    await site.start("x", options);
    await site.run(60);
    t.true(site.members("a").includes("b down"));
    t.true(statesIn(site.replica("a").members.remembered).includes("b here"));
    site.nodes.set("b", b);
    site.names = {};
    await site.run(11);
    t.true(site.members("a").includes("b up"));
  });

test("two clusters whose names lead into each other do not merge", async (t) => {
  const site = await Site.of(["a", "b"]);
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
    const site = await Site.of(["a", "b"]);
    await site.restart("b", { id: undefined, remembered: undefined, address });
    await site.run(11);
    t.true(site.members("a").includes("b' up"));
    t.deepEqual(statesIn(site.replica("a").members.remembered), ["b replaced", "b' here"]);
  });

for (const wrong of ["a", "c"])
  test(`before any ping has shown the wrong address, ${wrong} does not confirm a write in place of b`, async (t) => {
    const site = await Site.of(["a", "b", "c"]);
    site.names = { b: wrong };
    const written = site.write("a", 3).catch((error: unknown) => error);
    await site.run(60);
    t.like(await written, { code: "too-few-copies" });
  });
