/** TLS authentication over real sockets, with valid credentials and each kind of invalid ones. */
import { readFileSync } from "node:fs";
import { copyFileSync, writeFileSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { createServer, request, type RequestOptions } from "node:https";
import { connect as connectPlain, type AddressInfo } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import test, { type ExecutionContext } from "ava";
import { readTlsFiles } from "../../lib/net/auth/tls-files.ts";
import { LEVEL } from "../../lib/core/wire/extras.ts";
import { encodeFrame } from "../../lib/core/wire/frame.ts";
import type { Message, Ping } from "../../lib/core/wire/message.ts";
import { createHttpTransport } from "../../lib/net/transport/http.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { send, sendRaw } from "../support/http.ts";
import { startTestNode as startNode, until, type TestNode } from "../support/nodes.ts";
import { createClient } from "../support/patience.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { certificatesFor, clusterKeyFile, type Certificates } from "../support/secrets.ts";
import { including } from "../support/explained.ts";
import { ClientError } from "../../lib/client/sdk/error.ts";

/** A long timeout, because these tests check the contents of responses and a busy machine can take seconds. */
const startTestNode = (t: ExecutionContext, options: Partial<ServeOptions> = {}) => startNode(t, { timeoutMs: 20_000, ...options });

const DAY_MS = 86_400_000;
const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
const ping: Ping = { kind: "ping", exchange: 7, name: "a", address: "", instance: "iiiiiiii", summary, extras: { level: LEVEL } };

interface Got {
  readonly status: number;
  readonly text: string;
}

function httpsRequest(node: TestNode, options: RequestOptions, body?: Uint8Array): Promise<Got> {
  return new Promise((resolve, reject) => {
    const sent = request({ host: "localhost", port: node.port, agent: false, ...options }, (incoming) => {
      let text = "";
      incoming.setEncoding("latin1").on("data", (chunk: string) => (text += chunk));
      incoming.on("end", () => resolve({ status: incoming.statusCode ?? 0, text }));
    });
    sent.on("error", reject);
    sent.end(body);
  });
}

/** Sends a frame like a peer, with the given certificate. */
function sendFrame(node: TestNode, options: RequestOptions): Promise<Got> {
  const headers = { "content-type": "application/octet-stream" };
  return httpsRequest(node, { method: "POST", path: "/peer", headers, ...options }, encodeFrame(ping));
}

/** The TLS options of a peer with these certificates. */
function peerOf(certificates: Certificates, host = "localhost"): { readonly cert: string; readonly key: string; readonly ca: string } {
  const { cert, key, ca } = certificates.paths(host);
  return { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8"), ca: readFileSync(ca, "utf8") };
}

async function expired(t: ExecutionContext, ca: Certificates): Promise<Certificates> {
  return certificatesFor(t, ["localhost"], { ca, days: 1, nowMs: Date.now() - 3 * DAY_MS });
}

test("a peer is only admitted with a certificate signed by the CA", async (t) => {
  const good = await certificatesFor(t, ["localhost", "n2"]);
  const foreign = await certificatesFor(t, ["localhost"]);
  const node = await startTestNode(t, { tls: good.paths("localhost") });
  t.is(node.url, `https://127.0.0.1:${node.port}`);
  t.is(node.address, `https://localhost:${node.port}`);
  const { ca } = peerOf(good);

  t.is((await sendFrame(node, peerOf(good))).status, 200);
  t.is((await sendFrame(node, peerOf(good, "n2"))).status, 200, "the certificate of any node is accepted");
  const refused: readonly (readonly [what: string, options: RequestOptions, why: RegExp])[] = [
    ["no certificate", { ca }, /CA, but there was none/],
    ["wrong CA, right name", { ...peerOf(foreign), ca }, /the one presented was rejected: UNABLE_TO_VERIFY_LEAF_SIGNATURE/],
    ["expired", { ...peerOf(await expired(t, good)), ca }, /the one presented was rejected: CERT_HAS_EXPIRED/],
  ];
  for (const [what, options, why] of refused) {
    const { status, text } = await sendFrame(node, options);
    t.is(status, 403, what);
    t.regex(text, why, what);
  }
  await t.throwsAsync(sendFrame(node, { ...peerOf(good), maxVersion: "TLSv1.2" }), { message: /alert protocol version/ });
  await t.throwsAsync(send(`http://127.0.0.1:${node.port}`, "GET", "/ping"), { code: "ECONNRESET" });
  t.is(
    (await sendRaw(`http://127.0.0.1:${node.port}`, "GET /store HTTP/1.1\r\nhost: localhost\r\n\r\n").catch(() => ({ text: "" }))).text,
    "",
  );
  t.is((await httpsRequest(node, { ca, path: "/ping" })).text, '{"message":"pong"}');
  t.is((await httpsRequest(node, { ca, path: "/store" })).text, "[]\n", "clients have no certificates");
});

test("session resumption is disabled, because a resumed session presents no certificate", async (t) => {
  const good = await certificatesFor(t, ["localhost"]);
  const node = await startTestNode(t, { tls: good.paths("localhost") });
  const { ca } = peerOf(good);
  const open = (session?: Buffer): Promise<{ socket: TLSSocket; tickets: Buffer[] }> =>
    new Promise((resolve, reject) => {
      const tickets: Buffer[] = [];
      const socket = connect({ port: node.port, host: "localhost", ca, ...(session && { session }) });
      socket.on("session", (ticket: Buffer) => tickets.push(ticket));
      socket.on("error", reject).on("data", () => resolve({ socket, tickets }));
      socket.write("POST /peer HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n");
    });
  const first = await open();
  const again = await open(first.tickets[0] ?? first.socket.getSession());
  t.false(again.socket.isSessionReused());
  for (const { socket } of [first, again]) socket.destroy();
  const resuming = { ca, session: first.tickets[0] ?? first.socket.getSession() } as RequestOptions;
  t.is((await sendFrame(node, resuming)).status, 403);
});

test("a connection without a handshake is closed", async (t) => {
  const good = await certificatesFor(t, ["localhost"]);
  const node = await startTestNode(t, { tls: good.paths("localhost") });
  const socket = connectPlain(node.port, "127.0.0.1");
  t.teardown(() => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    socket.on("close", () => resolve()).on("error", () => undefined);
    setTimeout(() => reject(new Error("the connection is still open")), 20_000).unref();
  });
  t.is((await sendFrame(node, peerOf(good))).status, 200);
});

/** The reason that a node with these certificates reports for the peer at this address. */
async function reasonAt(t: ExecutionContext, url: string, certificates: Certificates): Promise<string> {
  const identity = readTlsFiles(certificates.paths("localhost"));
  const transport = createHttpTransport({ address: "https://localhost:1", timeoutMs: 5_000, tls: () => identity });
  t.teardown(() => transport.close());
  return new Promise((resolve) => {
    transport.attach({
      receive: (_from, message: Message) => resolve(message.kind),
      unreachable: (_to, { why }) => resolve(why),
      sendToBasePeer: () => resolve("it speaks the base protocol"),
    });
    transport.send(url, ping);
  });
}

test("a node only trusts a peer whose certificate is signed by the CA and matches its name", async (t) => {
  const good = await certificatesFor(t, ["localhost", "elsewhere"]);
  const foreign = await certificatesFor(t, ["localhost"]);
  const start = async (certificates: Certificates, host = "localhost"): Promise<string> => {
    const { port } = await startTestNode(t, { tls: certificates.paths(host), address: "https://localhost:1" });
    return `https://localhost:${port}`;
  };
  t.is(await reasonAt(t, await start(good), good), "pong");
  t.is(await reasonAt(t, await start(foreign), good), "its certificate is not signed by the CA that is trusted here");
  t.is(await reasonAt(t, await start(good, "elsewhere"), good), "its certificate is for another name");
  t.is(await reasonAt(t, await start(await expired(t, good)), good), "its certificate has expired");
  const plain = await startTestNode(t);
  t.regex(await reasonAt(t, plain.address.replace("http:", "https:"), good), /^it does not speak TLS/);
  t.is(await reasonAt(t, plain.address, good), "its address uses http://, but this node requires TLS");

  const old = createServer({ ...peerOf(good), maxVersion: "TLSv1.2" }, (_incoming, outgoing) => outgoing.end());
  await new Promise<void>((resolve) => old.listen(0, "localhost", resolve));
  t.teardown(() => old.close());
  t.is(await reasonAt(t, `https://localhost:${(old.address() as AddressInfo).port}`, good), "it does not speak TLS 1.3");
});

test("two nodes with TLS and a key replicate, and a client with the CA can read from them", async (t) => {
  const good = await certificatesFor(t, ["localhost"]);
  const key = await clusterKeyFile(t);
  const ports = await freePorts(2);
  const peers = ports.map((port) => `https://localhost:${port}`);
  const options = { peers, clusterKeyFile: key, tls: good.paths("localhost") };
  const nodes = await Promise.all(ports.map((port) => startTestNode(t, { ...options, port })));
  await until("all are up", () => nodes.every(({ lines }) => lines.includes("All peers are up")), nodes);
  const client = createClient({ node: peers[0]!, ca: peerOf(good).ca });
  t.teardown(() => client.close());
  await client.put("hello", "world");
  await until("the other node has the write", () => nodes[1]!.kv.get("hello") !== undefined, nodes);
  const { access } = (await client.status()) as unknown as { access: Record<string, unknown> };
  t.like(access, { clusterKeys: 1, clients: "this machine", refused: 0 });
  t.regex(String(access["certificateUntil"]), /^20\d\d-\d\d-\d\dT/);

  const stranger = createClient({ node: peers[0]! });
  t.teardown(() => stranger.close());
  await t.throwsAsync(stranger.status(), {
    instanceOf: ClientError,
    message: /no node answers .* \(its certificate is not signed by the CA that is trusted here\)/,
  });
  const unsigned = await sendFrame(nodes[0]!, peerOf(good));
  t.is(unsigned.status, 401, "a certificate does not replace the key");
});

test("with a key, a peer without a certificate gets an error that says so", async (t) => {
  const good = await certificatesFor(t, ["localhost"]);
  const key = await clusterKeyFile(t);
  const node = await startTestNode(t, { clusterKeyFile: key, tls: good.paths("localhost") });
  const other = await certificatesFor(t, ["localhost"]);
  // This peer trusts the node, but presents a certificate from another CA.
  await copyFile(good.paths("localhost").ca, other.paths("localhost").ca);
  const peer = await startTestNode(t, { clusterKeyFile: key, tls: other.paths("localhost"), peers: [node.address] });
  await until("the rejection is logged", () => peer.lines.length > 1, [peer]);
  t.is(peer.lines[0], "peers will reject this node's certificate: it is not signed by the CA");
  t.regex(
    peer.lines[1] ?? "",
    /is down: it answered 403: peers must present a certificate from the cluster's CA, but the one presented was rejected/,
  );
});

test("renewed certificates are reloaded at run time, and invalid ones are ignored", async (t) => {
  const good = await certificatesFor(t, ["localhost"], { days: 5 });
  const renewed = await certificatesFor(t, ["localhost"], { ca: good, days: 300 });
  const paths = good.paths("localhost");
  const port = await freePort();
  const node = await startTestNode(t, { tls: paths, port, reloadEveryMs: 50 });
  const peer = await startTestNode(t, { tls: paths, peers: [`https://localhost:${port}`], reloadEveryMs: 50 });
  t.true(...including(node.lines, "this node's certificate expires in 4 days; renew it with concord certs"));
  const serialOf = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const socket = connect({ port, host: "localhost", ca: peerOf(good).ca }, () => {
        resolve(socket.getPeerCertificate().serialNumber);
        socket.destroy();
      });
      socket.on("error", reject);
    });
  const before = await serialOf();

  // The files change synchronously, so that no poll sees half a change.
  const install = ({ cert, key }: typeof paths): void => {
    copyFileSync(cert, paths.cert);
    copyFileSync(key, paths.key);
  };
  writeFileSync(paths.cert, "no certificate\n");
  const logged = (line: RegExp) => () => node.lines.some((each) => line.test(each));
  await until(
    "the invalid files are logged",
    logged(/are not a matching certificate and key in PEM format: .*; the certificate was not reloaded/),
  );
  t.is(await serialOf(), before);
  // Well-formed files that all peers would reject.
  for (const [bad, why] of [
    [await expired(t, good), /it expired on/],
    [await certificatesFor(t, ["localhost"]), /not signed by the CA/],
  ] as const) {
    install(bad.paths("localhost"));
    await until(
      "it says so",
      logged(new RegExp(`^peers would reject the certificate in .*: .*${why.source}.*; the certificate was not reloaded$`)),
    );
    t.is(await serialOf(), before);
  }

  install(renewed.paths("localhost"));
  await until("the certificate is reloaded", logged(/^the certificate has changed and was reloaded$/));
  t.not(await serialOf(), before);
  t.is(node.lines.filter((line) => line.includes("was not reloaded")).length, 3, "logged once per change, not on every poll");
  await until("the peer keeps running", () => peer.lines.includes("All peers are up"), [peer, node]);
});

test("startup rejects a key that does not match the certificate, and missing files", async (t) => {
  const good = await certificatesFor(t, ["localhost", "n2"]);
  const { cert, ca } = good.paths("localhost");
  const { key } = good.paths("n2");
  const start = (tls: { cert: string; key: string; ca: string }): Promise<unknown> => startTestNode(t, { tls });
  await t.throwsAsync(start({ cert, key, ca }), { message: /the key belongs to another certificate$/ });
  await t.throwsAsync(start({ cert, key: `${key}x`, ca }), { message: /the certificate's key .*x cannot be read: there is no such file/ });
  await t.throwsAsync(start({ cert, key, ca: key }), { message: /is not a certificate in PEM format/ });
  await t.throwsAsync(startTestNode(t, { tls: good.paths("localhost"), peers: ["http://localhost:1"] }), {
    message: 'peer "http://localhost:1": this node speaks TLS, so write https://',
  });
});
