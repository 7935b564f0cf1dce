/** One cluster of real nodes and real etcd members walks through its life. The slower situations are in test/torture/agree-members.ts. */
import { createSecretKey } from "node:crypto";
import { execFile, execFileSync } from "node:child_process";
import { statSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { createMemberTls } from "../../../lib/agree/member/certificates.ts";
import { createClusterKey, readClusterKeys } from "../../../lib/net/auth/cluster-key.ts";
import { findingsIn } from "../../../lib/web/run/findings.ts";
import { memberState } from "../../../lib/web/run/verdict.ts";
import { plainEnvironment } from "../../support/processes.ts";
import { AgreeGroup, type AgreeNode } from "../../support/agree-group.ts";
import { MAIN } from "../../support/launch.ts";
import { freePort } from "../../support/ports.ts";
import { clusterKeyFile } from "../../support/secrets.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";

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

async function checkClosed(t: ExecutionContext, node: AgreeNode, keyFile: string): Promise<void> {
  t.is(statSync(join(node.folder, "agree")).mode & 0o777, 0o700);
  const own = await createMemberTls(readClusterKeys(keyFile), "127.0.0.1");
  const get = ({ cert, key }: { cert?: string; key?: string }): Promise<string> =>
    new Promise((resolve) => {
      const options = { host: "127.0.0.1", port: node.etcdPort, path: "/members", ca: own.ca, cert, key, agent: false };
      request(options, (response) => resolve(String(response.resume().statusCode)))
        .on("error", () => resolve("refused"))
        .end();
    });
  const other = createSecretKey(Buffer.from(createClusterKey()));
  const rotating = await createMemberTls([...readClusterKeys(keyFile), other], "127.0.0.1");
  const strangers = [{}, await createMemberTls([other], "127.0.0.1"), await createMemberTls([], "127.0.0.1")];
  t.deepEqual(await Promise.all([own, rotating, ...strangers].map(get)), ["200", "200", "refused", "refused", "refused"]);
  t.notRegex(await fetch(`http://127.0.0.1:${node.etcdPort}/members`).then((response) => response.text(), String), /peerURLs/);
  const flags = execFileSync(needTool("ps"), ["-ww", "-o", "args=", "-p", `${(await node.view())!.pid}`], { encoding: "utf8" }).split(
    /\s+/,
  );
  t.true(flags.includes("--listen-client-urls=unix://client:0"));
}

async function checkReports(t: ExecutionContext, node: AgreeNode): Promise<void> {
  const { text } = await node.send("GET", "/metrics");
  t.regex(text, /^concord_agree_member_up\{member="n3"\} 0$/m);
  t.regex(text, /^concord_agree_voters_needed 2$/m);
  const doctor = promisify(execFile)(process.execPath, [...MAIN, "doctor", `--node=${node.url}`], { env: plainEnvironment() });
  const { stdout } = await doctor.catch((error: unknown) => error as { stdout: string });
  t.regex(stdout, /^ETCD MEMBER +ADDRESS +ROLE +STATE$/m);
  t.regex(stdout, /^n3 +https:\/\/127\.0\.0\.1:\d+ +(?:voter|leader) +down$/m);
}
