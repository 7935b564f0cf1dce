/** The primary of three real processes is killed. */
import test from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { primaryOf, sameHash, startProcessCluster } from "../support/process-clusters.ts";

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
