/** A node tries a renewed certificate before it uses it. The certificates here are those that other CAs issue. */
import { webcrypto } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as x509 from "@peculiar/x509";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { runCommand } from "../cmd/terminal.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { createClient } from "../support/patience.ts";
import { secretFolder } from "../support/secrets.ts";
import { compared, someOf } from "../support/explained.ts";

const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
const DAY_MS = 86_400_000;

interface Issued {
  readonly cert: x509.X509Certificate;
  readonly keys: webcrypto.CryptoKeyPair;
}

async function issue(subject: string, issuer: Issued | undefined, extensions: x509.Extension[], fromMs = Date.now() - DAY_MS) {
  const keys = await webcrypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, true, ["sign", "verify"]);
  const cert = await x509.X509CertificateGenerator.create({
    subject: `CN=${subject}`,
    issuer: issuer?.cert.subject ?? `CN=${subject}`,
    notBefore: new Date(fromMs),
    notAfter: new Date(Date.now() + 90 * DAY_MS),
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    extensions,
  });
  return { cert, keys };
}

const issueCa = (name: string, issuer?: Issued) => issue(name, issuer, [new x509.BasicConstraintsExtension(true, undefined, true)]);

function issueLeaf(ca: Issued, { usages = [serverAuth, clientAuth], host = "localhost", fromMs = Date.now() - DAY_MS } = {}) {
  const names = new x509.SubjectAlternativeNameExtension([{ type: "dns", value: host }]);
  return issue("node", ca, [new x509.ExtendedKeyUsageExtension(usages), names], fromMs);
}

const pemOf = (chain: readonly Issued[]): string => chain.map(({ cert }) => `${cert.toString("pem")}\n`).join("");

async function startWith(t: ExecutionContext, chain: readonly Issued[], cas: readonly Issued[], options: Partial<ServeOptions> = {}) {
  const folder = await secretFolder(t);
  const tls = { cert: join(folder, "node.crt"), key: join(folder, "node.key"), ca: join(folder, "ca.crt") };
  const install = async (own: readonly Issued[], trusted = cas): Promise<void> => {
    const key = x509.PemConverter.encode(await webcrypto.subtle.exportKey("pkcs8", own[0]!.keys.privateKey), "PRIVATE KEY");
    // Synchronously, so that no poll sees half a change.
    writeFileSync(tls.key, key, { mode: 0o600 });
    writeFileSync(tls.cert, pemOf(own));
    writeFileSync(tls.ca, pemOf(trusted));
  };
  await install(chain);
  return { ...(await startTestNode(t, { tls, reloadEveryMs: 50, timeoutMs: 20_000, ...options })), install, tls };
}

const logs = ({ lines }: TestNode, line: RegExp) => until(`the line ${line}`, () => lines.some((one) => line.test(one)));

const RELOADED = /^the certificate has changed and was reloaded$/;

test("a renewal that peers would reject is not loaded, and the log, doctor and a metric say why", async (t) => {
  const root = await issueCa("root");
  const intermediate = await issueCa("intermediate", root);
  const node = await startWith(t, [await issueLeaf(root)], [root]);
  const peer = await startWith(t, [await issueLeaf(root)], [root], { peers: [node.address] });
  await until("the nodes have met", () => node.kv.status().peers.some(({ status }) => status === "alive"), [node, peer]);
  const client = createClient({ node: node.address, ca: pemOf([root]) });
  t.teardown(() => client.close());
  const refusals = async () => (await client.request("GET", "/metrics")).text.match(/(?<=renewal_refused\{reason=")\w+(?="\} 1)/g);
  t.is(await refusals(), null);

  for (const [reason, why, chain, trusted] of [
    ["client", /do not allow clientAuth/, [await issueLeaf(root, { usages: [serverAuth] })], [root]],
    ["server", /do not allow serverAuth/, [await issueLeaf(root, { usages: [clientAuth] })], [root]],
    ["name", /not valid for localhost/, [await issueLeaf(root, { host: "other.example.org" })], [root]],
    ["server", /needs the root too/, [await issueLeaf(intermediate)], [intermediate]],
    ["server", /not signed by the CA/, [await issueLeaf(intermediate)], [root]],
  ] as const) {
    await node.install(chain, trusted);
    await logs(node, new RegExp(`${why.source}.*; the certificate was not reloaded$`));
    t.deepEqual(await refusals(), [reason]);
    await node.kv.write([{ key: "k", value: Buffer.from("1") }], { copies: 2 });
  }
  await node.install([await issueLeaf(root)], [intermediate, root]);
  await logs(node, RELOADED);
  t.is(await refusals(), null);

  await node.install([await issueLeaf(root, { usages: [serverAuth] })]);
  await until("the next refusal", refusals);
  const report = await runCommand(doctor, [`--node=${node.address}`, `--tls-ca=${node.tls.ca}`, "--json"]);
  t.is(report.exitCode, 1);
  t.regex(report.stdout, /do not allow clientAuth/);
});

test("a node without peers loads a certificate that is only for servers, with its intermediate", async (t) => {
  const root = await issueCa("root");
  const intermediate = await issueCa("intermediate", root);
  const node = await startWith(t, [await issueLeaf(root)], [root]);
  await node.install([await issueLeaf(intermediate, { usages: [serverAuth] }), intermediate]);
  await logs(node, RELOADED);
  t.false(...someOf(node.lines, (line) => line.includes("reject")));
});

test("a node starts with a certificate that fails, says why, and loads any renewal", async (t) => {
  const root = await issueCa("root");
  const intermediate = await issueCa("intermediate", root);
  const node = await startWith(t, [await issueLeaf(intermediate)], [intermediate]);
  await logs(node, /^peers will reject this node's certificate: the CA file has only an intermediate certificate, and needs the root too$/);
  await node.install([await issueLeaf(root, { host: "other.example.org" })], [root]);
  await t.notThrowsAsync(logs(node, RELOADED));
});

test("a renewal that is not valid yet is loaded once it is, without another change of the files", async (t) => {
  const root = await issueCa("root");
  const node = await startWith(t, [await issueLeaf(root)], [root]);
  const fromMs = Date.now() + 2_000;
  await node.install([await issueLeaf(root, { fromMs })]);
  await logs(node, RELOADED);
  // A certificate counts in whole seconds.
  t.true(...compared(Date.now(), ">=", Math.floor(fromMs / 1_000) * 1_000));
});
