/** The situations in the life of an etcd group. Each starts its own nodes, and throws on a violation. */
import assert from "node:assert/strict";
import { cp, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createClusterKey } from "../../lib/net/auth/cluster-key.ts";
import { startNode } from "../../lib/server/serve.ts";
import { AgreeGroup, type AgreeNode } from "../support/agree-group.ts";
import { freePort } from "../support/ports.ts";
import { secretFile } from "../support/secrets.ts";
import { temporaryFolder, withTeardown, type Teardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { playSeeds, type Log, type Seeds, type Verdict } from "./seeds.ts";

type Situation = (t: Teardown, log: Log) => Promise<void>;

export const SITUATIONS: Readonly<Record<string, Situation>> = {
  "three join at once, and nodes beyond seven are clients": growToNine,
  "the leader dies": loseLeaders,
  "a removed founder restarts alone": restartRemovedFounder,
  "a founder without peers is wiped": wipeLoneFounder,
  "a lone node is added with POST /join": joinByRequest,
  "a member is damaged, moves, and is copied": disturbFolders,
  "the cluster key is rotated": rotateKey,
  "the majority is lost": loseMajority,
  "history fills the quota": fillQuota,
};

/** Seeds cycle through the situations. */
export async function run(seeds: Seeds): Promise<Verdict> {
  const all = Object.entries(SITUATIONS);
  const play = async (seed: number): Promise<void> => {
    const [name, situation] = all[(seed - 1) % all.length]!;
    seeds.log(`${seed}. ${name}`);
    await withTeardown((t) => situation(t, seeds.log));
  };
  const broken = await playSeeds(seeds, play, { areIndependent: true });
  seeds.log(`${seeds.count} situations of an etcd group; ${broken.length} violations`);
  return { broken };
}

async function growToNine(t: Teardown): Promise<void> {
  const [group, ...nodes] = await AgreeGroup.start(t, 3);
  for (const voters of [6, 7]) {
    nodes.push(...(await Promise.all(nodes.slice(0, 3).map((via) => group.add(via)))));
    await group.settled(nodes, voters);
    await group.check(nodes);
  }
  const modes = await Promise.all(nodes.map(async (node) => (await node.view())?.mode));
  const clients = nodes.filter((_, at) => modes[at] === "client");
  assert.equal(clients.length, 2);
  await group.check([...clients, ...nodes]);
  // A client becomes a voter.
  const [lost, ...rest] = nodes as [AgreeNode, ...AgreeNode[]];
  await lost.kill();
  await forget(clients[0]!, lost);
  const { members } = await group.settled(rest, 7);
  for (const { name, url } of members) assert.equal(url, `https://127.0.0.1:${rest.find((node) => node.name === name)!.etcdPort}`);
  await group.check(rest);
}

async function loseLeaders(t: Teardown, log: Log): Promise<void> {
  const [group, ...nodes] = await AgreeGroup.start(t, 3);
  const gapsMs: number[] = [];
  for (let round = 0; round < 10; round++) {
    const { leader, members } = await group.settled(nodes);
    const victim = nodes.find(({ name }) => name === leader)!;
    await group.check(nodes.slice(0, 1));
    const startMs = performance.now();
    await victim.end("SIGKILL");
    await group.write(nodes.find((node) => node !== victim)!);
    gapsMs.push(Math.round(performance.now() - startMs));
    await victim.start();
    assert.deepEqual(urlsOf((await group.settled(nodes)).members), urlsOf(members));
  }
  await group.check(nodes);
  log(`writes resumed ${gapsMs.sort((a, b) => a - b).join(", ")} ms after the leader was killed`);
}

async function restartRemovedFounder(t: Teardown): Promise<void> {
  const [group, founder] = (await AgreeGroup.start(t, 1)) as [AgreeGroup, AgreeNode];
  const others = [await group.add(founder), await group.add(founder)];
  const { group: id } = await group.settled([founder, ...others]);
  await group.check([founder]);
  await waitFor("the founder to leave", async () => (await founder.send("POST", "/v1/members/leave")).status === 200, { nodes: [founder] });
  await founder.exited;
  await group.settled(others);
  await Promise.all(others.map((node) => node.end("SIGTERM")));
  await founder.start();
  await waitFor("the founder to report that it waits", async () => (await founder.attention()).includes("finds no leader"));
  const { group: remembered, pid } = (await founder.view())!;
  assert.deepEqual([remembered, pid], [id, undefined]);
  assert.equal((await founder.send("POST", "/key", { "lock:second": 1 })).status, 503);
  await Promise.all(others.map((node) => node.start()));
  assert.equal((await group.settled([founder, ...others])).group, id);
  await group.check([founder, ...others]);
}

async function wipeLoneFounder(t: Teardown): Promise<void> {
  const [group, founder] = (await AgreeGroup.start(t, 1)) as [AgreeGroup, AgreeNode];
  const nodes = [founder, await group.add(founder), await group.add(founder)];
  const { group: id } = await group.settled(nodes);
  await group.check(nodes);
  await founder.wipe();
  // Paused nodes do not ping it, so only their etcd members can show it that the group exists.
  for (const { pid } of nodes.slice(1)) process.kill(pid, "SIGSTOP");
  await founder.start();
  await waitFor("the founder to notice", async () => (await founder.view())?.why?.includes("has a member at this address"), { nodes });
  for (const { pid } of nodes.slice(1)) process.kill(pid, "SIGCONT");
  assert.equal((await group.settled(nodes)).group, id);
  await group.check(nodes);
}

async function joinByRequest(t: Teardown): Promise<void> {
  const [group, first] = (await AgreeGroup.start(t, 1)) as [AgreeGroup, AgreeNode];
  await group.check([first]);
  const [empty, used] = await Promise.all([group.add(), group.add()]);
  await Promise.all([group.settled([empty]), group.settled([used])]);
  await waitFor("a write", async () => (await used.send("POST", "/key", { "lock:own": 1 })).status !== 503);
  const request = (node: AgreeNode) => first.send("POST", "/join", { node_id: node.name, address: `127.0.0.1:${node.port}` });
  const joined = await waitFor("the join", () => request(empty).then((answer) => answer.status !== 503 && answer));
  assert.deepEqual(joined, { status: 200, text: `{"message":"node ${empty.name} joined successfully"}` });
  await group.settled([first, empty]);
  await group.check([empty, first]);
  assert.notEqual((await request(used)).status, 200);
  await waitFor("the finding", async () => /different etcd groups|belongs to cluster/.test(await first.attention()), {
    nodes: [first, used],
  });
  assert.notEqual((await used.view())?.group, (await first.view())?.group);
}

async function disturbFolders(t: Teardown): Promise<void> {
  const [group, ...nodes] = await AgreeGroup.start(t, 3);
  const [first, second, third] = nodes as [AgreeNode, AgreeNode, AgreeNode];
  await group.check(nodes);
  await first.kill();
  const wal = join(first.folder, "agree/etcd/member/wal");
  for (const file of await readdir(wal)) await writeFile(join(wal, file), Buffer.alloc(4_096, 7));
  await first.start();
  await group.settled(nodes);
  assert.match(first.lines.join("\n"), /moved its etcd data to .* because etcd cannot read its files/);

  await second.kill();
  second.etcdPort = await freePort();
  await second.start();
  const url = `https://127.0.0.1:${second.etcdPort}`;
  await waitFor("the new address", async () => urlsOf((await group.settled(nodes)).members).includes(url), { nodes });
  await group.check(nodes);

  const copy = await group.add();
  await copy.wipe();
  await third.end("SIGTERM");
  await cp(third.folder, copy.folder, { recursive: true });
  await third.start();
  await group.settled(nodes);
  await copy.start();
  await group.settled([...nodes, copy]);
  await group.check([copy, ...nodes]);

  await third.kill();
  await rm(join(third.folder, "agree"), { recursive: true });
  await third.start();
  await group.settled([...nodes, copy]);
  await group.check([third]);
}

async function rotateKey(t: Teardown): Promise<void> {
  const [old, next] = [createClusterKey(), createClusterKey()];
  const file = await secretFile(t, `${old}\n`);
  const [group, ...nodes] = await AgreeGroup.start(t, 3, [`--cluster-key-file=${file}`]);
  for (const keys of [[old, next], [next, old], [next]]) {
    for (const { lines } of nodes) lines.length = 0;
    await writeFile(file, `${keys.join("\n")}\n`);
    await waitFor("the reload", () => nodes.every(({ lines }) => lines.some((line) => line.includes("was reloaded"))), { nodes });
    // Longer than a round, in which a member notices the change.
    await sleep(1_500);
    await group.settled(nodes);
    await group.check(nodes);
  }
  nodes.push(await group.add(nodes[0]));
  await group.settled(nodes);
  await group.check(nodes);
}

async function loseMajority(t: Teardown): Promise<void> {
  const [group, ...nodes] = await AgreeGroup.start(t, 4);
  const [survivor, witness, ...lost] = nodes as [AgreeNode, AgreeNode, AgreeNode, AgreeNode];
  await group.check(nodes);
  await Promise.all(lost.map((node) => node.kill()));
  const flag = await waitFor("the remedy", async () => /--agree-recover=\w+/.exec(await survivor.attention())?.[0], { nodes });
  assert.match((await survivor.view())!.why!, /^3 of 4 etcd members must be up, and n[34], n[34] are missing$/);
  assert.equal((await survivor.send("POST", "/store", { key: "local", value: 1 })).status, 200);
  await survivor.end("SIGTERM");
  await survivor.start({ extra: [flag] });
  const { group: id } = await group.settled([survivor, witness]);
  await group.check([survivor, witness]);
  // The flag is still there, and a lost node returns after all.
  await survivor.end("SIGTERM");
  await Promise.all([survivor.start({ extra: [flag] }), lost[0].start()]);
  assert.equal((await group.settled([survivor, witness, lost[0]])).group, id);
  await group.check([lost[0], survivor, witness]);
}

async function fillQuota(t: Teardown, log: Log): Promise<void> {
  const quotaBytes = 8 * 1024 * 1024;
  const lines: string[] = [];
  const options = { port: 0, peers: [], folder: await temporaryFolder(t), merge: [{ prefix: "", policy: "agreed" }] } as const;
  const node = await startNode({ ...options, agree: { quotaBytes }, log: { write: (_level, line) => void lines.push(line) } });
  t.teardown(() => node.stop());
  const send = async (method: string, key: string): Promise<number> => {
    const response = await fetch(`${node.url}/v1/kv/${key}`, { method, ...(method === "PUT" && { body: "x".repeat(200_000) }) });
    await response.arrayBuffer();
    return response.status;
  };
  const accepted = (method: string, key: string) => waitFor(`${method} ${key}`, async () => (await send(method, key)) < 300);
  // Ten times the quota in rewrites of one key.
  for (let i = 0; i < 400; i++) await accepted("PUT", "one");
  log(`the quota alarm was cleared ${lines.filter((line) => line.includes("accepts writes again")).length} times during the rewrites`);
  // Live keys cannot be compacted away, but deleting them must work and make room.
  let count = 0;
  const isRefused = async () => (await send("PUT", `key${count++}`)) >= 500 && count * 200_000 > quotaBytes;
  await waitFor("a full quota", isRefused);
  for (let i = 0; i < count; i++) assert.notEqual(await send("DELETE", `key${i}`), 507);
  await accepted("PUT", "after");
}

async function forget(at: AgreeNode, lost: AgreeNode): Promise<void> {
  await waitFor(`${lost.name} to be forgotten`, async () => (await at.send("POST", `/v1/members/forget?name=${lost.name}`)).status === 200);
}

function urlsOf(members: readonly { readonly url: string }[]): string[] {
  return members.map(({ url }) => url).sort();
}
