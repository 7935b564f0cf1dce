/** Whatever moves over a slow link arrives, and crosses it once. */
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import test, { type ExecutionContext } from "ava";
import { compared } from "../support/explained.ts";
import { putAll } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { certificatesFor, clusterKeyFile } from "../support/secrets.ts";
import type { LinkShape } from "../support/slow-link.ts";
import { createStar, order, startStar } from "../support/star.ts";
import { createClient } from "../support/patience.ts";
import { waitFor } from "../support/wait.ts";

const SLOW = { kilobits: 256, roundTripMs: 120 };
const STALLING = { ...SLOW, stalls: { forMs: 10_000, everyMs: 30_000 } };
const SETTINGS = { pingfreq: 10, timeout: 60 };
const LONG_WAIT = { withinMs: 300_000 };
const ORDERS = Array.from({ length: 3_000 }, (_, at) => order(at));
const ORDER_BYTES = JSON.stringify(ORDERS).length;

const LARGE_BYTES = 1024 * 1024;

/** It cannot be compressed. */
async function putLarge({ url }: NodeProcess): Promise<void> {
  const headers = { "content-type": "application/octet-stream" };
  const response = await fetch(`${url}/v1/kv/large`, { method: "PUT", headers, body: randomBytes(LARGE_BYTES) });
  if (!response.ok) throw new Error(await response.text());
}

async function holds(node: NodeProcess, keys: number, nodes: readonly NodeProcess[]): Promise<void> {
  await waitFor(`${node.name} to hold ${keys} keys`, async () => (await node.status())?.keys === keys, { nodes, ...LONG_WAIT });
}

async function pair(t: ExecutionContext, from: "hub" | "spoke", flags: readonly string[] = []) {
  const { nodes, links } = await startStar(t, { spokes: 1, link: {}, ...SETTINGS, flags });
  const [source, target] = (from === "hub" ? nodes : nodes.toReversed()) as [NodeProcess, NodeProcess];
  await waitFor("the nodes to be in sync", async () => (await source.status())?.peers[0]?.inSync, { nodes });
  return { nodes, source, target, link: links[0]! };
}

/** The nodes mostly wait, so both directions run side by side, each on a link of its own. */
function testBothWays(title: string, run: (t: ExecutionContext, from: "hub" | "spoke") => Promise<void>): void {
  test(`${title}, from a hub and from a spoke`, async (t) => void (await Promise.all([run(t, "hub"), run(t, "spoke")])));
}

testBothWays("the largest value is pushed over a link that stalls", async (t, from) => {
  const { nodes, source, target, link } = await pair(t, from);
  link.open(STALLING);
  await putLarge(source);
  await holds(target, 1, nodes);
  t.true(...compared(link.bytes, "<", 1.1 * LARGE_BYTES));
});

testBothWays("the largest value is repaired over a link that stalls", async (t, from) => {
  const { nodes, source, target, link } = await pair(t, from, [`--cluster-key-file=${await clusterKeyFile(t)}`]);
  await target.end("SIGTERM");
  await putLarge(source);
  await source.end("SIGTERM");
  link.open(STALLING);
  for (const node of nodes) await node.start();
  await holds(target, 1, nodes);
  t.true(...compared(link.bytes, "<", 1.1 * LARGE_BYTES));
});

testBothWays("no repair overtakes slow pushes", async (t, from) => {
  const { nodes, source, target, link } = await pair(t, from);
  link.open(SLOW);
  await putAll(source, ORDERS);
  await holds(target, ORDERS.length, nodes);
  t.is((await target.status())!.repairs.filter(({ entriesIn }) => entriesIn > 0).length, 0);
  t.true(...compared(link.bytes, "<", 1.3 * ORDER_BYTES));
});

testBothWays("a refill of JSON is compressed", async (t, from) => {
  const shape: LinkShape = { ...SLOW, stalls: { forMs: 10_000, everyMs: 15_000 } };
  const { nodes, links } = await createStar(t, { spokes: 1, link: shape, ...SETTINGS });
  const [source, target] = (from === "hub" ? nodes : nodes.toReversed()) as [NodeProcess, NodeProcess];
  await source.start();
  await putAll(source, ORDERS);
  await target.start();
  await holds(target, ORDERS.length, nodes);
  t.true(...compared(links[0]!.bytes, "<", 0.5 * ORDER_BYTES));
});

test("with TLS at a round trip of 1.5 s, the largest values cross in both directions", async (t) => {
  const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const flags = [`--tls-cert=${cert}`, `--tls-key=${key}`, `--tls-ca=${ca}`];
  const { nodes } = await createStar(t, { spokes: 1, link: { kilobits: 256, roundTripMs: 1_500 }, scheme: "https", flags, ...SETTINGS });
  const options = { ca: await readFile(ca, "utf8") };
  const clients = nodes.map(({ port }) => createClient({ node: `https://127.0.0.1:${port}`, ...options }));
  t.teardown(() => clients.forEach((client) => client.close()));
  for (const [at, node] of nodes.entries()) {
    await node.launch();
    const value = JSON.stringify(randomBytes((LARGE_BYTES - 4) * 0.75).toString("base64"));
    await waitFor("the write", () => clients[at]!.request("PUT", `/v1/kv/${node.name}`, value).catch(() => undefined), { nodes });
  }
  for (const client of clients) await waitFor("both values", async () => (await client.status()).keys === 2, { nodes, ...LONG_WAIT });
  t.is(await clients[0]!.hash(), await clients[1]!.hash());
});
