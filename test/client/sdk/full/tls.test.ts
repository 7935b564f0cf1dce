/** Each mistake with TLS gets an error that names its cure, in the client and on the command line. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { duplexPair } from "node:stream";
import { createServer as createTlsServer, setDefaultCACertificates } from "node:tls";
import { promisify } from "node:util";
import test from "ava";
import { status } from "../../../../cmd/commands/status.ts";
import type { ClientError } from "../../../../lib/client/sdk/connect.ts";
import { createHttp } from "../../../../lib/client/sdk/http.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { connectHttp2 } from "../../../support/http2.ts";
import { ROOT } from "../../../support/launch.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { connect, PATIENCE_MS } from "../../../support/patience.ts";
import { serveDuring } from "../../../support/ports.ts";
import { openProxy } from "../../../support/proxy.ts";
import { certificatesFor } from "../../../support/secrets.ts";

test("an unknown CA, another name and the wrong scheme each name their cure, and the cures work", async (t) => {
  const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const other = (await certificatesFor(t, ["n1.example.org"])).paths("n1.example.org");
  const [node, misnamed, plain] = [await startTestNode(t, { tls }), await startTestNode(t, { tls: other }), await startTestNode(t)];
  const [secure, withoutTls] = [`https://localhost:${node.port}`, `https://localhost:${plain.port}`];
  const errorAt = (url: string) => t.throwsAsync<any>(connect(url).put("k", 1)) as Promise<ClientError>; // eslint-disable-line @typescript-eslint/no-explicit-any -- narrowed here
  const untrusted = await errorAt(secure);
  t.regex(untrusted.message, /NODE_EXTRA_CA_CERTS=/);
  t.false(untrusted.mayBeStored);
  t.regex((await errorAt(withoutTls)).message, /use http:\/\//);
  t.regex((await errorAt(`http://localhost:${node.port}`)).hint!, /use https:\/\//);

  const failureOf = async (url: string, ...flags: string[]) => (await runCommand(status, [`--node=${url}`, ...flags])).failure;
  t.regex(await failureOf(`http://localhost:${node.port}`), /pass --node=https:\/\/localhost:\d+ --tls-ca=/);
  t.regex(await failureOf(secure), /pass the CA certificate with --tls-ca$/);
  t.regex(await failureOf(secure, `--tls-ca=${other.ca}`), /pass the ca\.crt that signed it/);
  t.regex(await failureOf(`https://localhost:${misnamed.port}`, `--tls-ca=${other.ca}`), /concord certs --hosts=/);
  t.regex(await failureOf(withoutTls), /use http:\/\//);
  t.is(await failureOf(secure, `--tls-ca=${tls.ca}`), "");

  const program = `import("./lib/client/sdk/connect.ts").then(({ connect }) => connect("${secure}").put("k", 1))`;
  await promisify(execFile)(process.execPath, ["-e", program], {
    cwd: ROOT,
    env: { ...process.env, NODE_EXTRA_CA_CERTS: tls.ca },
  });
  t.truthy(node.kv.get("k"));
});

test("a connection that has died silently fails one write, and the next takes a new one", async (t) => {
  const tls = (await certificatesFor(t, ["localhost"])).paths("localhost");
  setDefaultCACertificates([readFileSync(tls.ca, "utf8")]);
  const proxy = await openProxy(t, (await startTestNode(t, { tls })).port);
  const store = connect(`https://localhost:${proxy.port}`);
  await store.put("k", 1);
  await store.status();
  const dead = proxy.connections;
  for (const connection of dead) connection.fault = { kind: "silent" };
  // The client aborts a request at its timeout in the same way.
  for (const _ of dead) await t.throwsAsync(store.put("k", 2, { signal: AbortSignal.timeout(300) }), { name: "TimeoutError" });
  await store.put("k", 3);
  t.is(await store.get("k"), 3);
});

test("over HTTP/2, a body of 1 MB needs no round trip", async (t) => {
  const node = await startTestNode(t);
  const proxy = await openProxy(t, node.port);
  const { request } = await connectHttp2(t, proxy.url);
  await request("GET", "/livez");
  proxy.begin({ kind: "drop responses" });
  request("PUT", "/v1/kv/large", { body: new Uint8Array(1_000_000) }).catch(() => undefined);
  await until("the value is stored", () => node.kv.get("large") !== undefined);
  t.is(node.kv.get("large")!.value.length, 1_000_000);
});

test("plain bytes in place of the response leave the outcome unknown", async (t) => {
  const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const secure = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) });
  // A relay, because a TLS socket takes over the connection below it.
  const server = createServer((socket) => {
    const [outer, inner] = duplexPair();
    socket.on("error", () => undefined).pipe(outer);
    outer.pipe(socket);
    secure.once("secureConnection", (tls) =>
      tls.on("error", () => undefined).once("data", () => socket.end("HTTP/1.1 502 Bad Gateway\r\n\r\n")),
    );
    secure.emit("connection", inner);
  });
  const url = `https://localhost:${await serveDuring(t, server)}`;
  const http = createHttp({ ca: readFileSync(ca, "utf8"), idleTimeoutMs: PATIENCE_MS });
  t.teardown(() => http.close());
  await t.throwsAsync(connect({ nodes: [url], fetch: http.fetch }).put("k", 1), { message: /broke after its TLS handshake/ });

  const program = `import("./lib/client/sdk/connect.ts").then(({ connect }) => connect("${url}").put("k", 1)).catch((e) => console.log(e.mayBeStored))`;
  const options = { cwd: ROOT, env: { ...process.env, NODE_EXTRA_CA_CERTS: ca } };
  t.is((await promisify(execFile)(process.execPath, ["-e", program], options)).stdout, "true\n");
});
