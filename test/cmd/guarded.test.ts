/** `keygen`, `certs` and `doctor`, and the client commands against a node that uses keys, tokens and TLS. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import test from "ava";
import { accessLines } from "../../cmd/cli/access-lines.ts";
import { certs } from "../../cmd/commands/certs.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { keygen } from "../../cmd/commands/keygen.ts";
import { del, get, ls, put } from "../../cmd/commands/keys/kv.ts";
import { status } from "../../cmd/commands/status.ts";
import { send } from "../support/http.ts";
import { startCluster, startTestNode, until } from "../support/nodes.ts";
import { clusterKeyFile, secretFile, secretFolder, TOKEN_LINES } from "../support/secrets.ts";
import { runWithStreams, runCommand } from "./terminal.ts";
import { compared } from "../support/explained.ts";

test("keygen and certs create the files that a node and its clients need", async (t) => {
  const folder = await secretFolder(t);
  const [key, tokens, out] = [`${folder}/cluster.key`, `${folder}/tokens`, `${folder}/certs`];
  t.deepEqual(await runCommand(keygen, [key]), { exitCode: 0, stdout: `${key}\n`, failure: "" });
  t.is((await runCommand(keygen, ["--tokens", tokens])).exitCode, 0);
  t.is((await runCommand(certs, [`--out=${out}`, "--hosts=localhost"])).exitCode, 0);
  for (const file of [key, tokens, `${out}/localhost.key`, `${out}/ca.key`]) t.is(statSync(file).mode & 0o777, 0o600, file);
  t.regex(readFileSync(tokens, "utf8"), /^#.*\nrw [\w-]{32}\nro [\w-]{32}\nmetrics [\w-]{32}\n$/);

  const tls = { cert: `${out}/localhost.crt`, key: `${out}/localhost.key`, ca: `${out}/ca.crt` };
  const node = await startTestNode(t, { clusterKeyFile: key, tokenFile: tokens, tls });
  const flags = [`--node=${node.address}`, `--tls-ca=${tls.ca}`, `--token-file=${tokens}`];
  t.is((await runCommand(put, ["hello", "world", ...flags])).stdout, "OK\n");
  t.is((await runCommand(get, ["hello", ...flags])).stdout, "world\n");
  t.is((await runCommand(ls, flags)).stdout, "hello\n");
  t.regex((await runCommand(status, flags)).stdout, /^keys +1 in all databases$/m);
  const env = { CONCORD_NODE: node.address, CONCORD_TLS_CA: tls.ca, CONCORD_TOKEN_FILE: tokens };
  t.is((await runCommand(get, ["hello"], { env })).stdout, "world\n");

  t.deepEqual(await runCommand(get, ["hello", ...flags.slice(0, 2)]), {
    exitCode: 3,
    stdout: "",
    failure: `${node.address} refused: a token is needed here: Authorization: Bearer TOKEN; pass a token file with --token-file`,
  });
  t.deepEqual(await runCommand(get, ["hello", flags[0]!, flags[2]!]), {
    exitCode: 3,
    stdout: "",
    failure: `no node answers at ${node.address} (its certificate is not signed by the CA that is trusted here); pass the CA certificate with --tls-ca`,
  });
  const reading = [...flags.slice(0, 2), `--token-file=${await secretFile(t, readFileSync(tokens, "utf8").replace(/^rw.*$/m, ""))}`];
  t.is((await runCommand(get, ["hello", ...reading])).stdout, "world\n");
  t.regex((await runCommand(del, ["hello", ...reading])).failure, /refused: this token is read-only: /);
});

test("sending a token over unencrypted HTTP prints a warning", async (t) => {
  const warningFor = async (node: string) => (await runWithStreams(get, ["k", `--node=${node}`, "--token-file=/none"])).stderr;
  t.regex(await warningFor("http://10.0.0.1:8001"), /^concord get: the access token is sent to 10\.0\.0\.1 unencrypted/);
  for (const node of ["https://10.0.0.1:8001", "http://localhost:8001", "http://[::1]:8001"]) t.is(await warningFor(node), "");
});

test("doctor probes access and reports what to fix", async (t) => {
  const tokens = await secretFile(t, TOKEN_LINES);
  const guarded = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: tokens, name: "guarded" });
  const found = await runCommand(doctor, [`--node=${guarded.url}`, `--token-file=${tokens}`]);
  t.is(found.exitCode, 0, found.failure);
  t.regex(found.stdout, /^guarded is up, and knows no other node\.\n/);
  t.regex(found.stdout, /^guarded .* up +needs a token +needs a token /m);
  t.regex(found.stdout, /No problems found\./);

  const [one] = await startCluster(t, 2, { merge: [{ prefix: "a:", policy: "union" }] });
  const lonely = await startTestNode(t, { peers: [one!.address, "http://localhost:1"], name: "lonely" });
  await until("they know each other", () => lonely.lines.some((line) => line.includes("is up")), [lonely, one!]);
  const json = JSON.parse((await runCommand(doctor, [`--node=${lonely.url}`, "--json"])).stdout) as {
    readonly nodes: readonly object[];
    readonly looks: readonly { readonly what: string }[];
  };
  t.like(json.nodes[0], { name: "lonely", state: "up", reads: "open", writes: "open" });
  const looks = json.looks.map(({ what }) => what);
  t.true(
    looks.some((what) => /^http:\/\/localhost:1 has been down since/.test(what)),
    looks.join(),
  );
  t.true(looks.includes("The nodes have different merge policies"), looks.join());
  t.is((await runCommand(doctor, [`--node=${lonely.url}`])).exitCode, 1);
});

test("doctor warns when workers pop from one list on several nodes", async (t) => {
  const [one, two] = await startCluster(t, 2);
  const pop = async (node: typeof one, command: string): Promise<void> => {
    await node!.command("RPUSH jobs job");
    await node!.command(command);
  };
  const examine = async () => (await runCommand(doctor, [`--node=${one!.url}`])).stdout.replaceAll(/\s+/g, " ");
  const poppedAt = async (node: typeof one) => (await send(node!.url, "GET", "/status?history=true")).json.history.popped;
  await pop(one, "LPOP jobs");
  t.notRegex(await examine(), /Workers pop/);
  await pop(two, `EVAL "return redis.call('RPOPLPUSH', KEYS[1], KEYS[2])" 2 jobs active`);
  // The periods of the pops must overlap in cluster time, of which each node has its own estimate.
  const [{ fromMs }] = await poppedAt(two);
  await until(
    "the first node to pop after the second",
    async () => (await pop(one, "LPOP jobs"), (await poppedAt(one))[0].untilMs >= fromMs),
  );
  t.regex(await examine(), new RegExp(`- Workers pop from one queue on several nodes jobs on ${one!.name} and ${two!.name}\\. `));

  for (let i = 0; i < 100; i++) await one!.command(`RPUSH list${i} job`).then(() => one!.command(`RPOP list${i}`));
  const popped = await poppedAt(one);
  t.deepEqual([popped.length, popped[63].key], [64, "list99"]);
});

test("keygen overwrites nothing", async (t) => {
  const path = await secretFile(t, "precious");
  t.deepEqual(await runCommand(keygen, [path]), { exitCode: 2, stdout: "", failure: `${path} already exists and was not overwritten` });
  t.is(readFileSync(path, "utf8"), "precious");
  t.regex((await runCommand(keygen, ["/no/such/folder/key"])).failure, /cannot be written: there is no such folder$/);
});

test("certs: supports names and addresses, reuses the CA, and rejects invalid hosts", async (t) => {
  const out = `${await secretFolder(t)}/certs`;
  const first = await runCommand(certs, [`--out=${out}`, "--hosts=n1.example.org+10.0.0.1,10.0.0.3", "--hosts=[fe80::1]", "--days=30"]);
  t.is(first.exitCode, 0);
  const files = [
    "10.0.0.3.crt",
    "10.0.0.3.key",
    "ca.crt",
    "ca.key",
    "fe80__1.crt",
    "fe80__1.key",
    "n1.example.org.crt",
    "n1.example.org.key",
  ];
  t.deepEqual(readdirSync(out).sort(), files);
  t.is(first.stdout.trimEnd().split("\n").length, files.length);
  const read = (name: string) => new X509Certificate(readFileSync(`${out}/${name}.crt`));
  const ca = read("ca");
  t.true(ca.ca);
  for (const [name, alternatives] of [
    ["n1.example.org", "DNS:n1.example.org, IP Address:10.0.0.1"],
    ["10.0.0.3", "IP Address:10.0.0.3"],
    ["fe80__1", "IP Address:FE80:0:0:0:0:0:0:1"],
  ] as const) {
    const cert = read(name);
    t.is(cert.subjectAltName, `${alternatives}, DNS:localhost, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1`);
    t.true(cert.checkIssued(ca));
    t.true(cert.verify(ca.publicKey));
    t.true(!cert.ca);
    t.true(cert.checkPrivateKey(createPrivateKey(readFileSync(`${out}/${name}.key`))));
    t.true(Date.parse(cert.validFrom) < Date.now() - 3_600_000, "valid even on a node whose clock is an hour behind");
    t.true(...compared(Math.abs(Date.parse(cert.validTo) - Date.now() - 30 * 86_400_000), "<", 600_000));
  }
  const again = await runCommand(certs, [`--out=${out}`, "--hosts=n1.example.org"]);
  t.regex(again.stdout, /ca\.crt .*\(unchanged\)$/m);
  t.is(read("ca").fingerprint256, ca.fingerprint256);
  t.true(read("n1.example.org").verify(ca.publicKey));

  writeFileSync(`${out}/ca.key`, "no key");
  t.regex((await runCommand(certs, [`--out=${out}`, "--hosts=a"])).failure, /ca\.key is not the key of a CA in /);
  t.regex(
    (await runCommand(certs, [`--out=${out}/ca.crt`, "--hosts=a"])).failure,
    /cannot be written: (a file of that name exists|a part of its path is not a folder)$/,
  );
  for (const hosts of ["*.example.org", "a b", "a/b", "-a", "a..b", "a:80", "ca", ","]) {
    t.is((await runCommand(certs, [`--out=${out}`, `--hosts=${hosts}`])).exitCode, 2, hosts);
  }
});

test("serve logs who can access it and warns about unencrypted traffic", (t) => {
  const tls = { cert: "", key: "", ca: "" };
  const open = "network traffic is not encrypted, including access tokens and values; to encrypt it, run concord certs and use --tls-cert";
  const ownMachine = "reachable from this machine only; any local program can read and write";
  t.deepEqual(accessLines({}), [ownMachine]);
  t.deepEqual(accessLines({ hostname: "::1", insecure: true }), [ownMachine]);
  t.deepEqual(accessLines({ clusterKeyFile: "k" }), ["peers sign with the cluster key, only local clients are accepted"]);
  t.deepEqual(accessLines({ hostname: "10.0.0.1", clusterKeyFile: "k", tokenFile: "t" }), [
    "peers sign with the cluster key, clients need an access token",
    open,
  ]);
  t.deepEqual(accessLines({ hostname: "10.0.0.1", clusterKeyFile: "k", tokenFile: "t", tls }), [
    "peers sign with the cluster key and present a certificate, clients need an access token",
  ]);
  t.deepEqual(accessLines({ hostname: "0.0.0.0", insecure: true }), ["peers are not authenticated, clients are not authenticated", open]);
});
