/** Members are discovered, remembered and forgotten. */
import { rename } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { forget, members } from "../../cmd/commands/members.ts";
import { readMembersFile } from "../../lib/server/members-file.ts";
import { NODE_ID_FILE } from "../../lib/storage/node-id.ts";
import { runCommand } from "../cmd/terminal.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

interface Listed {
  readonly members: readonly { readonly name: string; readonly state: string; readonly inSync?: boolean }[];
}

const listed = async (url: string): Promise<string[]> => {
  const { stdout } = await runCommand(members, [`--node=${url}`, "--json"]);
  return (JSON.parse(stdout) as Listed).members.map(({ name, state }) => `${name} ${state}`).sort();
};

test("nodes that know one member discover all; forget rejects a member that is up and removes one that is down", async (t) => {
  const folder = await temporaryFolder(t);
  const start = (name: string, more: object): Promise<TestNode> =>
    startTestNode(t, { name, peers: [], folder: join(folder, name), ...more });
  const one = await start("one", {});
  const two = await start("two", { join: [one.address] });
  const three = await start("three", { peers: [two.address] });
  const all = ["one up", "three up", "two up"];
  for (const { url } of [one, two, three])
    await until("all members are discovered", async () => (await listed(url)).join() === all.join(), [one, two, three]);
  await two.kv.write([{ key: "k", value: Buffer.from("1") }], { copies: 3 });
  t.deepEqual((await runCommand(forget, ["three", `--node=${one.url}`])).exitCode, 3, "it is up");
  await three.stop();
  await until("three is down", async () => (await listed(one.url)).includes("three down"), [one, two]);
  t.like(await runCommand(forget, ["three", `--node=${one.url}`]), { exitCode: 0, stdout: "three is forgotten\n" });
  for (const { url } of [one, two]) await until("three is removed", async () => (await listed(url)).join() === "one up,two up", [one, two]);
  await until("three no longer counts as a copy", () => two.kv.status().peers.length === 1, [two]);
  await t.throwsAsync(two.kv.write([{ key: "k", value: Buffer.from("2") }], { copies: 3 }), { code: "invalid" });
  const back = await start("three", { peers: [one.address] });
  await until("it is back", async () => (await listed(two.url)).join() === all.join(), [one, two, back]);
});

test("a stopping node saves a member that it discovered since its last tick", async (t) => {
  const folder = join(await temporaryFolder(t), "first");
  const first = await startTestNode(t, { folder });
  const second = await startTestNode(t, { join: [first.url] });
  await until("they have met", () => [first, second].every(({ kv }) => kv.status().peers[0]?.status === "alive"), [second]);
  await first.stop();
  t.deepEqual(
    readMembersFile(folder)?.members.map(({ name }) => name),
    [second.name],
  );
});

/** Processes that all have the same --peers, at every start. The last port is not in it. */
async function withFixedPeers(t: ExecutionContext) {
  const [home, ports] = await Promise.all([temporaryFolder(t), freePorts(4)]);
  const peers = ports.slice(0, 3).map((port) => `http://127.0.0.1:${port}`);
  const start = (name: string, at: number): Promise<NodeProcess> =>
    new NodeProcess(t, ports[at]!, { name, folder: join(home, name), peers, timeout: 60 }).start();
  const rowsOf = async ({ client }: NodeProcess): Promise<string[]> =>
    (JSON.parse((await client.request("GET", "/v1/members")).text) as Listed).members.map(({ name, state }) => `${name} ${state}`).sort();
  const shows = (node: NodeProcess, expected: string): Promise<unknown> =>
    waitFor(`${node.name} to show ${expected}`, async () => (await rowsOf(node)).join() === expected, { nodes: [node] });
  /** Resolves with the members that the node has right after its start, whatever their state. */
  const restart = async (node: NodeProcess): Promise<string[]> => {
    await node.end("SIGTERM");
    await node.start();
    // It calls itself localhost, so its own entry in --peers is a member until its ping there has returned.
    const hasFoundItself = async () => (await node.status())?.peers.every(({ address }) => address !== node.url);
    await waitFor("the node to recognise its own address", hasFoundItself, { nodes: [node] });
    return (await rowsOf(node)).map((row) => row.split(" ")[0]!);
  };
  return { peers, start, shows, restart };
}

test("a move is remembered across restarts with unchanged --peers, and so is forgetting the moved node", async (t) => {
  const { peers, start, shows, restart } = await withFixedPeers(t);
  const [one, two, three] = await Promise.all([start("one", 0), start("two", 1), start("three", 2)]);
  const all = "one up,three up,two up";
  for (const node of [one, two, three]) await shows(node, all);
  await three.end("SIGTERM");
  const moved = await start("three", 3);
  for (const node of [one, two, moved]) await shows(node, all);
  const isSaved = () =>
    readMembersFile(one.options.folder!)?.configured?.some(({ address, fate }) => address === peers[2] && fate === "moved");
  await waitFor("the move to be saved", isSaved, { nodes: [one] });
  for (let restarts = 0; restarts < 2; restarts++) t.deepEqual(await restart(one), ["one", "three", "two"]);
  await shows(one, all);

  await moved.end("SIGTERM");
  await shows(one, "one up,three down,two up");
  t.is((await runCommand(forget, ["three", `--node=${one.url}`])).exitCode, 0);
  await shows(one, "one up,two up");
  t.deepEqual(await restart(one), ["one", "two"]);

  await start("four", 2);
  await shows(one, "four up,one up,two up");
  t.deepEqual(await restart(one), ["four", "one", "two"], "a new node may take the address");
});

test("an address in --peers stays away after a restart, if it was forgotten without ever answering", async (t) => {
  const { peers, start, shows, restart } = await withFixedPeers(t);
  const [one, two] = await Promise.all([start("one", 0), start("two", 1)]);
  for (const node of [one, two]) {
    await shows(node, " down,one up,two up");
    t.is((await runCommand(forget, [peers[2]!, `--node=${node.url}`])).exitCode, 0);
  }
  t.deepEqual(await restart(one), ["one", "two"]);
  for (const node of [one, two]) await shows(node, "one up,two up");
});

test("the node on a copied folder meets its original again, if it saved its members but not its new id", async (t) => {
  const { start, shows } = await withFixedPeers(t);
  const [original, copy] = await Promise.all([start("one", 0), start("two", 1)]);
  for (const node of [original, copy]) await shows(node, " down,one up,two up");
  for (const node of [original, copy]) await node.end("SIGTERM");
  // The copy has the original's id again, and this time the original takes a new one.
  await rename(join(original.options.folder!, NODE_ID_FILE), join(copy.options.folder!, NODE_ID_FILE));
  const nodes = await Promise.all([start("one", 0), start("two", 1)]);
  for (const node of nodes) await shows(node, " down,one up,two up");
  for (const { url } of nodes) t.true((await fetch(`${url}/v1/kv/k?w=2`, { method: "PUT", body: "1" })).ok);
});
