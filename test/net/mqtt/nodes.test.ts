/** Nodes that are connected only through a broker converge, also after outages. */
import { statSync } from "node:fs";
import test from "ava";
import { clusterKeyFile } from "../../support/secrets.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { allHold, openBroker, put, remove, startAt, type LoggedNode } from "./support.ts";

/** Waits until the peers have answered. A write can arrive before that, through the bridge. */
async function namesOfPeers({ kv }: LoggedNode, count: number): Promise<string[]> {
  const names = () => kv.status().peers.map(({ name }) => name);
  await waitFor("the peers to answer", () => names().length >= count && !names().includes(""));
  return names().sort();
}

test("a write, a deletion and a large value reach all nodes, and a late joiner catches up", async (t) => {
  const { url } = await openBroker(t);
  const [a, b] = await Promise.all([startAt(t, url), startAt(t, url)]);
  const large = "x".repeat(900_000);
  await put(a, "hello", "world");
  await put(b, "large", large);
  await put(a, "gone", 1);
  await allHold([a, b], { hello: "world", large, gone: 1 });
  await remove(b, "gone");
  await allHold([a, b], { hello: "world", large });

  const late = await startAt(t, url);
  await allHold([a, b, late], { hello: "world", large });
  t.deepEqual(await namesOfPeers(late, 2), [a.name, b.name].sort());
});

test("nodes accept writes while the broker is down, and nothing is lost", async (t) => {
  const broker = await openBroker(t);
  const nodes = await Promise.all([startAt(t, broker.url), startAt(t, broker.url)]);
  const [a, b] = nodes;
  await put(a, "old", 1);
  await allHold(nodes, { old: 1 });
  await broker.stop();
  await waitFor("both to miss it", () => nodes.every(({ lines }) => lines.some((line) => /^Broker mqtt:.* is down: /.test(line))));
  await put(a, "a", 1);
  await put(b, "b", 2);
  await remove(b, "old");
  await broker.start();
  await allHold(nodes, { a: 1, b: 2 });
  const timesUp = () => nodes.map(({ lines }) => lines.filter((line) => /^Broker .* is up$/.test(line)).length);
  await waitFor("both to be back at it", () => timesUp().every((times) => times > 1));
  t.deepEqual(timesUp(), [2, 2]);
});

test("with a cluster key, nodes authenticate each other and ignore a node without it", async (t) => {
  const { url } = await openBroker(t);
  const key = { clusterKeyFile: await clusterKeyFile(t) };
  const [a, b, other] = await Promise.all([startAt(t, url, key), startAt(t, url, key), startAt(t, url)]);
  await put(a, "hello", "world");
  await allHold([a, b], { hello: "world" });
  const isLogged = (lines: readonly string[]): boolean =>
    lines.some((line) => /^mqtt:.*: rejected a message: .*--cluster-key-file/.test(line));
  await waitFor("the node without the key to be rejected", () => isLogged(a.lines) || isLogged(b.lines));
  t.is(other.kv.status().peers.filter(({ status }) => status === "alive").length, 0);
  t.deepEqual(await namesOfPeers(a, 1), [b.name]);
});

test("two nodes started from copies of one folder get separate identities", async (t) => {
  const { url } = await openBroker(t);
  const folder = await temporaryFolder(t);
  const first = await startAt(t, url, { folder: `${folder}/a` });
  await put(first, "hello", "world");
  await first.stop();
  const { cp } = await import("node:fs/promises");
  await cp(`${folder}/a`, `${folder}/b`, { recursive: true });
  const copies = await Promise.all([startAt(t, url, { folder: `${folder}/a` }), startAt(t, url, { folder: `${folder}/b` })]);
  await put(copies[0], "a", 1);
  await put(copies[1], "b", 2);
  await allHold(copies, { hello: "world", a: 1, b: 2 });
  t.true(statSync(`${folder}/b`).isDirectory());
});
