/**
 * Nine nodes, each in its own network namespace (site.ts). All join through one seed. Then two are cut from each other, one changes its
 * address, one leaves, and one is unplugged.
 */
import assert from "node:assert/strict";
import { createProcessCluster } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { withTeardown, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { tryRequest } from "./clients.ts";
import { playSeeds, type Log, type Seeds, type Verdict } from "./seeds.ts";
import { isInsideNamespace, NET, restartInNamespace, Site } from "./site.ts";

interface Row {
  readonly name: string;
  readonly id: string;
  readonly state: string;
}

export async function run(seeds: Seeds): Promise<Verdict> {
  if (!isInsideNamespace()) return restartInNamespace();
  return { broken: await playSeeds(seeds, () => withTeardown((t) => play(t, seeds.log))) };
}

async function play(t: Teardown, log: Log): Promise<void> {
  const site = await Site.open(t, 9);
  const nodes = [...(await createProcessCluster(t, { count: 9, site, timeout: 3, each: () => ({ peers: [] }) })).nodes];
  const until = async (what: string, condition: () => Promise<boolean>): Promise<void> => {
    const beganMs = performance.now();
    await waitFor(what, condition, { nodes });
    log(`waited ${((performance.now() - beganMs) / 1_000).toFixed(1)} s for ${what}`);
  };
  const [first, third, fifth, leaving, off, last] = [0, 2, 4, 6, 7, 8].map((at) => nodes[at]!) as Six;
  await first.start();
  for (const node of nodes.slice(1)) await node.launch({ extra: [`--join=${first.url}`] });
  await until("nine nodes with one seed to know each other", () => allKnowEachOther(nodes));

  const heal = site.cut(third, [fifth]);
  await until("two nodes to notice their cut", async () => (await isDown(third, fifth)) && isDown(fifth, third));
  await third.client.put("from-three", 3);
  await until("a write to cross the cut through other nodes", () => allHave([fifth], "from-three"));
  heal();
  await until("the two nodes to reconnect", () => allKnowEachOther(nodes));

  const { id } = (await rowOf(first, last))!;
  await last.end("SIGTERM");
  last.machine!.move(`${NET}.99`);
  nodes[8] = await new NodeProcess(t, last.port, last.options).start({ extra: [`--join=${third.url}`] });
  await until("all to know a node at its new address", () => allKnowEachOther(nodes));
  assert.equal((await rowOf(first, last))!.id, id, "the moved node is the same member");

  await leaving.client.put("only-here", 7);
  await first.client.request("POST", `/v1/members/leave?name=${leaving.name}`);
  assert.equal((await leaving.exited).code, 0, "the exit code of the node that left");
  await until("a node to leave", () => allKnowEachOther(nodes.filter((node) => node !== leaving)));
  off.machine!.unplug();
  await until("an unplugged node to be down", () => isDown(first, off));
  await first.client.request("POST", `/v1/members/forget?name=${off.name}`);
  const staying = nodes.filter((node) => node !== leaving && node !== off);
  await until("that node to be forgotten", () => allKnowEachOther(staying));
  await until("the other seven to have the data of the node that left", () => allHave(staying, "only-here"));
}

type Six = [NodeProcess, NodeProcess, NodeProcess, NodeProcess, NodeProcess, NodeProcess];

async function membersAt({ url }: NodeProcess): Promise<readonly Row[]> {
  const response = await tryRequest(`${url}/v1/members`, "GET", {});
  return response?.status === 200 ? (JSON.parse(response.text) as { members: Row[] }).members : [];
}

async function rowOf(observer: NodeProcess, { name }: NodeProcess): Promise<Row | undefined> {
  return (await membersAt(observer)).find((row) => row.name === name);
}

async function isDown(observer: NodeProcess, node: NodeProcess): Promise<boolean> {
  return (await rowOf(observer, node))?.state === "down";
}

/** Whether each node lists as many members as there are nodes, all of them up. */
async function allKnowEachOther(nodes: readonly NodeProcess[]): Promise<boolean> {
  const lists = await Promise.all(nodes.map(membersAt));
  return lists.every((rows) => rows.length === nodes.length && rows.every(({ state }) => state === "up"));
}

async function allHave(nodes: readonly NodeProcess[], key: string): Promise<boolean> {
  const responses = await Promise.all(nodes.map(({ url }) => tryRequest(`${url}/v1/kv/${key}`, "GET", {})));
  return responses.every((response) => response?.status === 200);
}
