/** A node tries a renewed certificate before it uses it. The certificates here are those that other CAs issue. */
import "reflect-metadata";
import { webcrypto } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as x509 from "@peculiar/x509";
import test, { type ExecutionContext } from "ava";
import { certs } from "../../../cmd/commands/certs.ts";
import { doctor } from "../../../cmd/commands/doctor.ts";
import { readTlsFiles } from "../../../lib/net/auth/tls-files.ts";
import { tryCertificate } from "../../../lib/net/auth/tls-trial.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { createClient } from "../../support/patience.ts";
import { freePort } from "../../support/ports.ts";
import { certificatesFor, secretFolder } from "../../support/secrets.ts";
import { compared, someOf } from "../../support/explained.ts";

const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
const DAY_MS = 86_400_000;

interface Issued {
  readonly cert: x509.X509Certificate;
  readonly keys: webcrypto.CryptoKeyPair;
}

async function issue(
  subject: string,
  issuer: Issued | undefined,
  extensions: x509.Extension[],
  { fromMs = Date.now() - DAY_MS, days = 90 },
) {
  const keys = await webcrypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, true, ["sign", "verify"]);
  const cert = await x509.X509CertificateGenerator.create({
    subject: `CN=${subject}`,
    issuer: issuer?.cert.subject ?? `CN=${subject}`,
    notBefore: new Date(fromMs),
    notAfter: new Date(Date.now() + days * DAY_MS),
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    extensions,
  });
  return { cert, keys };
}

const issueCa = (name: string, issuer?: Issued, days = 365) =>
  issue(name, issuer, [new x509.BasicConstraintsExtension(true, undefined, true)], { days });

function issueLeaf(ca: Issued, { usages = [serverAuth, clientAuth], host = "localhost", fromMs = Date.now() - DAY_MS } = {}) {
  const names = new x509.SubjectAlternativeNameExtension([{ type: "dns", value: host }]);
  return issue("node", ca, [new x509.ExtendedKeyUsageExtension(usages), names], { fromMs });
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

test("the metric, the log and doctor name the first certificate to expire, from the leaf to the root", async (t) => {
  const [root, brief] = [await issueCa("root"), await issueCa("brief root", undefined, 2.5)];
  const [intermediate, lasting] = [await issueCa("brief intermediate", root, 2.5), await issueCa("lasting", brief)];
  for (const [name, chain, trusted] of [
    ["brief intermediate", [await issueLeaf(intermediate), intermediate], [root]],
    ["brief intermediate", [await issueLeaf(intermediate)], [intermediate, root]],
    ["brief root", [await issueLeaf(lasting), lasting], [root, brief]],
    [undefined, [await issueLeaf(root)], [brief, root]],
    [undefined, [await issueLeaf(root), root, brief], [root]],
  ] as const) {
    const node = await startWith(t, chain, trusted);
    const client = createClient({ node: node.address, ca: pemOf(trusted) });
    t.teardown(() => client.close());
    const seconds = /^concord_certificate_expiry_timestamp_seconds (\d+)/m.exec((await client.request("GET", "/metrics")).text)![1];
    t.is(Math.floor((Number(seconds) * 1_000 - Date.now()) / DAY_MS), name === undefined ? 89 : 2);
    const warning = new RegExp(`the certificate of this node's CA \\(CN=${name}\\) expires in 2 days; replace it`, "i");
    if (name !== undefined) await logs(node, warning);
    const report = await runCommand(doctor, [`--node=${node.address}`, `--tls-ca=${node.tls.ca}`, "--json"]);
    t.is(warning.test(report.stdout), name !== undefined, report.stdout);
  }
});

test("a certificate for another host than --address is named by its node, and by doctor at a peer", async (t) => {
  const [root, port] = [await issueCa("root"), await freePort()];
  const peer = await startWith(t, [await issueLeaf(root)], [root]);
  const options = { port, address: `https://localhost:${port}`, name: "wrong", peers: [peer.address] };
  const node = await startWith(t, [await issueLeaf(root, { host: "other.example.org" })], [root], options);
  await logs(node, /^peers will reject this node's certificate: it is not valid for localhost.*correct --address/);
  await until("the peer knows the node", () => peer.kv.status().peers.some(({ name }) => name === "wrong"), [node, peer]);
  const examine = () => runCommand(doctor, [`--node=${peer.address}`, `--tls-ca=${peer.tls.ca}`]);
  const report = await examine();
  t.regex(report.stdout, /^! The certificate of wrong is for another name$/m);
  t.is(report.exitCode, 1);
  await node.install([await issueLeaf(root)]);
  await logs(node, RELOADED);
  t.notRegex((await examine()).stdout, /is for another name\n|peers will reject/);
});

test("concord certs overwrites a certificate only with one that its CA file accepts", async (t) => {
  const [own, other] = [await certificatesFor(t, ["localhost"]), await certificatesFor(t, [])];
  const paths = own.paths("localhost");
  const renew = (folder: string) => runCommand(certs, [`--out=${folder}`, "--hosts=localhost"]);
  writeFileSync(paths.ca, readFileSync(other.paths("").ca, "utf8") + readFileSync(paths.ca, "utf8"));
  t.is((await renew(own.folder)).exitCode, 0);
  const renewed = readTlsFiles(paths);
  t.like(await tryCertificate(renewed, "localhost"), { server: undefined, client: undefined });

  copyFileSync(other.paths("").ca, paths.ca);
  const refusal = await renew(own.folder);
  t.regex(refusal.failure, /ca\.key is not the key of a CA in .*ca\.crt, so nothing was written/);
  t.like(readTlsFiles(paths), { cert: renewed.cert, key: renewed.key });

  const madeAgo = (days: number) => certificatesFor(t, [], { nowMs: Date.now() - days * DAY_MS });
  t.regex((await renew((await madeAgo(3_651)).folder)).failure, /the CA in .* expired on/);
  t.regex((await renew((await madeAgo(3_640)).folder)).stdout, /valid for 10 days, until the CA expires/);
});
