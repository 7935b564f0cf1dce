/** Complete nodes with keys and tokens: who is admitted, reloading at run time, and that secrets never leak. */
import { writeFileSync } from "node:fs";
import { appendFile, chmod, readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connect, type AddressInfo } from "node:net";
import test, { type ExecutionContext } from "ava";
import { createClusterKey } from "../../lib/net/auth/cluster-key.ts";
import { checkOptions } from "../../lib/server/options.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { send } from "../support/http.ts";
import { startCluster, startTestNode as startNode, until, type TestNode } from "../support/nodes.ts";
import { createClient } from "../support/patience.ts";
import { freePorts } from "../support/ports.ts";
import { clusterKeyFile, READ_TOKEN, secretFile, tokenFile, WRITE_TOKEN } from "../support/secrets.ts";
import { compared } from "../support/explained.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";

/** A long timeout, because these tests check the contents of responses and a busy machine can take seconds. */
const startTestNode = (t: ExecutionContext, options: Partial<ServeOptions> = {}) =>
  startNode(t, { timeoutMs: 20_000, reloadEveryMs: 50, ...options });

const allUp = (nodes: readonly TestNode[]) => () => nodes.every(({ lines }) => lines.includes("All peers are up"));
const logged = (node: TestNode, line: RegExp) => () => node.lines.some((each) => line.test(each));

test("three nodes with the same key replicate a write, also with ?w=3", async (t) => {
  const options = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) };
  const nodes = await startCluster(t, 3, options);
  await until("all are up", allUp(nodes), nodes);
  const client = createClient({ node: nodes[0]!.url, token: WRITE_TOKEN });
  t.teardown(() => client.close());
  await client.put("hello", "world");
  const headers = { authorization: `Bearer ${WRITE_TOKEN}` };
  const { json } = await send(nodes[1]!.url, "POST", "/store?w=3", { body: '{"key":"k","value":2}', headers });
  t.is(json.copies, 3);
  for (const node of nodes) await until("the write has arrived", () => node.kv.get("hello") !== undefined, nodes);
  const reader = createClient({ node: nodes[2]!.url, token: READ_TOKEN });
  t.teardown(() => reader.close());
  t.is(await reader.get("hello"), "world");
  await t.throwsAsync(reader.put("hello", 2), {
    instanceOf: ClientError,
    code: "not-allowed",
    message: /refused: this token is read-only: /,
  });
});

/** Starts two nodes that list each other. Returns what each one logs about the other. */
async function meeting(
  t: ExecutionContext,
  first: Partial<ServeOptions>,
  second: Partial<ServeOptions>,
): Promise<readonly [string, string]> {
  const ports = await freePorts(2);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const a = await startTestNode(t, { ...first, port: ports[0]!, peers });
  const b = await startTestNode(t, { ...second, port: ports[1]!, peers });
  await a.kv.write([{ key: "secret", value: Buffer.from("1") }]);
  const judged = (node: TestNode) =>
    node.lines.filter((line) => /^Peer .* is /.test(line) && !line.includes("connection refused")).length > 0;
  await until("they have met", () => judged(a) && judged(b), [a, b]);
  t.is(b.kv.get("secret"), undefined);
  const lineOf = (node: TestNode): string =>
    node.lines.filter((line) => /^Peer .* is /.test(line) && !line.includes("refused")).at(-1) ?? "";
  return [lineOf(a).replace(/^Peer \S+ /, ""), lineOf(b).replace(/^Peer \S+ /, "")];
}

test("a node without the key, or with another key, is rejected in both directions", async (t) => {
  const key = await clusterKeyFile(t);
  t.deepEqual(await meeting(t, { clusterKeyFile: key }, {}), [
    "is down: it answered 400, not signed with the cluster key: it belongs to another cluster, or runs without the key",
    "is down: it answered 401: peers sign with the cluster key here: start the peer with --cluster-key-file",
  ]);
  const stranger = "is down: it does not know this node's cluster key";
  t.deepEqual(await meeting(t, { clusterKeyFile: key }, { clusterKeyFile: await clusterKeyFile(t) }), [stranger, stranger]);
});

test("a node with a key rejects a base-protocol node", async (t) => {
  const requests: string[] = [];
  const base = createServer((incoming, outgoing) => {
    requests.push(`${incoming.method} ${incoming.url}`);
    outgoing.writeHead(incoming.url === "/peer" ? 404 : 200).end('{"message":"pong"}');
  });
  await new Promise<void>((resolve) => base.listen(0, "localhost", resolve));
  t.teardown(() => base.close());
  t.teardown(() => base.closeAllConnections());
  const url = `http://localhost:${(base.address() as AddressInfo).port}`;
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), peers: [url] });
  await until("the rejection is logged", () => node.lines.length > 0, [node]);
  t.deepEqual(node.lines, [
    `Peer ${url} is down: it answered 404, not signed with the cluster key: it belongs to another cluster, or runs without the key`,
  ]);
  t.deepEqual([...new Set(requests)], ["POST /peer"], "the base-protocol node receives no pairs");
});

test("the key can be rotated while the nodes run", async (t) => {
  const [old, young] = [createClusterKey(), createClusterKey()];
  const files = await Promise.all([secretFile(t, `${old}\n`), secretFile(t, `${old}\n`)]);
  const ports = await freePorts(2);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const nodes = await Promise.all(ports.map((port, i) => startTestNode(t, { port, peers, clusterKeyFile: files[i] })));
  await until("both are up", allUp(nodes), nodes);
  for (const [i, text] of [`${old}\n${young}\n`, `${young}\n${old}\n`, `${young}\n`].entries()) {
    for (const file of files) writeFileSync(file, text);
    const hasReloaded = (node: TestNode) => node.lines.filter((line) => line === "the cluster key has changed and was reloaded").length > i;
    await until("the key is reloaded", () => nodes.every(hasReloaded), nodes);
  }
  // On a busy machine, a node may time out for an unrelated reason.
  t.deepEqual(
    nodes.flatMap(({ lines }) => lines.filter((line) => /is down: .*\bkey\b/.test(line))),
    [],
  );
  const third = await startTestNode(t, { peers, clusterKeyFile: await secretFile(t, `${young}\n`) });
  await until("a node with the new key is admitted", () => third.lines.includes("All peers are up"), [...nodes, third]);
});

test("tokens are reloaded at run time, and an invalid file is logged once and ignored", async (t) => {
  const [keys, file] = [await clusterKeyFile(t), await tokenFile(t)];
  const node = await startTestNode(t, { clusterKeyFile: keys, tokenFile: file });
  const statusFor = async (token: string) =>
    (await send(node.url, "GET", "/store", { headers: { authorization: `Bearer ${token}` } })).status;
  t.is(await statusFor("a-token-of-tomorrow"), 401);
  await appendFile(file, "ro a-token-of-tomorrow\n");
  await until("the tokens are reloaded", logged(node, /^the token file has changed and was reloaded$/));
  t.is(await statusFor("a-token-of-tomorrow"), 200);
  await chmod(file, 0o666);
  await until("the invalid file is logged", logged(node, /other users: run chmod 600 .*; the token file was not reloaded$/));
  const { json } = await send(node.url, "GET", "/status", { headers: { authorization: `Bearer ${READ_TOKEN}` } });
  t.regex(json.attention[0], /the token file was not reloaded$/);
  t.is(await statusFor("a-token-of-tomorrow"), 200);
  // Both files are polled at the same rate, and a reload takes two polls.
  await appendFile(keys, `${createClusterKey()}\n`);
  await until("later polls", logged(node, /^the cluster key has changed and was reloaded$/));
  t.is(node.lines.filter((line) => line.includes("was not reloaded")).length, 1);
});

test("revoking a token also closes its open streams and subscriptions", async (t) => {
  const file = await tokenFile(t);
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: file });
  const watchAs = async (token: string) => {
    const answer = await fetch(`${node.url}/v1/watch`, { headers: { authorization: `Bearer ${token}` } });
    t.is(answer.status, 200);
    const state = { isOpen: true };
    void answer
      .text()
      .finally(() => (state.isOpen = false))
      .catch(() => undefined);
    return state;
  };
  const [reader, writer] = [await watchAs(READ_TOKEN), await watchAs(WRITE_TOKEN)];
  const redis = connect(node.port, "127.0.0.1");
  let received = "";
  redis.on("data", (chunk: Buffer) => (received += chunk.toString()));
  redis.write(`*2\r\n$4\r\nAUTH\r\n$${READ_TOKEN.length}\r\n${READ_TOKEN}\r\n*2\r\n$9\r\nSUBSCRIBE\r\n$4\r\nnews\r\n`);
  await until("the client is subscribed", () => received.includes("subscribe"));
  writeFileSync(file, `rw ${WRITE_TOKEN}\n`);
  await until("the reader is rejected", () => !reader.isOpen && redis.closed);
  t.regex(received, /-NOAUTH the token has been revoked\r\n$/);
  t.true(writer.isOpen);
  writeFileSync(file, "none\n");
  await until("the writer is rejected", () => !writer.isOpen);
});

test("the cluster key cannot be used as a client token", async (t) => {
  const secret = createClusterKey();
  const options = { clusterKeyFile: await secretFile(t, `${secret}\n`), tokenFile: await secretFile(t, `ro ${secret}\n`) };
  await t.throwsAsync(startTestNode(t, options), {
    code: "invalid",
    message: /contains the cluster key, which would give clients the rights of peers/,
  });
});

test("startup rejects a public interface without a key, tokens without a key, and missing files", async (t) => {
  const refused = (message: RegExp) => ({ instanceOf: ConcordError, code: "invalid", message });
  for (const hostname of ["0.0.0.0", "::", "10.0.0.1", "127.example.org"]) {
    await t.throwsAsync(
      startTestNode(t, { hostname }),
      refused(/would let anyone on that network read and change the data: set a cluster key/),
    );
  }
  await t.throwsAsync(startTestNode(t, { tokenFile: await tokenFile(t) }), refused(/access tokens without a cluster key/));
  await t.throwsAsync(startTestNode(t, { clusterKeyFile: "/no/such/file" }), refused(/there is no such file/));
  const key = await clusterKeyFile(t);
  for (const options of [{ clusterKeyFile: key }, { insecure: true }]) {
    const node = await startTestNode(t, { hostname: "0.0.0.0", address: "http://localhost:1", ...options });
    t.is((await send(`http://127.0.0.1:${node.port}`, "GET", "/ping")).status, 200);
    await node.stop();
  }
});

test("secrets cross a network without TLS only if the operator has said so", async (t) => {
  const base = { port: 0, peers: [], memory: true, clusterKeyFile: "key" };
  const tls = { cert: "crt", key: "key", ca: "ca" };
  const open = { hostname: "10.0.0.1", tokenFile: "tokens" };
  for (const options of [open, { ...open, insecure: true }, { mqtt: "mqtt://me:word@broker" }, { mqtt: "embedded://me:word@0.0.0.0" }]) {
    t.throws(() => checkOptions({ ...base, ...options }), { message: /in clear text: .*(?:--tls-cert|mqtts:).*--clear-text/ });
    t.notThrows(() => checkOptions({ ...base, ...options, clearText: true }));
  }
  const safe = [{ ...open, tls }, { tokenFile: "tokens" }, { mqtt: "mqtts://me:word@broker" }, { mqtt: "mqtt://me:word@localhost" }];
  for (const options of safe) t.notThrows(() => checkOptions({ ...base, ...options }));
  await t.throwsAsync(startTestNode(t, { ...open, hostname: "0.0.0.0", clusterKeyFile: "key" }), { message: /in clear text/ });
});

test("no secret appears in a log line, a response or an error", async (t) => {
  const key = await clusterKeyFile(t);
  const tokens = await tokenFile(t);
  const other = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t) });
  const all: string[] = [];
  const log = { write: (_level: string, line: string) => void all.push(line) };
  const node = await startTestNode(t, { clusterKeyFile: key, tokenFile: tokens, peers: [other.address], log });
  await until("they have refused each other", () => all.some((line) => line.includes("does not know this node's cluster key")), [
    node,
    other,
  ]);
  for (const authorization of [`Bearer ${READ_TOKEN}`, `Bearer ${WRITE_TOKEN}x`, `Basic ${WRITE_TOKEN}`, ""]) {
    for (const [method, path] of [
      ["GET", "/status"],
      ["POST", "/store"],
      ["POST", "/peer"],
      ["GET", `/store/key?token=${READ_TOKEN}`],
    ] as const) {
      all.push((await send(node.url, method, path, { headers: { authorization }, body: "x" })).text);
    }
  }
  const client = createClient({ node: node.url, token: READ_TOKEN });
  t.teardown(() => client.close());
  all.push(String((await t.throwsAsync(client.put("k", 1)))?.stack));
  const keyText = (await readFile(key, "utf8")).trim();
  for (const secret of [keyText, READ_TOKEN, WRITE_TOKEN]) {
    t.deepEqual(
      [...all, ...other.lines].filter((text) => text.includes(secret)),
      [],
    );
  }
  t.true(...compared(all.length, ">", 16));
});

test("with access tokens, a broker must not be a way around them unless the operator says so", async (t) => {
  const guarded = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) };
  await t.throwsAsync(startNode(t, { ...guarded, mqtt: "embedded", mqttBridge: false }), { message: /embedded:\/\/NAME:PASSWORD@/ });
  await t.throwsAsync(startNode(t, { ...guarded, mqtt: "mqtt://127.0.0.1:1" }), { message: /--no-mqtt-bridge, or --mqtt-bridge/ });
});
