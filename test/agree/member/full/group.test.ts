/** One cluster of real nodes and real etcd members walks through its life. The slower situations are in test/torture/agree-members.ts. */
import { createSecretKey } from "node:crypto";
import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { request } from "node:https";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../../../cmd/commands/doctor.ts";
import { whyEnded } from "../../../../lib/agree/member/view.ts";
import { createMemberTls } from "../../../../lib/agree/member/certificates.ts";
import { createClusterKey, readClusterKeys } from "../../../../lib/net/auth/cluster-key.ts";
import { findingsIn } from "../../../../lib/client/doctor/findings.ts";
import { memberState } from "../../../../lib/client/doctor/verdict.ts";
import { plainEnvironment } from "../../../support/processes.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { AgreeGroup, AgreeNode } from "../../../support/agree-group.ts";
import { MAIN } from "../../../support/launch.ts";
import { freePort } from "../../../support/ports.ts";
import { allDown, createProcessCluster } from "../../../support/process-clusters.ts";
import { clusterKeyFile, secretFile } from "../../../support/secrets.ts";
import { waitFor } from "../../../support/wait.ts";
import { needTool } from "../../../torture/tools.ts";
import { including } from "../../../support/explained.ts";

test("when all members move at once, the move is named, and its remedy keeps the keys", async (t) => {
  const [group, ...nodes] = await AgreeGroup.start(t, 2);
  const [first, second] = nodes as [AgreeNode, AgreeNode];
  await group.check(nodes);
  for (const node of [second, first]) await node.end("SIGTERM");
  for (const node of nodes) node.etcdPort = await freePort();
  await Promise.all(nodes.map((node) => node.start()));
  const remedy = /n1, n2 have moved\. Start a majority at their old addresses.*(--agree-recover=\w+)/;
  const [, flag] = await waitFor("the finding", async () => remedy.exec(await first.attention()) ?? undefined, { nodes });
  t.is(memberState((await first.view())!.members[1]!), `moved to https://127.0.0.1:${second.etcdPort}`);
  await first.kill();
  await first.start({ extra: [flag!] });
  await group.settled(nodes);
  await group.check(nodes);
});

test("the error of an upgrade from an early etcd 3.5 names the release to go through", (t) => {
  t.regex(whyEnded("panic: membership: too many learner members in cluster"), /run 3\.5\.26 or later/);
  t.regex(whyEnded("exit code 1"), /remove the cause/);
});

test("doctor reports members on different minor versions of etcd", (t) => {
  const textsFor = (...versions: string[]): string[] => {
    const nodes = versions.map((version, i) => {
      const agreement = { mode: "member", version, members: [] };
      return { name: `n${i}`, address: `http://n${i}`, state: "up", status: { attention: [], peers: [], agreement } };
    });
    return findingsIn({ nodes, nowMs: 0 } as never).map(({ text }) => text.split(". ")[0]!);
  };
  t.deepEqual(textsFor("3.5.16", "3.5.30"), []);
  t.deepEqual(textsFor("3.4.23", "3.5.16", "3.5.30"), ["n0: 3.4; n1 and n2: 3.5"]);
});

test("a group forms, keeps strangers out, and heals", async (t) => {
  const keyFile = await clusterKeyFile(t);
  const [group, ...nodes] = await AgreeGroup.start(t, 3, [`--cluster-key-file=${keyFile}`]);
  const [first, second, third] = nodes as [AgreeNode, AgreeNode, AgreeNode];
  const { group: id, pid } = await group.settled(nodes);
  await group.check(nodes);
  await checkClosed(t, first, keyFile);

  process.kill(pid!, "SIGKILL");
  await waitFor("etcd to be restarted", async () => (await first.view())?.restarts === 1, { nodes });
  await group.settled(nodes);

  await second.wipe();
  await second.start();
  await group.settled(nodes);
  await group.check([second]);

  await third.kill();
  await waitFor("the finding", async () => (await first.attention()).includes("run concord forget n3"), { nodes });
  await checkReports(t, first);
  const fourth = await group.add(second);
  t.is((await first.send("POST", "/v1/members/forget?name=n3")).status, 200);
  await group.settled([first, second, fourth]);
  await group.check([fourth]);

  const { leader } = await group.settled([first, second, fourth]);
  const leaving = [first, second, fourth].find(({ name }) => name === leader)!;
  const staying = [first, second, fourth].filter((node) => node !== leaving);
  await waitFor("the leader to leave", async () => (await leaving.send("POST", "/v1/members/leave")).status === 200, { nodes });
  t.like(await leaving.exited, { code: 0 });
  t.is((await group.settled(staying)).group, id);
  await group.check(staying);

  await staying[1]!.kill();
  const why = `2 of 2 etcd members must be up, and ${staying[1]!.name} is missing`;
  await waitFor("the loss of the majority", async () => (await staying[0]!.view())?.why === why, { nodes: staying });
  t.regex(await staying[0]!.attention(), new RegExp(`--agree-recover=${id}`));
});

test("on a node that is cut off, doctor reports a network split instead of a recovery, and concord lock waits", async (t) => {
  const cluster = await createProcessCluster(t, { count: 3, proxied: true, timeout: 15, Node: AgreeNode });
  const nodes = cluster.nodes as [AgreeNode, AgreeNode, AgreeNode];
  const [first, ...others] = nodes;
  for (const node of nodes) node.etcdPort = await freePort();
  t.teardown(() => Promise.all(nodes.map((node) => node.kill())).then(() => undefined));
  await Promise.all(nodes.map((node) => node.start()));
  const isWhole = async () => (await first.view())?.members.filter(({ role, isUp }) => role !== "learner" && isUp).length === 3;
  await waitFor("the group", async () => (await isWhole()) && (await first.send("PUT", "/v1/kv/lock:first", 1)).status < 300, { nodes });
  const examine = async () => (await runCommand(doctor, [`--node=${first.url}`])).stdout.replaceAll(/\s+/g, " ");

  // The members talk to each other directly, so a pause stands for the cut of their links.
  const etcd = (await first.view())!.pid!;
  process.kill(etcd, "SIGSTOP");
  for (const proxy of cluster.proxies) proxy.begin({ kind: "refuse requests", matching: /^\w+ \/(?:peer|ping)\b/ });
  await waitFor("the node to miss its peers", async () => (await first.attention()).includes("--agree-recover"), { nodes });
  await waitFor("the majority to serve", async () => (await others[0].send("PUT", "/v1/kv/lock:second", 1)).status < 300, { nodes });
  await allDown([first]);
  // On a busy machine, a node can miss the short deadline of doctor's probe.
  const reachingBoth = async () => {
    const text = await examine();
    return !text.includes("not reached") && text;
  };
  const report = await waitFor("doctor to reach all nodes", reachingBoth, { nodes });
  t.regex(report, /^The cluster is split: node1 cannot reach node2 and node3\. .* node2 \S+ cut off .*! A network split separates node1/);
  t.notRegex(report, /agree-recover|concord forget|Only node1|Start (?:it|the)|been down/);

  const lock = (...flags: string[]) => {
    const argv = [...MAIN, "lock", "lock:a", `--node=${first.url}`, "--ttl=60", ...flags, "--", "echo", "ran"];
    const run = promisify(execFile)(process.execPath, argv, { env: plainEnvironment() });
    t.teardown(() => void run.child.kill("SIGKILL"));
    return { stderr: run.child.stderr!, ended: run.catch((error: unknown) => error) };
  };
  const patient = lock();
  await once(patient.stderr, "data");
  // Longer than the client library waits for a decision.
  t.like(await lock("--wait=12").ended, { code: 75, stdout: "" });
  process.kill(etcd, "SIGCONT");
  cluster.heal();
  t.like(await patient.ended, { code: undefined, stdout: "ran\n" });

  await Promise.all(others.map((node) => node.kill()));
  await waitFor("the loss of the majority", async () => (await first.attention()).includes("--agree-recover"), { nodes });
  // Behind the proxies, node1 cannot tell a kill from a cut.
  t.regex(await examine(), /^node2 and node3 are unreachable from node1\. .*--agree-recover=/);
});

test.serial("the members restart in turn when the cluster key is rotated, and requests fail only while the leader changes", async (t) => {
  const [old, next] = [createClusterKey(), createClusterKey()];
  const file = await secretFile(t, `${old}\n`);
  const [group, ...nodes] = await AgreeGroup.start(t, 3, [`--cluster-key-file=${file}`, "--agree-election=3000"]);
  await group.check(nodes);
  const failures: string[] = [];
  const done = new AbortController();
  t.teardown(() => done.abort());
  const clients = nodes.map(async (node) => {
    while (await pause(100, true, { signal: done.signal }).catch(() => false)) {
      const { status, text } = await node.send("PUT", `/v1/kv/lock:${node.name}`, 1);
      if (status >= 300) failures.push(text);
    }
  });
  const rotate = async (keys: readonly string[], awaited: string): Promise<void> => {
    for (const { lines } of nodes) lines.length = 0;
    await writeFile(file, `${keys.join("\n")}\n`);
    await waitFor(awaited, () => nodes.every(({ lines }) => lines.some((line) => line.includes(awaited))), { nodes });
  };
  await rotate([old, next], "has restarted with the new cluster keys");
  await rotate([next, old], "was reloaded");
  await rotate([next], "has restarted with the new cluster keys");
  done.abort();
  await Promise.all(clients);
  t.log(failures);
  // In a handover, the old leader drops writes, and a member that has voted knows no leader until the new one writes to it.
  const inHandover = /may or may not take effect|etcd's leader has changed|no leader is elected/;
  t.deepEqual(
    failures.filter((text) => !inHandover.test(text) || /ENOENT|client:0|etcdserver/.test(text)),
    [],
  );
  await group.settled(nodes);
  await group.check(nodes);
  await checkClosed(t, nodes[0]!, file, readClusterKeys(await secretFile(t, `${old}\n`))[0]);
});

async function checkClosed(
  t: ExecutionContext,
  node: AgreeNode,
  keyFile: string,
  other = createSecretKey(Buffer.from(createClusterKey())),
): Promise<void> {
  t.is(statSync(join(node.folder, "agree")).mode & 0o777, 0o700);
  const own = await createMemberTls(readClusterKeys(keyFile), "127.0.0.1");
  const get = ({ cert, key }: { cert?: string; key?: string }): Promise<string> =>
    new Promise((resolve) => {
      const options = { host: "127.0.0.1", port: node.etcdPort, path: "/members", ca: own.ca, cert, key, agent: false };
      request(options, (response) => resolve(String(response.resume().statusCode)))
        .on("error", () => resolve("refused"))
        .end();
    });
  const rotating = await createMemberTls([...readClusterKeys(keyFile), other], "127.0.0.1");
  const strangers = [{}, await createMemberTls([other], "127.0.0.1"), await createMemberTls([], "127.0.0.1")];
  t.deepEqual(await Promise.all([own, rotating, ...strangers].map(get)), ["200", "200", "refused", "refused", "refused"]);
  t.notRegex(await fetch(`http://127.0.0.1:${node.etcdPort}/members`).then((response) => response.text(), String), /peerURLs/);
  const flags = execFileSync(needTool("ps"), ["-ww", "-o", "args=", "-p", `${(await node.view())!.pid}`], { encoding: "utf8" }).split(
    /\s+/,
  );
  t.true(...including(flags, "--listen-client-urls=unix://client:0"));
}

async function checkReports(t: ExecutionContext, node: AgreeNode): Promise<void> {
  const { text } = await node.send("GET", "/metrics");
  t.regex(text, /^concord_agree_member_up\{member="n3"\} 0$/m);
  t.regex(text, /^concord_agree_voters_needed 2$/m);
  const { stdout } = await runCommand(doctor, [`--node=${node.url}`]);
  t.regex(stdout, /^ETCD MEMBER +ADDRESS +ROLE +STATE$/m);
  t.regex(stdout, /^n3 +https:\/\/127\.0\.0\.1:\d+ +(?:voter|leader) +down$/m);
}
