/** The settings of agreement: a missing or old etcd, unsafe addresses, and an existing cluster with TLS and a login. */
import { existsSync, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { AGREE_ARGS, readAgree } from "../../../../cmd/cli/agree-flags.ts";
import { checkFlags } from "../../../../cmd/cli/arguments.ts";
import { MemberFolder } from "../../../../lib/agree/member/folder.ts";
import { checkProgram, versionProblem } from "../../../../lib/agree/member/program.ts";
import type { AgreementView } from "../../../../lib/core/interface/status.ts";
import type { RunningNode, ServeOptions } from "../../../../lib/server/serve.ts";
import { startEtcd } from "../../../support/etcd.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { freePort, freePorts, listenOn } from "../../../support/ports.ts";
import { certificatesFor, secretFile } from "../../../support/secrets.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { startLossyProxy } from "../../keys/support.ts";

const merge = [{ prefix: "lock:", policy: "agreed" }] as const;

function refuses(t: ExecutionContext, options: Partial<ServeOptions>, message: RegExp): Promise<Error> {
  return t.throwsAsync(startTestNode(t, options), { code: "invalid", message });
}

async function statusOf({ url }: RunningNode): Promise<{ agreement?: AgreementView; attention: string[] }> {
  return (await (await fetch(`${url}/status`)).json()) as never;
}

test.serial("without etcd, a lone node starts and refuses members, and a node with peers creates nothing", async (t) => {
  const { PATH } = process.env;
  t.teardown(() => void (process.env["PATH"] = PATH));
  const home = await temporaryFolder(t);
  process.env["PATH"] = home;
  const lone = await startTestNode(t, { agree: {}, merge });
  t.regex(lone.lines.join("\n"), /accepts no members.*apt install etcd-server/);
  const create = async () => (await fetch(`${lone.url}/key`, { method: "POST", body: '{"lock:a":1}' })).status;
  t.deepEqual([await create(), await create()], [200, 409]);
  const folder = join(home, "data");
  await refuses(t, { agree: {}, join: [lone.address], folder }, /etcd is not on PATH.*apt install etcd-server/);
  t.false(existsSync(folder));
  const other = await startTestNode(t, { join: [lone.address] });
  await until("the refusal", () => other.kv.status().peers[0]?.status === "dead", [other]);
  t.deepEqual(lone.kv.status().peers, []);
});

test("the program must be an etcd without known durability bugs", async (t) => {
  const home = await temporaryFolder(t);
  const program = join(home, "etcd");
  await refuses(t, { agree: { program } }, /is not an executable file/);
  await writeFile(program, "#!/bin/sh\necho 'etcd Version: 3.4.16'\n", { mode: 0o700 });
  await refuses(t, { agree: { program } }, /is version 3\.4\.16, and 3\.4\.21.*apt install/);
  await writeFile(program, "#!/bin/sh\necho 'running etcd on unsupported architecture \"arm64\"'; echo 'etcd Version: 3.4.23'\n");
  t.is(await checkProgram(program), program);
  await writeFile(program, "#!/bin/sh\necho 'etcd on unsupported platform without ETCD_UNSUPPORTED_ARCH=arm64 set'; exit 1\n");
  await refuses(t, { agree: { program } }, /only with ETCD_UNSUPPORTED_ARCH=arm64/);
  await refuses(t, { agree: { program: process.execPath } }, /does not answer as etcd does/);
  const versions = ["2.9.99", "3.3.27", "3.4.20", "3.4.21", "3.5.5", "3.5.6", "3.6.0-rc.1", "4.0.0"];
  t.deepEqual(
    versions.filter((version) => versionProblem(version) === undefined),
    ["3.4.21", "3.5.6", "3.6.0-rc.1", "4.0.0"],
  );
});

test("unsafe and contradictory settings are refused", async (t) => {
  const endpoints = [`http://127.0.0.1:${(await freePorts(1))[0]}`];
  await refuses(t, { agree: { hostname: "0.0.0.0" }, insecure: true }, /would let anyone.*--cluster-key-file/);
  const { message } = await refuses(t, { agree: { endpoints: [endpoints[0]!.replace("//", "//ann:hunter2@")] } }, /--agree-login-file/);
  t.notRegex(message, /hunter2/);
  await refuses(t, { agree: { endpoints: [`${endpoints[0]}/v3`] } }, /without a path/);
  await refuses(t, { agree: { endpoints, port: 1 } }, /runs no etcd member/);
  await refuses(t, { agree: { endpoints, caFile: "ca.crt" } }, /require https/);
  await refuses(t, { agree: { loginFile: "login" } }, /only to an existing cluster/);
  await refuses(t, { agree: { endpoints, loginFile: await secretFile(t, "no password") } }, /USER:PASSWORD/);
  const port = await freePort();
  const taken = await listenOn(port);
  t.teardown(() => void taken?.close());
  await refuses(t, { agree: { port } }, /etcd cannot listen on 127\.0\.0\.1:\d+/);
});

test("--agree takes a value only if it is attached or a URL", (t) => {
  const valueOf = (...argv: string[]) => checkFlags(argv, { args: AGREE_ARGS }).typed.get("agree");
  const url = "http://localhost:2379";
  t.deepEqual(
    [valueOf("--agree"), valueOf("--agree", "--etcd=x"), valueOf("--agree", url), valueOf(`--agree=${url}`)],
    ["true", "true", url, url],
  );
});

test("a folder too deep for a socket gets a private temporary one, and a lost state file is not guessed", async (t) => {
  const deep = join(await temporaryFolder(t), "x".repeat(120));
  const node = await startTestNode(t, { folder: deep, port: 0, agree: {} });
  await until("a leader", async () => (await statusOf(node)).agreement?.hasMajority);
  await node.stop();
  const folder = new MemberFolder(deep);
  t.is(statSync(folder.temporary!).mode & 0o777, 0o700);
  folder.close();
  t.false(existsSync(folder.temporary!));
  await refuses(t, { folder: deep, agree: { recover: "0123" } }, /names the etcd group 0123, but this node is in \w+/);
  await writeFile(join(deep, "agree/member.json"), "{");
  await t.throwsAsync(startTestNode(t, { folder: deep, agree: {} }), { code: "damaged", message: /start the node with --join/ });
});

test("at a full quota, locks can be released and keys deleted, and writes then resume", async (t) => {
  const values = checkFlags(["--agree", "--agree-quota=2MiB"], { args: AGREE_ARGS }).typed;
  const node = await startTestNode(t, { agree: readAgree(Object.fromEntries(values) as never), merge });
  const send = async (method: string, path: string, body?: string) => {
    const response = await fetch(`${node.url}/v1/${path}`, { method, body: body ?? null });
    return { status: response.status, text: await response.text() };
  };
  await until("the lock", async () => (await send("PUT", "locks/lock:job?holder=a&ttl=600")).status === 200, [node]);
  // Upkeep clears the alarm until the live keys alone fill the quota.
  let count = 0;
  const isFull = async () => (await send("PUT", `kv/lock:${count++}`, "x".repeat(40_000))).status === 507;
  await until("a full quota", async () => (await isFull()) && (await statusOf(node)).agreement!.bytes! > 2_000_000, [node]);
  const refusal = await send("PUT", "kv/lock:large", "x".repeat(500_000));
  t.is(refusal.status, 507);
  t.regex(refusal.text, /etcd has reached its quota.*--agree-quota/);
  t.notRegex(refusal.text, /disk is full|disk space/);

  t.regex((await send("DELETE", "locks/lock:job?holder=a")).text, /"released":true/);
  t.is(await node.command("DEL lock:0 lock:1 lock:none"), "(integer) 2");
  t.is((await send("DELETE", "kv/lock:2")).status, 200);
  const cleared = await send("DELETE", "kv?prefix=lock:");
  t.is(cleared.status, 200, cleared.text);
  await until("a write", async () => (await send("PUT", "kv/lock:large", "x".repeat(500_000))).status < 300, [node]);
});

test("an existing cluster is used with TLS and a login", async (t) => {
  const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const url = `https://127.0.0.1:${(await freePorts(1))[0]}`;
  const etcd = await startEtcd(["--bcrypt-cost=4", `--cert-file=${cert}`, `--key-file=${key}`], url);
  t.teardown(() => etcd.stop());
  const admin = async (path: string, body: object, authorization?: string) => {
    const headers = authorization === undefined ? {} : { authorization };
    const response = await fetch(`${etcd.url}/v3/auth/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
    t.is(response.status, 200, path);
    return (await response.json()) as { token?: string };
  };
  await admin("user/add", { name: "root", password: "a: #secret" });
  await admin("user/grant", { user: "root", role: "root" });
  await admin("enable", {});
  const { token } = await admin("authenticate", { name: "root", password: "a: #secret" });
  const agree = { endpoints: [url], caFile: ca };
  await refuses(t, { agree }, /refuses this node.*--agree-login-file/);
  await refuses(t, { agree: { ...agree, loginFile: await secretFile(t, "root:wrong\n") } }, /authentication failed/);
  const loginFile = await secretFile(t, "root:a: #secret\n");
  const node = await startTestNode(t, { agree: { ...agree, loginFile }, merge });
  await until("a write", async () => (await fetch(`${node.url}/v1/kv/lock:a`, { method: "PUT", body: "1" })).ok, [node]);
  const status = await statusOf(node);
  t.like(status.agreement, { mode: "external", leader: "test", voters: 1 });
  t.notRegex(JSON.stringify([status, node.lines]), /#secret/);

  // Newer releases of etcd show their status only to root. The proxy makes the installed one do so too.
  await admin("role/add", { name: "concord" }, token);
  const perm = { permType: "READWRITE", key: btoa("concord/"), range_end: btoa("concord0") };
  await admin("role/grant", { name: "concord", perm }, token);
  await admin("user/add", { name: "ann", password: "hers" }, token);
  await admin("user/grant", { user: "ann", role: "concord" }, token);
  const proxy = await startLossyProxy(t, etcd.url);
  proxy.deny("/v3/maintenance/");
  const limited = await startTestNode(t, { agree: { endpoints: [proxy.url], loginFile: await secretFile(t, "ann:hers") } });
  t.is(await limited.command("INCR lock:a"), "(integer) 2");
  t.like((await statusOf(limited)).agreement, { hasMajority: true, group: status.agreement!.group, version: undefined });

  const untrusting = await startTestNode(t, { agree: { endpoints: [url], loginFile } });
  t.regex((await statusOf(untrusting)).agreement?.why ?? "", /certificate/);
});
