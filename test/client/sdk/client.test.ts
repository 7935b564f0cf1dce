import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import test, { type ExecutionContext } from "ava";
import { startTimedNode } from "../../support/nodes.ts";
import { createClient, type Client } from "../../support/patience.ts";
import { ClientError } from "../../../lib/client/sdk/error.ts";

async function clientOfNode(t: ExecutionContext): Promise<Client> {
  const node = await startTimedNode(t, { log: { silent: true } });
  const client = createClient({ node: `http://127.0.0.1:${node.port}` });
  t.teardown(() => client.close());
  return client;
}

/** A client for a stub server with this request handler. */
async function clientOf(t: ExecutionContext, listener: RequestListener, timeoutMs = 60_000): Promise<Client> {
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const client = createClient({ node: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, timeoutMs });
  t.teardown(() => {
    client.close();
    server.closeAllConnections();
    server.close();
  });
  return client;
}

const failure = (code: string, message: RegExp): { instanceOf: typeof ClientError; code: string; message: RegExp } => ({
  instanceOf: ClientError,
  code,
  message,
});

test("values are available parsed and as exact JSON text", async (t) => {
  const client = await clientOfNode(t);
  t.is(await client.get("k"), undefined);
  await client.put("k", { a: [1, null, "é\u{1f600}"] });
  t.deepEqual(await client.get("k"), { a: [1, null, "é\u{1f600}"] });
  await client.putText("n", "9007199254740993");
  t.is((await client.read("n"))?.text, "9007199254740993");
  t.like(await t.throwsAsync(client.put("", 1)), { status: 400 });
  t.true(await client.delete("k"));
  t.false(await client.delete("k"));
  t.regex(await client.hash(), /^[0-9a-f]+$/);
  const status = await client.status();
  t.is(status.keys, 1);
  t.is(status.hash, await client.hash());
});

test("entries streams all keys in order, across several chunks", async (t) => {
  const client = await clientOfNode(t);
  const value = "x".repeat(2_000);
  await Promise.all(Array.from({ length: 300 }, (_, i) => client.put(`k${String(i).padStart(3, "0")}`, value)));
  const keys: string[] = [];
  for await (const { key, text } of client.entries()) {
    keys.push(key);
    t.is(text.length, 2_002);
  }
  t.deepEqual(keys, [...keys].sort());
  t.is(keys.length, 300);
  for await (const { key } of client.entries()) {
    t.is(key, "k000");
    break;
  }
  t.is((await client.status()).keys, 300, "an abandoned listing does not block other requests");
});

test("a server that is not a node is distinguished from a missing key", async (t) => {
  const client = await clientOf(t, (_incoming, outgoing) => outgoing.writeHead(404).end("<h1>Not found</h1>"));
  const notANode = failure("not-a-node", /^the server at http:\/\/127\.0\.0\.1:\d+ is not a Concord node/);
  await t.throwsAsync(client.get("k"), notANode);
  await t.throwsAsync(client.delete("k"), notANode);
  await t.throwsAsync(client.status(), notANode);
  await t.throwsAsync(client.entries()[Symbol.asyncIterator]().next(), notANode);
  const liar = await clientOf(t, (_incoming, outgoing) => outgoing.end("[]"));
  await t.throwsAsync(liar.get("k"), notANode);
  await t.throwsAsync(liar.repair("peer"), notANode);
});

test("a proxy's error page is reported with its status, and not blamed on the node", async (t) => {
  for (const [status, advice] of Object.entries({ 413: "client_max_body_size", 502: "the node behind it is down" })) {
    const client = await clientOf(t, (_incoming, outgoing) => outgoing.writeHead(Number(status)).end("<html>nginx</html>"));
    await t.throwsAsync(client.get("k"), { message: new RegExp(`answered ${status}: a proxy may have sent that.*${advice}`) });
  }
});

test("an error has the node's status and its own words", async (t) => {
  const client = await clientOf(t, (_incoming, outgoing) => outgoing.writeHead(413).end('{"error":"because"}'));
  const error = await t.throwsAsync(client.put("k", 1), failure("refused", /^http:\/\/127\.0\.0\.1:\d+ refused: because$/));
  t.like(error, { status: 413, detail: "because" });
});

test("the idle timeout applies before and during a response", async (t) => {
  const silent = await clientOf(t, () => undefined, 100);
  await t.throwsAsync(silent.get("k"), failure("timeout", /^no node answers at .* \(no response within 0\.1 s\)$/));
  // Long enough for the first chunk to arrive on a busy machine.
  const halting = await clientOf(t, (_incoming, outgoing) => void outgoing.write('[{"key":"a","value":1},{"key"'), 2_000);
  const keys: string[] = [];
  await t.throwsAsync(
    async () => {
      for await (const { key } of halting.entries()) keys.push(key);
    },
    failure("timeout", /no response within/),
  );
  t.deepEqual(keys, ["a"]);
});

test("after a keep-alive connection is closed, a read is retried but a write is not", async (t) => {
  let requests = 0;
  const client = await clientOf(t, (incoming, outgoing) => {
    requests++;
    incoming.resume();
    // Close the connection on its second request.
    const { socket } = incoming as typeof incoming & { socket: { used?: boolean } };
    if (socket.used === true) socket.destroy();
    else outgoing.writeHead(200, { "content-type": "application/json", "concord-token": "t" }).end("1");
    socket.used = true;
  });
  t.is(await client.get("k"), 1);
  t.is(await client.get("k"), 1);
  t.is(requests, 3);
  await t.throwsAsync(client.put("k", 2), failure("unreachable", /connection reset|socket hang up/));
  t.is(requests, 4);
});

test("a read survives the closing of its connection and of its first retry, as when a primary yields, but not a third", async (t) => {
  let toClose = 2;
  const client = await clientOf(t, (incoming, outgoing) => {
    if (toClose-- > 0) incoming.socket.destroy();
    else outgoing.writeHead(200, { "content-type": "application/json", "concord-token": "t" }).end("1");
  });
  t.is(await client.get("k"), 1);
  toClose = 4;
  await t.throwsAsync(client.get("k"), failure("unreachable", /connection reset|socket hang up/));
  t.is(toClose, 1);
});

test("an invalid node URL is rejected before anything is sent", (t) => {
  for (const node of ["localhost:8001", "ftp://localhost:8001", "http://localhost:8001/store", "http://u:p@localhost", ""]) {
    t.throws(() => createClient({ node }), failure("invalid", /is not the URL of a node, such as/), node);
  }
});

test("put, get, list and delete work on a node that has only the base protocol", async (t) => {
  const data = new Map<string, string>([["a", "[1.0, 2]"]]);
  const client = await clientOf(t, (incoming, outgoing) => {
    const { pathname, searchParams } = new URL(incoming.url!, "http://node");
    const key = searchParams.get("key") ?? "";
    const route = `${incoming.method} ${pathname}`;
    const isKnown = data.has(key);
    if (route === "GET /store") outgoing.end(`[${Array.from(data, ([name, text]) => `{"key":"${name}","value":${text}}`).join(", ")}]`);
    else if (pathname !== "/store/key") outgoing.writeHead(404).end('{"error":"not found"}');
    else if (!isKnown) outgoing.writeHead(404).end('{"error":"Key not found"}');
    else outgoing.end(incoming.method === "DELETE" ? String(data.delete(key)) : `{"value":${data.get(key)}}`);
  });
  t.is(await client.get("b"), undefined);
  const entries: unknown[] = [];
  for await (const entry of client.entries()) entries.push(entry);
  t.deepEqual(entries, [{ key: "a", text: "[1.0,2]" }]);
  t.deepEqual([await client.delete("a"), await client.delete("a")], [true, false]);
});
