/** A client reads at one real node, and writes with that version token at another, which has not received the value. */
import test, { type ExecutionContext } from "ava";
import { connectLines } from "../api/redis/resp-client.ts";
import { send } from "../support/http.ts";
import { allDown, sameData, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";

/** Two nodes that are cut off from each other. Only `b` has the session. */
async function createSplit(t: ExecutionContext) {
  const cluster = await startProcessCluster(t, { count: 2, proxied: true });
  const [a, b] = cluster.nodes as [NodeProcess, NodeProcess];
  cluster.cut();
  await allDown(cluster.nodes);
  const { headers } = await send(b.url, "PUT", "/v1/kv/session?ttl=3600", { body: '"old"' });
  return { cluster, a, b, headers: { "concord-token": String(headers["concord-token"]) }, atB: await connectLines(t, b.port) };
}

test.serial("a value that the token of a deletion has spared outlives its old deadline, if the other side has extended it", async (t) => {
  const { cluster, a, headers, atB } = await createSplit(t);
  await send(a.url, "PUT", "/v1/kv/session?ttl=3600", { body: '"newer"', headers: { "content-type": "application/json" } });
  t.is((await send(a.url, "DELETE", "/v1/kv/session", { headers })).status, 200);
  cluster.heal();
  t.deepEqual({ ...(await sameData(cluster.nodes, 1)) }, { session: "newer" });

  cluster.cut();
  await allDown(cluster.nodes);
  t.is(await atB("EXPIRE session 7200"), ":1");
  // The deadline passes at a, without a wait for it.
  t.is(await (await connectLines(t, a.port))("PEXPIRE session 1"), ":1");
  await waitFor("the value to be removed at a", async () => (await a.status())?.keys === 0, { nodes: [a] });
  cluster.heal();
  t.deepEqual({ ...(await sameData(cluster.nodes, 1)) }, { session: "newer" });
});

test.serial("a session that was replaced with that token does not return, although its successor is gone", async (t) => {
  const { cluster, a, headers, atB } = await createSplit(t);
  t.is((await send(a.url, "PUT", "/v1/kv/session", { body: '"revoked"', headers })).status, 200);
  t.is((await send(a.url, "DELETE", "/v1/kv/session")).status, 200);
  t.is(await atB("EXPIRE session 7200"), ":1");
  await a.end("SIGTERM");
  await a.start();
  cluster.heal();
  t.deepEqual({ ...(await sameData(cluster.nodes, 0)) }, {});
});
