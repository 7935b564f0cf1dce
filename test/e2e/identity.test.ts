/** Cluster identity with real nodes, sockets and folders: the mistakes that operators make, and what the nodes report about them. */
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import { forget } from "../../cmd/commands/members.ts";
import { status } from "../../cmd/commands/status.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { openProxy } from "../support/proxy.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/teardown.ts";

/** Starts nodes by name. A name keeps its port and its folder across restarts. */
async function createSite(t: ExecutionContext, ...names: string[]) {
  const [home, ports] = await Promise.all([temporaryFolder(t), freePorts(names.length)]);
  const running = new Map<string, TestNode>();
  const portOf = (name: string): number => ports[names.indexOf(name)]!;
  const folderOf = (name: string): string => join(home, name);
  const stop = async (name: string): Promise<void> => {
    await running.get(name)?.stop();
    running.delete(name);
  };
  const wait = (what: string, condition: () => unknown) => until(what, condition, [...running.values()]);
  return {
    portOf,
    folderOf,
    stop,
    wait,
    urlOf: (name: string): string => `http://localhost:${portOf(name)}`,
    async start(name: string, options: Partial<ServeOptions> = {}): Promise<TestNode> {
      await stop(name);
      running.set(name, await startTestNode(t, { name, port: portOf(name), folder: folderOf(name), timeoutMs: 10_000, ...options }));
      return running.get(name)!;
    },
    async wipe(name: string): Promise<void> {
      await stop(name);
      await rm(folderOf(name), { recursive: true });
    },
    /** Waits until every running node sees all others up, has exactly these keys, and reports no problem. */
    async together(...keys: string[]): Promise<void> {
      const isHealthy = async (node: TestNode) =>
        upAt(node).length === running.size - 1 && keysOf(node).join() === keys.join() && (await attentionOf(node)) === "";
      await wait("one cluster", async () => (await Promise.all([...running.values()].map(isHealthy))).every(Boolean));
      const distinctIds = async () => [...new Set(await Promise.all([...running.values()].map(clusterIdOf)))];
      await wait("one cluster id", async () => (await distinctIds()).every((id, i) => id !== undefined && i === 0));
      for (const node of running.values()) t.deepEqual(keysOf(node), keys);
    },
    reports: (node: TestNode, pattern: RegExp) =>
      wait(`${node.name} reports ${pattern}`, async () => pattern.test(await attentionOf(node))),
  };
}

const write = ({ kv }: TestNode, key: string) => kv.write([{ key, value: Buffer.from("1") }]);
const keysOf = ({ kv }: TestNode) => kv.list({ limit: 10 }).entries.map(({ key }) => key);
const upAt = ({ kv }: TestNode) => kv.status().peers.filter((peer) => peer.status === "alive" || peer.status === "suspect");
const attentionOf = async ({ url }: TestNode) => ((await send(url, "GET", "/status")).json.attention as string[]).join("\n");
const clusterIdOf = async ({ url }: TestNode) => (await send(url, "GET", "/v1/members")).json.cluster.id as string | undefined;
const memberNames = async ({ url }: TestNode) =>
  ((await send(url, "GET", "/v1/members")).json.members as { name: string }[]).map(({ name }) => name).sort();

const REFUSES = /refuses http.*belongs to cluster.*same --cluster=NAME/;
const ALONE = /has not reached any peer.*keeps trying/;

/** Checks that the log and `concord doctor` report the same problem as the status. */
async function expectReported(t: ExecutionContext, node: TestNode, pattern: RegExp): Promise<void> {
  t.regex(node.lines.join("\n"), pattern);
  const { exitCode, stdout } = await runCommand(doctor, [`--node=${node.url}`, "--json"]);
  t.is(exitCode, 1);
  t.regex(stdout, pattern);
  t.notRegex(stdout, /gets through|catch up automatically/);
}

test.serial("a copied folder with a new cluster name does not join the original cluster", async (t) => {
  const site = await createSite(t, "a", "b", "copy", "second");
  const peers = ["a", "b"].map(site.urlOf);
  const a = await site.start("a", { peers });
  await write(await site.start("b", { peers }), "k");
  await site.together("k");
  await site.stop("b");
  for (const name of ["copy", "second"]) await cp(site.folderOf("b"), site.folderOf(name), { recursive: true });

  const quiet = await site.start("copy", { cluster: "trial" });
  t.deepEqual(quiet.kv.status().peers, [], "without --peers it contacts no node");
  const withPeers = await site.start("second", { cluster: "second-trial", peers });
  await site.reports(a, /"second-trial"/);
  const atSamePort = await site.start("b", { cluster: "third-trial" });
  for (const { kv } of [quiet, withPeers, atSamePort]) await kv.write([{ key: "k", value: undefined }]);
  for (const node of [withPeers, atSamePort]) await site.reports(node, REFUSES);
  await site.reports(a, /"third-trial"/);
  t.deepEqual([keysOf(a), upAt(a)], [["k"], []]);
});

test.serial("naming a cluster node by node: listed peers stay connected, and joined nodes reconnect", async (t) => {
  const site = await createSite(t, "a", "b", "c");
  const peers = ["a", "b"].map(site.urlOf);
  await write(await site.start("a", { peers }), "k");
  await site.start("b", { peers });
  await site.start("c", { join: [site.urlOf("a")] });
  await site.together("k");
  await write(await site.start("a", { peers, cluster: "shop" }), "l");
  await site.together("k", "l");
  await write(await site.start("c", { join: [site.urlOf("a")], cluster: "shop" }), "m");
  await site.start("b", { peers, cluster: "shop" });
  await site.together("k", "l", "m");
});

test.serial("--join through a balancer that leads to the node itself: it reports that, and keeps trying", async (t) => {
  const site = await createSite(t, "a", "b");
  await write(await site.start("a"), "k");
  const balancer = await openProxy(t, site.portOf("b"));
  const b = await site.start("b", { join: [`http://127.0.0.1:${balancer.port}`] });
  await site.reports(b, /has not reached any peer.*led to this node itself/);
  await expectReported(t, b, ALONE);
  balancer.targetPort = site.portOf("a");
  await site.together("k");
});

test.serial("a node whose --join is another address of itself founds a cluster that others can join", async (t) => {
  const site = await createSite(t, "a", "b");
  const flags = { join: [`http://127.0.0.1:${site.portOf("a")}`] };
  await write(await site.start("a", flags), "k");
  await site.start("b", flags);
  await site.together("k");
  await site.wipe("a");
  await site.start("a", flags);
  await site.together("k");
});

test.serial("an empty node at a dead member's address takes its cluster from its --join target, however slow", async (t) => {
  const site = await createSite(t, "x", "dead", "y");
  const peers = ["x", "dead"].map(site.urlOf);
  const x = await site.start("x", { peers });
  await write(await site.start("dead", { peers }), "of-x");
  await site.together("of-x");
  await site.wipe("dead");
  const y = await site.start("y");
  await write(y, "of-y");
  const slow = await openProxy(t, y.port, { fault: { kind: "hang" } });
  const node = await site.start("dead", { join: [slow.url], timeoutMs: 2_000 });
  await site.wait("x is rejected", () => x.kv.status().peers[0]?.why?.includes("--join target"));
  await site.reports(node, ALONE);
  t.deepEqual([keysOf(node), await clusterIdOf(node)], [[], undefined]);
  slow.end();
  await site.wait("it has joined y", () => keysOf(node).length > 0);
  await site.reports(x, REFUSES);
  t.deepEqual([node, x, y].map(keysOf), [["of-y"], ["of-x"], ["of-y"]]);
});

for (const how of ["left", "died"]) {
  test.serial(`an unrelated store on the port of a member that has ${how} is refused`, async (t) => {
    const site = await createSite(t, "a", "c", "other");
    await write(await site.start("other"), "unrelated");
    await site.stop("other");
    const peers = ["a", "c"].map(site.urlOf);
    const first = await site.start("a", { peers });
    await write(first, "k");
    const c = await site.start("c", { peers });
    await site.together("k");
    if (how === "left") {
      const leaving = c.leave();
      await site.wait("c has left", () => first.kv.status().peers.length === 0);
      await leaving;
    }
    await site.stop("c");
    const other = await site.start("other", { port: site.portOf("c") });
    const a = await site.start("a", { peers });
    for (const node of [a, other]) await site.reports(node, REFUSES);
    t.deepEqual([keysOf(a), keysOf(other)], [["k"], ["unrelated"]]);
  });
}

test.serial("a first node that lost its folder and accepted writes rejoins its members", async (t) => {
  const site = await createSite(t, "a", "b");
  await write(await site.start("a"), "before");
  await site.start("b", { join: [site.urlOf("a")] });
  await site.together("before");
  await site.stop("b");
  await site.wipe("a");
  await write(await site.start("a"), "meanwhile");
  await site.start("b", { join: [site.urlOf("a")] });
  await site.together("before", "meanwhile");
});

for (const target of ["a", "gone"]) {
  test.serial(`two emptied nodes form a second cluster: both sides name the split, and the remedy works (--join=${target})`, async (t) => {
    const site = await createSite(t, "a", "b", "c", "gone");
    const flags = { a: {}, b: { join: [site.urlOf("a")] }, c: { join: [site.urlOf(target)] } };
    await site.start("a", flags.a);
    await site.start("b", flags.b);
    await write(await site.start("c", flags.b), "k");
    await site.together("k");
    await site.stop("c");
    for (const name of ["a", "b"]) await site.wipe(name);
    const [a, b] = [await site.start("a", flags.a), await site.start("b", flags.b)];
    await site.together();
    const c = await site.start("c", flags.c);
    for (const node of [a, b, c]) await site.reports(node, REFUSES);
    for (const node of target === "a" ? [a, b, c] : [a, b]) await expectReported(t, node, REFUSES);
    t.deepEqual([keysOf(a), keysOf(c)], [[], ["k"]]);
    for (const name of ["a", "b", "c"] as const) await site.start(name, { ...flags[name], cluster: "shop" });
    await site.together("k");
  });
}

test.serial("a --join node that is replaced with an empty folder replaces its row", async (t) => {
  const site = await createSite(t, "a", "b", "c");
  const flags = { join: [site.urlOf("a")] };
  const [a, b] = [await site.start("a"), await site.start("b", flags)];
  await write(a, "k");
  for (let round = 0; round < 3; round++) {
    const c = await site.start("c", flags);
    await site.together("k");
    for (const node of [a, b, c]) await site.wait("one row for each", async () => (await memberNames(node)).join() === "a,b,c");
    await site.wipe("c");
  }
  await site.wait("c is down", () => upAt(a).length === 1);
  t.like(await runCommand(forget, ["c", `--node=${a.url}`]), { exitCode: 0 });
  for (const node of [a, b]) await site.wait("c is gone", async () => (await memberNames(node)).join() === "a,b");
});

test.serial("status shows the new address of a node that has moved", async (t) => {
  const site = await createSite(t, "a", "b", "joined", "elsewhere");
  const peers = ["a", "b"].map(site.urlOf);
  const others = [await site.start("a", { peers }), await site.start("joined", { join: [site.urlOf("a")] })];
  await site.start("b", { peers });
  await site.together();
  await site.start("b", { peers: [site.urlOf("a")], port: site.portOf("elsewhere") });
  for (const node of others) {
    await site.wait("the new address", () => upAt(node).some(({ address }) => address === site.urlOf("elsewhere")));
    const { stdout } = await runCommand(status, [`--node=${node.url}`]);
    t.regex(stdout, new RegExp(`^b +${site.urlOf("elsewhere")} `, "m"));
    t.is(node.kv.status().peers.length, 2);
  }
});
