/** The primary of three real processes is killed. */
import test from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { send } from "../support/http.ts";
import { primaryOf, sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { settled } from "../torture/primary/cluster.ts";

test("after a kill of the primary another node goes on with every acknowledged write, and the old one follows it", async (t) => {
  // A kill is noticed at once. The long times keep a busy machine from being taken for a silent node.
  const { nodes } = await startProcessCluster(t, { count: 3, timeout: 60, flags: ["--primary", "--failover=60"] });
  const killed = await primaryOf(nodes);
  const others = nodes.filter((node) => node !== killed);
  const client = await connectLines(t, others[0]!.port);
  for (let n = 1; n <= 50; n++) t.is(await client("INCR n"), `:${n}`);
  await killed.end("SIGKILL");
  const successor = await primaryOf(others);
  t.is(await client("INCR n"), ":51");

  await killed.start();
  t.is(await primaryOf(nodes), successor);
  await sameHash(nodes);
  t.is(await (await connectLines(t, killed.port))("INCR n"), ":52");
});

test("three voters elect another primary after a kill, keep every acknowledged write, and count the old one again", async (t) => {
  // Only time ends a voter's promise, so the takeover takes a third of this.
  const flags = ["--voters=node1,node2,node3", "--failover=15"];
  const { nodes } = await startProcessCluster(t, { count: 3, timeout: 60, flags });
  const killed = await settled(nodes);
  const others = nodes.filter((node) => node !== killed);
  const client = await connectLines(t, others[0]!.port);
  for (let n = 1; n <= 50; n++) t.is(await client("INCR n"), `:${n}`);
  await killed.end("SIGKILL");
  const successor = await primaryOf(others);
  t.is(await client("INCR n"), ":51");
  for (const { url } of others) t.like((await send(url, "POST", "/store", { body: '{"key":"k","value":1}' })).json, { copies: 2 });

  await killed.start();
  t.is(await settled(nodes), successor);
  await sameHash(nodes);
  t.is(await (await connectLines(t, killed.port))("INCR n"), ":52");
});
