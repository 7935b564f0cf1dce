/**
 * Nodes start at the same time with different spellings of each other's addresses, and one starts from a copied folder. The ping interval
 * is ten minutes, so nothing here can depend on a later ping.
 */
import { cp } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { freePorts } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const RARE_PINGS = { pingfreq: 600, timeout: 900 };

async function readableEverywhere(nodes: readonly NodeProcess[], from: NodeProcess, key: string): Promise<void> {
  await from.client.put(key, "there");
  await waitFor(
    `the write at ${from.name} to reach all nodes`,
    async () => (await Promise.all(nodes.map((node) => node.client.get(key)))).every((value) => value === "there"),
    { nodes },
  );
}

const peersOf = async (node: NodeProcess): Promise<string[]> =>
  (await node.client.status()).peers.map(({ name, status }) => `${name} ${status}`).sort();

test("a node with several address spellings counts once; writes replicate immediately; a copied node gets a new identity", async (t) => {
  const [a, b, c, d] = (await freePorts(4)) as [number, number, number, number];
  const home = await temporaryFolder(t);
  const named = (name: string, port: number, peers: readonly string[]) =>
    new NodeProcess(t, port, { name, folder: join(home, name), peers, ...RARE_PINGS });
  const nodes = [
    named("a", a, [`http://127.0.0.1:${a}`, `http://127.0.0.1:${b}`, `http://localhost:${b}`, `http://LOCALHOST:${c}/`]),
    named("b", b, [`http://127.0.0.1:${a}/`, `http://127.0.0.1:${c}`]),
    named("c", c, [`http://localhost:${a}`, `http://127.0.0.1:${b}`, `http://localhost:${c}`]),
  ];
  await Promise.all(nodes.map((node) => node.start()));
  for (const node of nodes) await readableEverywhere(nodes, node, `from-${node.name}`);
  for (const [node, others] of [
    [0, ["b alive", "c alive"]],
    [1, ["a alive", "c alive"]],
    [2, ["a alive", "b alive"]],
  ] as const)
    t.deepEqual(await peersOf(nodes[node]!), others);
  const impossible = await fetch(`${nodes[0]!.url}/store?w=4`, { method: "POST", body: '{"key":"k","value":1}' });
  t.regex(await impossible.text(), /this node knows of 3 nodes/);
  t.deepEqual(
    nodes.flatMap(({ lines }) => lines.filter((line) => line.includes("was added to the peer list"))),
    [],
  );

  const [original] = nodes as [NodeProcess];
  await original.end("SIGTERM");
  await cp(join(home, "a"), join(home, "d"), { recursive: true });
  const copy = named("d", d, [`http://localhost:${a}`, `http://localhost:${b}`, `http://localhost:${c}`]);
  const both = [original, copy];
  await Promise.all(both.map((node) => node.start()));
  const renewed = () => both.flatMap(({ lines }) => lines.filter((line) => line.includes("under a new identity"))).length;
  await waitFor("one of the two to change its identity", () => renewed() > 0, { nodes: both });
  await readableEverywhere([...nodes, copy], copy, "from-the-copy");
  await readableEverywhere([...nodes, copy], original, "from-the-original");
  t.deepEqual(await peersOf(original), ["b alive", "c alive", "d alive"]);
  // Once each has heard the other's identity again, and both logs are complete, no second change can be missed.
  await original.client.repair(`http://localhost:${d}`);
  await copy.client.repair(`http://localhost:${a}`);
  await Promise.all(both.map((node) => node.end("SIGTERM")));
  t.is(renewed(), 1);
});
