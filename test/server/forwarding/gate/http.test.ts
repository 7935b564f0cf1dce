/** HTTP, gRPC, the console and the client on the nodes of a real ring. */
import { readFile } from "node:fs/promises";
import test from "ava";
import { Agent, request } from "undici";
import { localBackend } from "../../../../cmd/commands/console/backends.ts";
import { execute } from "../../../../cmd/commands/console/commands.ts";
import { FORWARD_PATH } from "../../../../lib/server/forwarding/calls.ts";
import { decode, encode } from "../../../../lib/server/forwarding/codec.ts";
import { grpcClient } from "../../../api/grpc/support.ts";
import { useEveryRoute } from "../../../api/routing/every-route.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { freePorts } from "../../../support/ports.ts";
import { RING, startRing } from "../../../support/rings.ts";
import { certificatesFor, clusterKeyFile } from "../../../support/secrets.ts";
import { isHolder, PATIENT, put, requestsTo, serversOf, tagAwayFrom } from "../support.ts";
import { compared, someOf } from "../../../support/explained.ts";

/** A ring words the limit on `r` and `w` differently. */
const comparable = (log: readonly string[]): string[] => log.map((line) => line.replace("the key is stored on", "this node knows of"));

test.serial("every route answers on each node of a ring as on a node that stores all keys", async (t) => {
  const [plain, nodes] = await Promise.all([startTestNode(t), startRing(t, 2, () => ({ ...PATIENT, copies: 1 }))]);
  // One node holds the tag, and the other forwards.
  for (const [at, node] of nodes.entries()) {
    const [expected, actual] = await Promise.all([plain, node].map(({ url }) => useEveryRoute(url, `{t}${at}`)));
    t.deepEqual(comparable(actual!), comparable(expected!));
  }
});

test.serial("lists, counts and exports have each key once and in order, and a page costs one request for each peer", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const keys = Array.from({ length: 500 }, (_, i) => `f${i % 7}/${i}`).sort();
  await nodes[0]!.keys.write(
    keys.map((key) => put(key)),
    { copies: 2 },
  );
  for (const { url } of nodes) {
    const listed: string[] = [];
    for (let cursor = ""; ;) {
      const page = (await send(url, "GET", `/v1/kv?limit=170${cursor}`)).json as { entries: { key: string }[]; cursor?: string };
      listed.push(...page.entries.map(({ key }) => key));
      if (page.cursor === undefined) break;
      cursor = `&cursor=${page.cursor}`;
    }
    t.deepEqual(listed, keys);
    t.is((await send(url, "GET", "/v1/count")).json.count, 500);
    t.is((await send(url, "GET", "/v1/kv?separator=/")).json.folders.length, 7);
    t.is((await send(url, "GET", "/store")).json.length, 500);
  }
  // The last node has no session, whose polls would count too.
  const [first, asked] = [nodes[0]!, nodes[2]!];
  const before = await requestsTo([first], FORWARD_PATH);
  await asked.keys.list({ limit: 1_000 });
  await asked.keys.read(keys);
  t.true(...compared(before, ">", 0));
  t.true(...compared(await requestsTo([first], FORWARD_PATH), "<=", before + 2));
});

test.serial("r, w, policies, expiry, collections and why work through a node that holds nothing of the key", async (t) => {
  const nodes = await startRing(t, 3, () => ({ ...PATIENT, merge: [{ prefix: "max", policy: "max" }] }));
  const [node] = nodes as [(typeof nodes)[0]];
  const tag = tagAwayFrom(node);
  const call = (method: string, path: string, body?: string, headers = {}) =>
    send(node.url, method, path, { body, headers: { "content-type": "application/json", ...headers } });
  const written = await call("PUT", `/v1/kv/max${tag}?w=2`, "1");
  t.is(written.json.copies, 2);
  for (const value of ["9", "5"]) await call("PUT", `/v1/kv/max${tag}?w=2`, value, { "concord-token": written.json.token });
  t.is((await call("GET", `/v1/kv/max${tag}?r=2`)).text, "9");
  t.is((await call("PUT", `/v1/kv/max${tag}?w=3`, "1")).status, 400);
  const { holders } = (await call("GET", `/v1/why/max${tag}`)).json as { holders: { name: string; holds: string }[] };
  t.deepEqual(holders.map(({ holds: what }) => what).sort(), ["here", "same"]);
  t.false(...someOf(holders, ({ name }) => name === node.name));

  await call("PUT", `/v1/kv/short${tag}?ttl=0.05`, "1");
  await until("the key expires", async () => (await call("GET", `/v1/kv/short${tag}`)).status === 404);

  await node.command(`RPUSH list${tag} b a`);
  await node.command(`ZADD zset${tag} inf top 1.5 low`);
  const exported = await call("GET", "/v1/export");
  await node.command("FLUSHDB");
  t.is((await call("POST", "/v1/import", exported.text)).status, 200);
  t.is((await call("GET", `/v1/kv/list${tag}`)).text, '["b","a"]');
  t.regex(await node.command(`ZRANGE zset${tag} 0 -1 WITHSCORES`), /low.*1\.5.*top.*inf/s);
  t.is((await node.keys.get(`zset${tag}`))?.collection?.get(Buffer.from("top"))?.score, Infinity);
  const changes = [{ kind: "increment", name: Buffer.from("low"), by: 2 }] as const;
  const receipt = await node.keys.write([{ key: `zset${tag}`, value: undefined, collection: { type: "zset", changes } }]);
  t.is(receipt.collections?.[0]?.outcomes[0]?.after?.score, 3.5);
  const wrong = node.keys.write([{ key: `list${tag}`, value: undefined, collection: { type: "zset", changes } }]);
  t.like(await t.throwsAsync(wrong), { code: "invalid", reason: "wrong-type" });

  const store = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
  await store.call("Put", { key: `grpc${tag}`, value: "v" });
  t.is((await store.call("Get", { key: `grpc${tag}` })).versions[0].value, "v");
  const type = async (line: string): Promise<string> => (await execute(localBackend(node), line)).text;
  t.deepEqual([await type(`put n${tag} 5`), await type(`incr n${tag}`)], ["OK", "(integer) 6"]);
});

test.serial("the client goes straight to a holder that it was not given, and falls back when that one stops", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const key = `ü/${tagAwayFrom(nodes[0]!)}`;
  const [holder] = await serversOf(nodes, key);
  const asked: string[] = [];
  const noting = (input: string, init: RequestInit) => (input.includes("/v1/kv/") && asked.push(new URL(input).port), fetch(input, init));
  const [direct, plain] = [true, false].map((isDirect) => connect({ nodes: [nodes[0]!.url], fetch: noting, direct: isDirect }));
  await until("the client has the routes", async () => (await direct!.put(key, 1), asked.at(-1) === String(holder!.port)));
  asked.length = 0;
  await direct!.increment(key, 1, { copies: 2 });
  t.is(await direct!.get(key), 2);
  for (let i = 0; i < 2; i++) t.is(await plain!.get(key), 2);
  t.deepEqual(asked.map(Number), [holder!.port, holder!.port, nodes[0]!.port, nodes[0]!.port]);
  await holder!.stop();
  t.is(await direct!.get(key), 2);
});

test.serial("forwarding uses the cluster key, TLS and the peer port, and the routes name the ports for clients", async (t) => {
  const [ports, peerPorts] = [await freePorts(2), await freePorts(2)];
  const secrets = { clusterKeyFile: await clusterKeyFile(t), tls: (await certificatesFor(t, ["localhost"])).paths("localhost") };
  const peers = peerPorts.map((port) => `https://localhost:${port}`);
  const nodes = await Promise.all(
    ports.map((port, at) => startTestNode(t, { ...RING, ...PATIENT, ...secrets, copies: 1, port, peerPort: peerPorts[at]!, peers })),
  );
  const tags = Array.from({ length: 40 }, (_, i) => `{${i}-key}`);
  const isShared = () => nodes.every((node) => tags.some((tag) => !isHolder(node, tag)) && tags.some((tag) => isHolder(node, tag)));
  await until("the nodes share the partitions", isShared, nodes);
  await nodes[0]!.keys.write(tags.map((tag) => put(tag)));
  t.is((await nodes[1]!.keys.list({ limit: 100 })).entries.length, 40);
  t.like(await nodes[1]!.keys.holders(tagAwayFrom(nodes[1]!)), [{ name: nodes[0]!.name }]);

  const dispatcher = new Agent({ connect: { ca: await readFile(secrets.tls.ca, "utf8") } });
  t.teardown(() => dispatcher.destroy());
  const routes = await request(`https://localhost:${ports[0]}/v1/ring/routes`, { dispatcher });
  t.like(await routes.body.json(), { nodes: ports.map((port) => ({ url: `https://localhost:${port}` })) });
  const unsigned = (port: number) => request(`https://localhost:${port}${FORWARD_PATH}`, { method: "POST", body: "", dispatcher });
  t.deepEqual([(await unsigned(peerPorts[0]!)).statusCode, (await unsigned(ports[0]!)).statusCode], [401, 403]);
});

test.serial("a node never forwards a forwarded call, and rejects one that is malformed or meant for another node", async (t) => {
  const [node, other] = await startRing(t, 2, () => ({ ...PATIENT, copies: 1 }));
  const to = Buffer.from((await send(node!.url, "GET", "/livez")).headers["concord-node"] as string, "hex").toString("latin1");
  const post = (body: Uint8Array) =>
    send(node!.url, "POST", FORWARD_PATH, { body, headers: { "content-type": "application/octet-stream" } });
  const writeOf = (operation: object) => ({ method: "write", operations: [operation], options: {} });
  const [away, here] = [tagAwayFrom(node!), tagAwayFrom(other!)];
  for (const message of [
    { to, calls: [writeOf(put(away))] },
    { to: "another", calls: [writeOf(put(here))] },
  ])
    t.like(decode((await post(encode(message))).bytes), [{ error: { code: "elsewhere" } }]);
  const whole = encode({ to, calls: [writeOf(put(here))] });
  for (const body of [Buffer.from("x"), whole.subarray(0, -1), encode({ to, calls: [writeOf({ key: here, value: 5 })] }), encode(null)])
    t.is((await post(body)).status, 400);
  t.is((await node!.keys.count({})).count, 0);
});
