/** Access control for each route, over real sockets. Remote client addresses are simulated. */
import test from "ava";
import { createAccess } from "../../../lib/api/http/access.ts";
import { createHono } from "../../../lib/api/http/io/context.ts";
import { readClusterKeys } from "../../../lib/net/auth/cluster-key.ts";
import { SigningSession, type SignedResponse } from "../../../lib/net/auth/signing-session.ts";
import { LEVEL } from "../../../lib/core/wire/extras.ts";
import { encodeFrame } from "../../../lib/core/wire/frame.ts";
import { entryAt } from "../../../lib/core/data/layout.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { send } from "../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { clusterKeyFile, READ_TOKEN, secretFile, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";
import { damage } from "../../support/stores.ts";

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const PAIR = '{"key":"k","value":1}';
const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
const PING = encodeFrame({ kind: "ping", exchange: 7, name: "a", address: "", instance: "iiiiiiii", summary, extras: { level: LEVEL } });

const routes: readonly (readonly [method: string, path: string, body: string | undefined, need: "read" | "write"])[] = [
  ["GET", "/store", undefined, "read"],
  ["HEAD", "/store", undefined, "read"],
  ["GET", "/store/key?key=k", undefined, "read"],
  ["GET", "/store/key", '{"key":"k"}', "read"],
  ["GET", "/store/hash", undefined, "read"],
  ["GET", "/status", undefined, "read"],
  ["POST", "/store", PAIR, "write"],
  ["POST", "/replicate", PAIR, "write"],
  ["GET", "/v1/kv/k", undefined, "read"],
  ["HEAD", "/v1/kv/k", undefined, "read"],
  ["GET", "/v1/kv", undefined, "read"],
  ["GET", "/key/k", undefined, "read"],
  ["POST", "/v1/read", '{"keys":["k"]}', "read"],
  ["PUT", "/v1/kv/k", "1", "write"],
  ["POST", "/v1/kv/k/touch?ttl=9", undefined, "write"],
  ["POST", "/v1/batch", '{"operations":[{"op":"put","key":"k","value":1}]}', "write"],
  ["DELETE", "/store/key?key=k", undefined, "write"],
  ["DELETE", "/v1/kv?prefix=k", undefined, "write"],
];

test("with tokens, every route requires one, and a read-only token cannot write", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const { url } = node;
  await send(url, "POST", "/store", { body: PAIR, headers: bearer(WRITE_TOKEN) });
  for (const [method, path, body, need] of routes) {
    const what = `${method} ${path}`;
    const ask = async (headers: Record<string, string>) => send(url, method, path, { body, headers });
    const none = await ask({});
    t.deepEqual([none.status, none.headers["www-authenticate"]], [401, 'Bearer realm="concord"'], what);
    t.is(none.headers["content-type"], path.startsWith("/v1/") ? "application/problem+json" : "application/json", what);
    for (const wrong of ["Bearer x", `Bearer ${READ_TOKEN}x`, `Basic ${READ_TOKEN}`, READ_TOKEN, "Bearer", `Bearer  `]) {
      t.is((await ask({ authorization: wrong })).status, 401, `${what} ${wrong}`);
    }
    t.is((await ask(bearer(READ_TOKEN))).status, need === "read" ? 200 : 403, what);
    t.is((await ask({ authorization: `bearer ${WRITE_TOKEN}` })).status, 200, what);
  }
  t.is((await send(url, "GET", "/ping")).text, '{"message":"pong"}');
  for (const path of ["/livez", "/readyz", "/client.js", "/docs", "/openapi.json"]) t.not((await send(url, "GET", path)).status, 401, path);
  t.is((await send(url, "GET", "/ping", { headers: { authorization: "Bearer nonsense" } })).status, 200);
});

test("token errors follow RFC 6750", async (t) => {
  const { url } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const challengeFor = async (headers: Record<string, string>) => {
    const answer = await send(url, "PUT", "/v1/kv/k", { body: "1", headers });
    return [answer.status, answer.headers["www-authenticate"]];
  };
  t.deepEqual(await challengeFor({}), [401, 'Bearer realm="concord"'], "no error code without a token");
  t.deepEqual(await challengeFor(bearer(`${READ_TOKEN}x`)), [401, 'Bearer realm="concord", error="invalid_token"']);
  t.deepEqual(await challengeFor(bearer(READ_TOKEN)), [403, 'Bearer realm="concord", error="insufficient_scope", scope="rw"']);
});

test("a metrics token can read status and metrics, but no data", async (t) => {
  const file = await secretFile(t, `metrics ${READ_TOKEN}\n`);
  const { url } = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: file });
  const ask = (path: string) => send(url, "GET", path, { headers: bearer(READ_TOKEN) });
  for (const path of ["/metrics", "/status", "/v1/cluster", "/readyz"]) t.is((await ask(path)).status, 200, path);
  for (const path of ["/store", "/v1/kv/k", "/store/hash", "/v1/watch", "/v1/events"]) {
    const { status, headers } = await ask(path);
    t.deepEqual([status, headers["www-authenticate"]], [403, 'Bearer realm="concord", error="insufficient_scope", scope="ro"'], path);
  }
});

test("unknown routes require write access", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  for (const [method, path] of [
    ["PUT", "/v9/keys/k"],
    ["PATCH", "/store"],
    ["POST", "/ping"],
    ["OPTIONS", "/store"],
    ["POST", "/"],
    ["GET", "/ping/../store"],
    ["GET", "//store"],
  ] as const) {
    t.is((await send(node.url, method, path)).status, 401, `${method} ${path}`);
    t.is((await send(node.url, method, path, { headers: bearer(READ_TOKEN) })).status, method === "GET" ? 404 : 403, `${method} ${path}`);
  }
});

test("a read-only token cannot start a repair", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  for (const path of ["/repair?peer=x", "/repair?peer=x&dryRun=true"]) {
    t.is((await send(node.url, "POST", path)).status, 401);
    t.is((await send(node.url, "POST", path, { headers: bearer(READ_TOKEN) })).status, 403);
    t.regex((await send(node.url, "POST", path, { headers: bearer(WRITE_TOKEN) })).text, /is not a peer of this node/);
  }
});

test("a rejected write stores nothing, and its body is not parsed", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const large = `{"key":"k","value":"${"x".repeat(3_000_000)}"}`;
  for (const body of [PAIR, "no JSON", large]) {
    const { status, json } = await send(node.url, "POST", "/store", { body });
    t.deepEqual([status, json.error], [401, "a token is needed here: Authorization: Bearer TOKEN"]);
  }
  t.is(node.kv.status().keys, 0);
});

/** A minimal peer that signs with this key file. */
function peerOf(
  node: TestNode,
  path: string,
): (sent: {
  method?: string;
  path?: string;
  body?: string | Uint8Array;
  from?: string;
  type?: string;
  tamper?: boolean;
}) => Promise<SignedResponse> {
  const keys = readClusterKeys(path);
  const session = new SigningSession(() => keys);
  return ({ method = "POST", path: target = "/peer", body, from = "", type = "application/octet-stream", tamper = false }) =>
    session.exchange({ method, path: target, from }, body, async (line, bytes, authorization) => {
      const headers = { "content-type": type, authorization, ...(line.from !== "" && { from: line.from }) };
      const changed = tamper && bytes !== undefined ? Buffer.from(bytes).fill("x", 0, 1) : bytes;
      const answer = await send(node.url, line.method, line.path, { body: changed, headers });
      return { status: answer.status, body: answer.bytes, seal: String(answer.headers["authentication-info"] ?? "") };
    });
}

test("peers sign their requests, and every response to them is signed", async (t) => {
  const key = await clusterKeyFile(t);
  const node = await startTestNode(t, { clusterKeyFile: key, tokenFile: await tokenFile(t) });
  const ask = peerOf(node, key);
  t.is((await ask({ body: PING })).status, 200);
  t.is((await ask({ body: encodeFrame({ kind: "push-ack", exchange: 7, accepted: true }) })).status, 400, "an unsolicited reply");
  t.is((await ask({ body: PING.subarray(1) })).status, 400, "an invalid frame");
  t.is((await ask({ body: PING, type: "text/plain" })).status, 415);
  t.is((await ask({ method: "GET" })).status, 405);
  t.is((await ask({ path: "/replicate", body: PAIR, type: "application/json" })).status, 200);
  t.truthy(node.kv.get("k"));
  t.is((await ask({ path: "/replicate", body: "no JSON" })).status, 400);
});

test("a body that does not match its signature is rejected", async (t) => {
  const key = await clusterKeyFile(t);
  const node = await startTestNode(t, { clusterKeyFile: key });
  const ask = peerOf(node, key);
  // The last body arrives in several chunks.
  const long = JSON.stringify({ key: "k", value: "x".repeat(200_000) });
  for (const [path, sent] of [
    ["/peer", PING],
    ["/replicate", PAIR],
    ["/replicate", long],
  ] as const) {
    const { status, body } = await ask({ path, body: sent, tamper: true });
    t.deepEqual([status, Buffer.from(body).toString()], [400, '{"error":"the body is not the one that was signed"}'], path);
  }
  t.is(node.kv.status().keys, 0);
});

test("unsigned requests and client tokens are rejected on the peer route", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const octets = { "content-type": "application/octet-stream" };
  for (const headers of [octets, { ...octets, ...bearer(WRITE_TOKEN) }]) {
    const { status, json, headers: got } = await send(node.url, "POST", "/peer", { body: PING, headers });
    t.deepEqual([status, got["www-authenticate"]], [401, 'Concord realm="concord"']);
    t.is(json.error, "peers sign with the cluster key here: start the peer with --cluster-key-file");
  }
  await t.throwsAsync(peerOf(node, await clusterKeyFile(t))({ body: PING }), { message: "it does not know this node's cluster key" });
  const { access } = (await send(node.url, "GET", "/status", { headers: bearer(READ_TOKEN) })).json;
  t.deepEqual(access, { clusterKeys: 1, clients: "token", refused: 3 });
  t.deepEqual(
    node.lines,
    ["a request from 127.0.0.1 was refused: peers sign with the cluster key here: start the peer with --cluster-key-file"],
    "one line a minute",
  );
});

test("with a cluster key and no tokens, only local clients are served", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t) });
  t.is((await send(node.url, "POST", "/store", { body: PAIR })).status, 200);

  const denials: string[] = [];
  const options = {
    verifier: undefined,
    tokens: () => undefined,
    certificates: false,
    ownMachine: { names: new Set(["n1.example.org"]), addresses: () => new Set(["192.0.2.7", "2001:db8::7", "fe80::7"]) },
    onDenied: (from: string) => void denials.push(from),
  };
  const answerTo = async (clients: "this machine" | "anybody", remoteAddress: string | undefined, more: object = {}) => {
    const incoming = { method: "GET", url: "/store", headers: {}, httpVersion: "1.1", socket: { remoteAddress }, ...more };
    const app = createHono().use(createAccess({ ...options, clients }).authorize({ routesOfPath: [] }), async (c) => c.text("fine"));
    const response = await app.request("/store", {}, { incoming, outgoing: {} });
    return { status: response.status, body: await response.text() };
  };
  const statusFor = async (...given: Parameters<typeof answerTo>): Promise<number> => (await answerTo(...given)).status;
  for (const local of ["127.0.0.1", "127.8.8.8", "::1", "::ffff:127.0.0.1"]) t.is(await statusFor("this machine", local), 200, local);
  for (const far of ["10.0.0.7", "::ffff:10.0.0.7", "fe80::1", "::ffff:a7f:1", "localhost.example.org", "127.evil.org", undefined]) {
    t.is(await statusFor("this machine", far), 403, far);
    t.is(await statusFor("anybody", far), 200, far);
  }
  t.is(denials.length, 7);
  for (const name of ["forwarded", "x-forwarded-for"]) {
    const forwarded = await answerTo("this machine", "127.0.0.1", { headers: { [name]: "198.51.100.9" } });
    t.is(forwarded.status, 403, "forwarded by a local proxy");
  }

  for (const own of ["192.0.2.7", "::ffff:192.0.2.7", "2001:db8::7", "fe80::7%eth0"]) {
    for (const host of ["192.0.2.7:8001", "[2001:db8::7]", "localhost:8001", "N1.example.org:8001"])
      t.is(await statusFor("this machine", own, { headers: { host } }), 200, `${own} ${host}`);
    const strange = await answerTo("this machine", own, { headers: { host: "evil.example:8001" } });
    t.is(strange.status, 403, "DNS rebinding");
    t.regex(strange.body, /use localhost, an IP address/);
    for (const name of ["forwarded", "via", "x-forwarded-for", "x-forwarded-proto", "x-real-ip"]) {
      const forwarded = await answerTo("this machine", own, { headers: { host: "192.0.2.7", [name]: "198.51.100.9" } });
      t.is(forwarded.status, 403, name);
      t.regex(forwarded.body, /a proxy has forwarded this request: start it with --token-file=FILE/);
    }
    t.is(await statusFor("this machine", own, { httpVersion: "1.0" }), 403, "nginx uses HTTP/1.0 for upstream requests");
  }
  t.regex((await answerTo("this machine", "198.51.100.9")).body, /start it with --token-file=FILE .*Authorization: Bearer TOKEN/);
});

test("without a key, tokens and TLS, no credentials are needed", async (t) => {
  const node = await startTestNode(t);
  for (const [method, path, body] of routes) {
    t.is(
      (await send(node.url, method, path, { body, headers: { authorization: "Bearer x" } })).status,
      method === "GET" && path.startsWith("/store/key") ? 404 : 200,
    );
  }
  t.is((await send(node.url, "GET", "/status")).json.access, undefined);
});

test("a metrics token sees no key's name in a status", async (t) => {
  const storage = createMemoryStorage();
  const file = await secretFile(t, `metrics ${READ_TOKEN}\nrw ${WRITE_TOKEN}\n`);
  const node = await startTestNode(t, { storage, clusterKeyFile: await clusterKeyFile(t), tokenFile: file });
  await node.command("SET session:SECRET 1");
  damage(storage, entryAt("session:SECRET"), 50);
  node.kv.scrub();
  await until("the loss", () => node.kv.status().scrub.waiting === 1, [node]);
  for (const path of ["/status", "/v1/cluster"]) {
    t.regex((await send(node.url, "GET", path, { headers: bearer(WRITE_TOKEN) })).text, /SECRET/);
    t.regex((await send(node.url, "GET", path, { headers: bearer(READ_TOKEN) })).text, /^(?!.*SECRET).*"waiting":1/s);
  }
});
