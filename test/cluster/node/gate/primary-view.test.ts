/** Nodes with a primary, on a manual clock. The simulator (lib/sim/primary/) tests the same under faults. */
import test from "ava";
import type { PrimaryStatus } from "../../../../lib/core/interface/primary.ts";
import type { StorageBatch } from "../../../../lib/core/ports.ts";
import { STEP } from "../../../../lib/core/steps.ts";
import { decodeRemembered, encodeRemembered } from "../../../../lib/core/wire/member-gossip.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { createClock } from "../../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode, type DrivenNodeOptions } from "../../../support/driven-nodes.ts";
import { longTest } from "../../../support/long.ts";
import { createMemoryNetwork } from "../../../support/memory-network.ts";
import { compared, everyOf, including, someOf } from "../../../support/explained.ts";
import { REFUSED } from "../../../../lib/core/interface/problems.ts";

const PRIMARY = { name: "mymaster", failoverMs: 3_000 };

class Cluster {
  readonly nodes = new Map<string, DrivenNode>();
  /** Messages from and to this node are lost. */
  isolated: DrivenNode | undefined;
  /** Messages from the first node reach only the second. */
  narrowed: readonly [string, DrivenNode] | undefined;
  /** How long each message to `slow` takes. */
  slow: { readonly name: string; readonly delayMs: number } | undefined;
  readonly #delayed: { readonly atMs: number; readonly deliver: () => void }[] = [];
  readonly #names: readonly string[];
  readonly #clock = createClock();
  readonly #network = createMemoryNetwork();

  constructor(names: readonly string[]) {
    this.#names = names;
  }

  get serving(): DrivenNode[] {
    return [...this.nodes.values()].filter(({ node }) => node.primary?.route === "here");
  }

  get followers(): DrivenNode[] {
    return [...this.nodes.values()].filter(({ node }) => node.primary?.route === "forward");
  }

  async start(address: string, options: DrivenNodeOptions = {}): Promise<DrivenNode> {
    const [clock, network] = [this.#clock, this.#network];
    const started = await createDrivenNode(address, { peers: this.#names, clock, network, primary: PRIMARY, pushEveryMs: 50, ...options });
    const { node } = started;
    this.nodes.set(address, started);
    network.attach(address, {
      receive: (from, message, reply) => {
        if (this.narrowed?.[0] === from && this.narrowed[1] !== started) return;
        if (this.isolated === started || this.isolated === this.nodes.get(from)) return;
        const deliver = () => node.receive(from, message, reply);
        if (this.slow?.name === address) this.#delayed.push({ atMs: clock.now().monotonicMs + this.slow.delayMs, deliver });
        else deliver();
      },
      unreachable: (to) => node.unreachable(to, REFUSED),
    });
    return started;
  }

  kill(driven: DrivenNode): void {
    this.#network.detach(nameOf(driven));
    this.nodes.delete(nameOf(driven));
  }

  readonly #timers = new Map<() => void, number>();

  wait(ms: number): Promise<void> | undefined {
    return ms === 0 ? undefined : new Promise((resolve) => this.#timers.set(resolve, this.#clock.now().monotonicMs + ms));
  }

  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 500) {
      this.#clock.advance(500);
      while ((this.#delayed[0]?.atMs ?? Infinity) <= this.#clock.now().monotonicMs) this.#delayed.shift()!.deliver();
      for (const [resolve, atMs] of this.#timers) if (atMs <= this.#clock.now().monotonicMs && this.#timers.delete(resolve)) resolve();
      for (const { node } of this.nodes.values()) node.tick();
      await flushMicrotasks();
    }
  }
}

async function startCluster(names: readonly string[], optionsOf: (name: string) => DrivenNodeOptions = () => ({})) {
  const cluster = new Cluster(names);
  for (const name of names) await cluster.start(name, optionsOf(name));
  await cluster.pass(2_000);
  return { cluster, first: cluster.serving[0]!, others: cluster.followers };
}

function nameOf({ node }: DrivenNode): string {
  return node.replica.self.name;
}

function statusOf({ node }: DrivenNode): PrimaryStatus {
  return node.primary!.status();
}

async function put({ node, kv }: DrivenNode, key: string, ttlMs?: number): Promise<void> {
  const { term } = node.primary!.current!;
  await kv.write([{ key, value: Buffer.from("1"), ttlMs }]);
  await node.primary!.confirmed(term);
}

test("one node takes the role, its replies have a second copy, and the others refuse writes", async (t) => {
  const { first, others } = await startCluster(["a", "b", "c"]);
  t.is(others.length, 2);
  await put(first, "k");
  t.true(...someOf(others, ({ kv }) => kv.get("k") !== undefined));
  t.like(statusOf(first), { role: "primary", term: 1, hasSecondCopy: true, copies: others.map(nameOf) });
  t.like(statusOf(others[0]!), { role: "follower", primary: { name: nameOf(first) }, hasSecondCopy: true });
  t.is(first.node.primary!.confirmed(1), undefined);
  await t.throwsAsync(put(others[0]!, "refused"), { code: "elsewhere" });
  t.is(others[0]!.kv.get("refused"), undefined);
});

test("a handover goes to the named member, with the writes that were under way", async (t) => {
  const { cluster, first, others } = await startCluster(["a", "b", "c"]);
  const next = others[1]!;
  await t.throwsAsync(first.node.primary!.handOver("nobody"), { code: "invalid" });
  await t.throwsAsync(next.node.primary!.handOver(), { code: "elsewhere" });
  const [, successor] = await Promise.all([put(first, "k"), first.node.primary!.handOver(nameOf(next))]);
  t.like(successor, { name: nameOf(next), term: 2 });
  await flushMicrotasks();
  t.deepEqual(cluster.serving.map(nameOf), [nameOf(next)]);
  t.not(next.kv.get("k"), undefined);
  t.is(first.node.primary!.confirmed(1), undefined);
  t.true(...someOf(first.events, (event) => event.kind === "primary-changed" && event.why === "handover"));
});

test("a handover to a member that is down fails at once, and nodes that all stop do not wait for each other", async (t) => {
  const { cluster, first, others } = await startCluster(["a", "b", "c"]);
  cluster.kill(others[0]!);
  await cluster.pass(500);
  await t.throwsAsync(first.node.primary!.handOver(nameOf(others[0]!)), { code: "unavailable", message: /is down or stopping/ });
  t.deepEqual(cluster.serving.map(nameOf), [nameOf(first)]);
  await t.notThrowsAsync(Promise.all([first, others[1]!].map(({ node }) => node.primary!.retire())));
});

test("a refused connection ends the claim at once, and the survivor says that it is alone", async (t) => {
  const { cluster, first, others } = await startCluster(["a", "b"]);
  await put(first, "k");
  cluster.kill(first);
  await cluster.pass(500);
  t.like(statusOf(others[0]!), { role: "primary", term: 2, hasSecondCopy: false });
  t.true(...someOf(others[0]!.events, ({ kind }) => kind === "primary-alone"));
  t.not(others[0]!.kv.get("k"), undefined);
  await t.notThrowsAsync(put(others[0]!, "more"));
});

test("the term is saved with the member list, and a restarted cluster counts on from it", async (t) => {
  const { first } = await startCluster(["a"]);
  const remembered = decodeRemembered(encodeRemembered(first.node.replica.members.remembered));
  t.is(statusOf((await startCluster(["a"], () => ({ remembered }))).first).term, 2);
});

test("after a split the side with more followers keeps the role, has the other's writes, and every node knows of it", async (t) => {
  const { cluster, first, others } = await startCluster(["a", "b", "c"]);
  const apart = (cluster.isolated = others[0]!);
  await cluster.pass(4_000);
  t.is(cluster.serving.length, 2);
  await Promise.all([put(first, "here"), put(apart, "there")]);
  cluster.isolated = undefined;
  await cluster.pass(4_000);
  t.deepEqual(cluster.serving.map(nameOf), [nameOf(first)]);
  t.like(statusOf(first), { term: 3, hasSecondCopy: true });
  t.not(first.kv.get("there"), undefined);
  const [split] = statusOf(first).splits;
  t.like(split, { kept: nameOf(first), yielded: nameOf(apart) });
  t.true(...compared(split!.untilMs, ">", split!.fromMs));
  for (const other of others) t.deepEqual(statusOf(other).splits, [split]);
});

test("of two primaries with the same id and term, one yields, and the other fetches its writes under a new term", async (t) => {
  const cluster = new Cluster(["a", "b"]);
  cluster.isolated = await cluster.start("a", { id: "copied!!" });
  await cluster.start("b", { id: "copied!!" });
  await cluster.pass(15_000);
  t.deepEqual(
    cluster.serving.map((twin) => statusOf(twin).term),
    [1, 1],
  );
  await Promise.all(cluster.serving.map((twin) => put(twin, nameOf(twin))));
  cluster.isolated = undefined;
  await cluster.pass(20_000);
  t.is(cluster.serving.length, 1);
  const kept = cluster.serving[0]!;
  t.like(statusOf(kept), { term: 3, hasSecondCopy: true, splits: { length: 1 } });
  t.true(...everyOf(["a", "b"], (key) => kept.kv.get(key) !== undefined));
});

test("a request fails as unavailable when no primary appears in time, and as stopping when its node stops", async (t) => {
  const cluster = new Cluster(["a", "b"]);
  const { node } = await cluster.start("a");
  cluster.isolated = await cluster.start("b");
  const late = t.throwsAsync(node.primary!.routed(1_000), { code: "unavailable" });
  const stopped = t.throwsAsync(node.primary!.routed(60_000), { code: "stopping" });
  await cluster.pass(1_000);
  await late;
  await node.stop();
  await stopped;
});

test("members without the option get no heartbeats, keep replicating, and are named in the status", async (t) => {
  const options: Record<string, DrivenNodeOptions> = { b: { primary: undefined }, c: { primary: { ...PRIMARY, failoverMs: 5_000 } } };
  const { cluster, first } = await startCluster(["a", "b", "c"], (name) => options[name] ?? {});
  const [a, b] = [cluster.nodes.get("a")!, cluster.nodes.get("b")!];
  t.deepEqual(statusOf(a).differing, [
    { name: "b", address: "b", why: "it runs without --primary" },
    { name: "c", address: "c", why: "it runs with --failover=5, and this node with --failover=3" },
  ]);
  await b.kv.write([{ key: "outside", value: Buffer.from("1") }]);
  await put(first, "k");
  await cluster.pass(500);
  for (const { kv } of cluster.nodes.values()) t.true(...everyOf(["k", "outside"], (key) => kv.get(key) !== undefined));
  t.false(...someOf(a.sent, ({ to, message }) => to === "b" && message.kind === "heartbeat"));
});

test("only the primary removes expired keys, also those that its predecessor wrote", async (t) => {
  const { cluster, first, others } = await startCluster(["a", "b"]);
  const changes = [{ kind: "set" as const, name: Buffer.from("m"), score: 1 }];
  await first.kv.write([{ key: "scores", value: undefined, collection: { type: "zset", changes }, ttlMs: 2_000 }]);
  await put(first, "k", 2_000);
  await first.node.primary!.handOver();
  await cluster.pass(20_000);
  t.false(...someOf(first.events, ({ kind }) => kind === "swept"));
  for (const { node } of [first, ...others]) t.is(node.replica.store.count, 0);
});

longTest("a primary that dies during a large deletion finishes it as a follower, and spares what was written since", async (t) => {
  const { cluster, first } = await startCluster(["a", "b", "c"]);
  const add = ({ kv }: DrivenNode, names: readonly string[]) => {
    const changes = names.map((name) => ({ kind: "set" as const, name: Buffer.from(name) }));
    return kv.write([{ key: "s", value: undefined, collection: { type: "set", changes } }]);
  };
  await add(
    first,
    Array.from({ length: 8_000 }, (_, at) => `m${at}`),
  );
  await cluster.pass(1_000);
  // The node's own write applies only the first step.
  await first.node.write([{ key: "s", write: undefined }], 1);
  cluster.kill(first);
  await cluster.pass(5_000);
  await add(cluster.serving[0]!, ["m999", "new"]);
  const again = await cluster.start(nameOf(first), { storage: first.storage });
  await cluster.pass(20_000);
  t.true(...including(cluster.followers, again));
  t.deepEqual(
    [...cluster.nodes.values()].map(({ kv }) => kv.get("s")?.collection?.count),
    [2, 2, 2],
  );
});

test("a primary whose disk is full hands over, and does not get the role back", async (t) => {
  let full = "";
  const { cluster, first, others } = await startCluster(["a", "b"], (name) => ({
    storage: Object.assign(createMemoryStorage(), { hasSpace: () => name !== full }),
  }));
  full = nameOf(first);
  await cluster.pass(1_000);
  t.deepEqual(cluster.serving.map(nameOf), others.map(nameOf));
  full = "";
  await cluster.pass(5_000);
  t.deepEqual(cluster.serving.map(nameOf), others.map(nameOf));
});

test("a candidate that cannot store what a peer holds serves all the same, and warns", async (t) => {
  const cluster = new Cluster(["a", "b"]);
  const fullDisk = (): DrivenNodeOptions => ({ storage: Object.assign(createMemoryStorage(), { hasSpace: () => false }) });
  const holder = await cluster.start("a");
  await cluster.pass(2_000);
  await put(holder, "k");
  const candidate = await cluster.start("b", fullDisk());
  await cluster.pass(1_000);
  cluster.isolated = holder;
  await holder.node.stop();
  const returned = await cluster.start("a", { storage: holder.storage });
  await returned.node.primary!.retire();
  await cluster.pass(5_000);
  t.deepEqual(cluster.serving.map(nameOf), ["b"]);
  t.true(...someOf(candidate.events, (event) => event.kind === "primary-incomplete" && /disk is full/.test(event.why)));
});

for (const when of ["before", "after"]) {
  test(`a value that the primary has merged ${when} it took the role has a second copy when a read shows it`, async (t) => {
    const { cluster, first, others } = await startCluster(["a", "b", "outside"], (name) =>
      name === "outside" ? { primary: undefined } : {},
    );
    const next = others[0]!;
    if (when === "after") await first.node.primary!.handOver();
    await cluster.pass(500);
    cluster.narrowed = ["outside", next];
    await cluster.nodes.get("outside")!.kv.write([{ key: "k", value: Buffer.from("1") }]);
    await flushMicrotasks();
    if (when === "before") await first.node.primary!.handOver();
    t.not(next.kv.get("k"), undefined);
    const held = Promise.resolve(next.node.primary!.confirmed(2)).then(() => first.kv.get("k"));
    await cluster.pass(2_000);
    t.not(await held, undefined);
  });
}

test("a node that starts beside a slow primary waits for it, and never serves its empty store", async (t) => {
  const cluster = new Cluster(["a", "b"]);
  const first = await cluster.start("a");
  await cluster.pass(2_000);
  await put(first, "k");
  cluster.slow = { name: "b", delayMs: 2_000 };
  const { events, node } = await cluster.start("b");
  await cluster.pass(12_000);
  t.false(...someOf(events, (event) => event.kind === "primary-changed" && event.primary.isSelf));
  t.is(node.primary!.current?.name, "a");
});

/** Each write takes as long as `delayMs` says for its node, on the cluster's clock. */
async function startOnSlowDisks(names: readonly string[], delayMs: (name: string) => number) {
  const cluster = new Cluster(names);
  for (const name of names) {
    const storage = createMemoryStorage();
    const write = storage.write.bind(storage);
    await cluster.start(name, {
      storage: Object.assign(storage, { write: async (batch: StorageBatch) => (await cluster.wait(delayMs(name)), write(batch)) }),
    });
  }
  await cluster.pass(2_000);
  return { cluster, first: cluster.serving[0]! };
}

function troubleIn({ nodes }: Cluster): string[] {
  return [...nodes.values()]
    .flatMap(({ events }) => events.map(({ kind }) => kind))
    .filter((kind) => /^primary-(alone|lost|split)/.test(kind));
}

test("slow disks neither depose the primary nor make it go on alone", async (t) => {
  let delayMs = 0;
  const { cluster, first } = await startOnSlowDisks(["a", "b", "c"], () => delayMs);
  delayMs = 2_000;
  const writes: Promise<void>[] = [];
  for (let at = 0; at < 40; at++) {
    writes.push(put(first, `k${at}`));
    await cluster.pass(500);
  }
  await cluster.pass(10_000);
  await Promise.all(writes);
  t.deepEqual(troubleIn(cluster), []);
  t.like(statusOf(first), { role: "primary", term: 1, hasSecondCopy: true });
});

test("a primary whose disk hangs is replaced, and acknowledges nothing when the disk returns", async (t) => {
  let hung = "";
  const { cluster, first } = await startOnSlowDisks(["a", "b", "c"], (name) => (name === hung ? 10_000 : 0));
  hung = nameOf(first);
  const written = t.throwsAsync(put(first, "k"), { code: "unknown-outcome" });
  await cluster.pass(7_000);
  t.is(cluster.serving.length, 1);
  t.not(cluster.serving[0], first);
  hung = "";
  await cluster.pass(8_000);
  await written;
  t.true(first.node.primary!.wasDeposed(1));
  t.deepEqual(statusOf(first).splits, []);
});

test("a primary whose answers come later and later is not taken for dead", async (t) => {
  const { cluster, first } = await startCluster(["a", "b", "c"]);
  for (let delayMs = 500; delayMs <= 5_000; delayMs += 500) {
    cluster.slow = { name: nameOf(first), delayMs };
    await cluster.pass(1_000);
  }
  t.false(...including(troubleIn(cluster), "primary-lost"));
  t.deepEqual(
    [...cluster.nodes.values()].map((one) => statusOf(one).term),
    [1, 1, 1],
  );
});

test("a primary that is restarted during a split records the split, and one that has only crashed records none", async (t) => {
  for (const isCut of [true, false]) {
    const { cluster, first } = await startCluster(["a", "b", "c"], (name) => ({ id: name.repeat(8) }));
    if (isCut) cluster.isolated = first;
    await cluster.pass(8_000);
    await put(first, "k");
    const { self, members } = first.node.replica;
    cluster.kill(first);
    await cluster.pass(4_000);
    const kept = nameOf(cluster.serving[0]!);
    await cluster.start(self.name, { id: self.id, remembered: members.remembered, storage: first.storage });
    await cluster.pass(4_000);
    for (const one of cluster.nodes.values())
      t.deepEqual(
        statusOf(one).splits.map((split) => [split.kept, split.yielded]),
        isCut ? [[kept, self.name]] : [],
      );
  }
});

const LARGE = Array.from({ length: 40 * STEP.items }, (_, at) => ({ key: `k${at}`, value: Buffer.from("1") }));

/** A cluster whose nodes run one step of their loops at each call of `step`, after `slowDown`. */
async function startStepped() {
  const tasks: (() => void)[] = [];
  let isSlow = false;
  const timing = { defer: (task: () => void) => (isSlow ? void tasks.push(task) : queueMicrotask(task)) };
  const started = await startCluster(["a", "b", "c"], () => ({ timing }));
  const step = async (): Promise<void> => {
    for (const task of tasks.splice(0)) task();
    await flushMicrotasks();
  };
  return { ...started, step, slowDown: () => void (isSlow = true) };
}

test("a write that takes longer than the failover time keeps the role, and is never seen in part", async (t) => {
  const { cluster, first, others, step, slowDown } = await startStepped();
  slowDown();
  const write = first.kv.write(LARGE);
  await step();
  const later = first.kv.write([{ key: "k0", value: Buffer.from("2") }]);
  let passedMs = 0;
  for (; first.node.replica.unfinishedWrite !== undefined; passedMs += 500) {
    t.is(first.kv.get("k0"), undefined);
    t.deepEqual(cluster.serving.map(nameOf), [nameOf(first)]);
    await cluster.pass(500);
    first.node.tick("wake");
    for (let times = 0; times < 4; times++) await step();
  }
  t.true(...compared(passedMs, ">", PRIMARY.failoverMs));
  for (let times = 0; times < 10; times++) await step();
  await Promise.all([write, later]);
  t.deepEqual([String(first.kv.get("k0")!.value), first.kv.status().keys], ["2", LARGE.length]);
  t.deepEqual(troubleIn(cluster), []);
  t.is(others.length, cluster.followers.length);
});

test("a takeover does not wait until a lagging follower has caught up", async (t) => {
  const { cluster, first, others } = await startCluster(["a", "b", "c"], () => ({ answerBytesMax: 20_000 }));
  const [current, lagging] = others as [DrivenNode, DrivenNode];
  cluster.kill(lagging);
  for (let at = 0; at < LARGE.length; at += 2_048) await Promise.all([first.kv.write(LARGE.slice(at, at + 2_048)), cluster.pass(500)]);
  // Each page of its repair takes a second.
  cluster.slow = { name: nameOf(current), delayMs: 500 };
  cluster.kill(first);
  const back = await cluster.start(nameOf(lagging), { answerBytesMax: 20_000 });
  await cluster.pass(8_000);
  t.deepEqual(cluster.serving.map(nameOf), [nameOf(current)]);
  t.true(...compared(back.kv.status().keys, "<", LARGE.length));
});

/** Stops the primaries one after another. Returns their names in that order, and a function that starts one on its saved state. */
async function stopInTurn() {
  const { cluster } = await startCluster(["a", "b", "c"], (name) => ({ id: name.repeat(8) }));
  const saved = new Map<string, DrivenNodeOptions>();
  for (let last = cluster.serving[0]; last !== undefined; last = cluster.serving[0]) {
    await Promise.all([last.node.primary!.retire(), cluster.pass(500)]);
    const { self, members } = last.node.replica;
    saved.set(self.name, { id: self.id, remembered: decodeRemembered(encodeRemembered(members.remembered)) });
    cluster.kill(last);
    await cluster.pass(1_000);
  }
  const restart = async (name: string): Promise<DrivenNode> => {
    const started = await cluster.start(name, saved.get(name));
    await cluster.pass(10_000);
    return started;
  };
  return { cluster, order: [...saved.keys()] as [string, string, string], restart };
}

test("restarted nodes wait for the last primary, which starts at once", async (t) => {
  const { cluster, order, restart } = await stopInTurn();
  const first = await restart(order[0]);
  t.is(statusOf(first).waitsFor, order[1]);
  await restart(order[1]);
  t.deepEqual([cluster.serving, statusOf(first).waitsFor], [[], order[2]]);
  await restart(order[2]);
  t.is(cluster.serving.length, 1);
  t.like(statusOf(first), { waitsFor: undefined, startedWithout: undefined });

  const other = await stopInTurn();
  t.is(statusOf(await other.restart(other.order[2])).role, "primary");
});

test("the wait for the last primary ends after a minute, or at the operator's word, and that is recorded", async (t) => {
  const timed = await stopInTurn();
  const alone = await timed.restart(timed.order[0]);
  await timed.cluster.pass(49_000);
  t.is(statusOf(alone).role, "searching");
  await timed.cluster.pass(2_000);
  t.like(statusOf(alone), { role: "primary", startedWithout: timed.order[1] });

  const { cluster, order, restart } = await stopInTurn();
  await restart(order[0]);
  const chosen = await restart(order[1]);
  chosen.node.primary!.stopWaiting();
  await cluster.pass(2_000);
  t.like(statusOf(chosen), { role: "primary", startedWithout: order[2], hasSecondCopy: true });
});

test("the operator's word also counts at a node whose own wait is over", async (t) => {
  const { cluster, order, restart } = await stopInTurn();
  const early = await restart(order[1]);
  await cluster.pass(18_000);
  await restart(order[0]);
  await cluster.pass(25_000);
  t.deepEqual(cluster.serving.map(nameOf), []);
  early.node.primary!.stopWaiting();
  await cluster.pass(2_000);
  t.like(statusOf(early), { role: "primary", startedWithout: order[2] });
});

test("a node records that it follows an emptied node, which could not know of the last primary", async (t) => {
  const { cluster, order, restart } = await stopInTurn();
  await cluster.start(order[0], { id: "emptied!" });
  await cluster.pass(10_000);
  t.like(statusOf(await restart(order[1])), { role: "follower", startedWithout: order[2] });
});

test("a last primary that returns empty is recorded as missed", async (t) => {
  const { cluster, order, restart } = await stopInTurn();
  const waiting = await restart(order[1]);
  await cluster.start(order[2], { id: "emptied!" });
  await cluster.pass(70_000);
  t.is(statusOf(waiting).startedWithout, order[2]);
});

test("a node that has only slept through a takeover records nothing", async (t) => {
  const { order, restart } = await stopInTurn();
  await restart(order[2]);
  for (const name of [order[0], order[1]]) t.like(statusOf(await restart(name)), { role: "follower", startedWithout: undefined });
});
