/** A node that wakes from a pause finds requests in its sockets whose clients have gone on through another node. */
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { grpcClient } from "../../api/grpc/support.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { primaryOf, sameHash, startProcessCluster } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";

const OLD = [
  "SET cart old\r\n",
  "PING\r\nSET session old\r\nDEL lock\r\nSET cart old\r\n",
  'PUT /v1/kv/cart HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n"old"',
  "DELETE /v1/kv/lock HTTP/1.1\r\nHost: localhost\r\n\r\n",
  'POST /v1/import HTTP/1.1\r\nHost: localhost\r\nContent-Length: 28\r\n\r\n{"key":"cart","value":"old"}',
];

/** Returns the keys' values after the node has dealt with the old requests, on connections from before its pause and from during it. */
async function afterPause(t: ExecutionContext, nodes: readonly NodeProcess[], paused: NodeProcess, clients: "close" | "stay") {
  const open = async () => {
    const socket = connect(paused.port, "127.0.0.1").on("error", () => undefined);
    t.teardown(() => socket.destroy());
    await once(socket.resume(), "connect");
    return { socket, handled: new Promise((resolve) => socket.once("close", resolve).once("data", resolve)) };
  };
  const early = await Promise.all(OLD.map(open));
  const grpc = grpcClient(t, paused.port, "kvstore.proto", "kvstore.KvStore");
  await grpc.call("Put", { key: "session", value: "first" });
  process.kill(paused.pid, "SIGSTOP");
  const all = [...early, ...(await Promise.all(OLD.map(open)))];
  for (const [at, { socket }] of all.entries()) socket[clients === "close" ? "end" : "write"](OLD[at % OLD.length]!);
  const put = grpc.call("Put", { key: "session", value: "old" }, {}, clients === "close" ? 200 : undefined).catch(() => undefined);
  if (clients === "close") await put;
  const other = await connectLines(t, (await primaryOf(nodes.filter((node) => node !== paused))).port);
  for (const line of ["SET cart new", "DEL session", "SET lock new NX"]) t.regex(await other(line), /^(\+OK|:1)$/);
  // The length of the pause, which must exceed --failover for the clients that stay.
  await sleep(clients === "close" ? 500 : 1_000);
  process.kill(paused.pid, "SIGCONT");
  await Promise.all([put, ...all.map(({ handled }) => handled)]);
  await primaryOf(nodes);
  await sameHash(nodes);
  return other("MGET cart session lock");
}

test("a paused primary runs no request that was sent before the takeover, also on a connection that is still open", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, timeout: 60, flags: ["--primary"] });
  t.is(await afterPause(t, nodes, await primaryOf(nodes), "stay"), "[$new nil $ $new]");
});

test("after a short pause, a follower forwards nothing for the clients that have left", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, memory: true, timeout: 60, flags: ["--primary", "--failover=600"] });
  const primary = await primaryOf(nodes);
  const follower = nodes.find((node) => node !== primary)!;
  t.is(await afterPause(t, nodes, follower, "close"), "[$new nil $ $new]");
});
