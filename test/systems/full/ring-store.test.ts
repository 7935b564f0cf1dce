/** The store with consistent hashing, which is configured by variables and used through `clusterpb.ClusterNode`. */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { credentials } from "@grpc/grpc-js";
import test from "ava";
import type { RingReport } from "../../../lib/core/interface/ring-status.ts";
import { grpcClient } from "../../api/grpc/support.ts";
import { freePorts } from "../../support/ports.ts";
import { waitFor } from "../../support/wait.ts";
import { openShell } from "../shell.ts";

const SETTINGS = "cleanup_interval=10s heartbeat_interval=1s gossip_peer_count=2 v_node_count=3 message_timeout=30s";
const KEYS = Array.from({ length: 60 }, (_, i) => ({ key: `key${i}`, value: i }));

interface Heartbeat {
  readonly peers: readonly { readonly node_id: string; readonly node_addr: string; readonly alive: boolean; readonly last_seen: string }[];
}

test("nodes start from variables and a .env file, share the keys over TLS, and serve a client of the original schema", async (t) => {
  const { start, run, curl, folder } = await openShell(t);
  const [a, b] = (await freePorts(2)) as [number, number];
  const tls = "TLS_CERT_PATH=certs/server.crt TLS_KEY_PATH=certs/server.key";
  const shared = `HOST=localhost ${tls} ${SETTINGS} CONCORD_COPIES=1 CONCORD_PARTITIONS=8 CONCORD_CLUSTERPB=gokv`;
  t.like(await run("concord certs"), { exitCode: 0 });
  await run("concord certs --out=named --hosts=n1");
  t.regex((await run("concord certs --out=named")).output, /--hosts is missing, and named holds n1\.crt/, "a renewal needs its hosts");
  // A Compose file passes unset variables as empty strings.
  const one = start(`NODE_ID=one PORT=${a} SEED_NODE_ID= SEED_NODE_ADDR= ${shared} concord`);
  await one.prints("cleanup_interval is ignored, because keys expire on time");
  // 64 partitions would only take longer to move.
  await one.prints("v_node_count is ignored, because CONCORD_PARTITIONS takes precedence");
  const https = (path: string, more = "") => curl(`--cacert certs/ca.crt https://localhost:${a}${path} ${more}`);
  await waitFor("the ring to be founded", async () => (await https("/store", `-d '${JSON.stringify(KEYS)}'`)).startsWith("200"));

  const variables = `NODE_ID=overridden PORT=${b} SEED_NODE_ID=wrong SEED_NODE_ADDR="localhost:${a}" ${shared}`;
  writeFileSync(join(folder, ".env"), `# the second node\n${variables.replaceAll(" ", "\n")}\n`);
  t.regex((await run("concord")).output, /The file \.env was not read.*concord --env-file=\.env/);
  t.regex((await run("true | concord --env-file=/dev/stdin")).output, /is a pipe.*name a file/);
  const two = start("NODE_ID=two concord --env-file .env");
  await two.prints("SEED_NODE_ID is ignored, because");
  const shares = await waitFor("the second node to hold its share", async () => {
    const { nodes = [], moves } = JSON.parse((await https("/v1/ring")).slice(4)) as RingReport;
    const counts = nodes.map(({ keysHere = 0 }) => keysHere);
    const isSettled = nodes.length === 2 && moves.length === 0 && nodes.every(({ partitions }) => partitions.length === 4);
    return isSettled && counts[0]! + counts[1]! === KEYS.length && counts;
  });
  t.true(Math.min(...shares) >= KEYS.length / 4, shares.join());

  const secure = credentials.createSsl(readFileSync(join(folder, "certs/ca.crt")));
  const client = grpcClient(t, b, "../gokv/clusterpb.proto", "clusterpb.ClusterNode", secure);
  const request = (line: string) => {
    const [command, key, ...args] = line.split(" ");
    return { command, key, args: args.map((word) => Buffer.from(word)) };
  };
  const send = (line: string) => client.call("RunCommand", request(line)) as Promise<Record<string, unknown>>;
  const reply = (field: string, value: unknown) => ({ error: "", response: field, [field]: value });
  const exchanges: readonly (readonly [string, object])[] = [
    ["HSET user name Ann", reply("success", true)],
    ["HSET user town Bern 0", reply("success", true)],
    ["HSET user town Bern 3600", reply("success", true)],
    ["HGET user town", reply("value", Buffer.from("Bern"))],
    ["HGET user age", { error: "" }],
    ["HDEL user town age", reply("count", "1")],
    ["HGETALL user", reply("list", { list: [{ key: "name", value: Buffer.from("Ann") }] })],
    ["HDEL user", reply("count", "1")],
    ["HGETALL user", reply("list", { list: [] })],
    ["SET word OK", reply("success", true)],
    ["GET word", reply("value", Buffer.from("OK"))],
    ["EXPIRE word 3600", reply("count", "1")],
    ["HSET word a b", { error: "WRONGTYPE Operation against a key holding the wrong kind of value" }],
    ["HDEL word", { error: "WRONGTYPE Operation against a key holding the wrong kind of value" }],
    ["DEL word", reply("count", "1")],
    ["HSET brief field value 1", reply("success", true)],
  ];
  for (const [line, expected] of exchanges) t.deepEqual(await send(line), expected as Record<string, unknown>, line);
  await waitFor("the field to expire", async () => (await send("HGET brief field"))["response"] === undefined);
  const stream = client.stream("StreamCommand");
  stream.end(request("GET key7"));
  t.deepEqual(await once(stream, "data"), [reply("value", Buffer.from("7"))]);
  const { peers } = (await client.call("Heartbeat", { self: { node_id: "client", alive: true } })) as Heartbeat;
  t.deepEqual(
    peers.map(({ node_id, node_addr, alive, last_seen }) => [node_id, node_addr, alive, last_seen.length]),
    [
      ["two", `localhost:${b}`, true, 10],
      ["one", `localhost:${a}`, true, 10],
    ],
  );

  const atFirst = `--node=https://localhost:${a} --tls-ca=certs/ca.crt`;
  t.like(await run(`concord leave --node=https://localhost:${b} --tls-ca=certs/ca.crt`), { exitCode: 0 });
  t.is(await two.exitCode, 0);
  t.is((JSON.parse((await https("/store")).slice(4)) as unknown[]).length, KEYS.length);
  t.like(await run(`concord leave ${atFirst}`), { exitCode: 3 }, "no peer can receive the last node's data");
});
