/** The option `voters`, and the record that a node keeps in its folder. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../../cmd/commands/backup.ts";
import { restore } from "../../../../cmd/commands/restore.ts";
import { up } from "../../../../cmd/commands/up/up.ts";
import { blankRecord, listOf, type VoterRecord } from "../../../../lib/core/interface/voters.ts";
import type { ServeOptions } from "../../../../lib/server/serve.ts";
import { featuresOf } from "../../../../lib/storage/folder.ts";
import { DATA_FILE } from "../../../../lib/storage/lmdb/probe.ts";
import { readVoterRecord, VOTERS_FILE, writeVoterRecord } from "../../../../lib/storage/voter-record.ts";
import { WAL_FILE } from "../../../../lib/storage/wal/wal-file.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { placesOf } from "../../../support/bytes.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, startTimedNode, until } from "../../../support/nodes.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { primaryStatus } from "../support.ts";

const [NO_VOTERS, CONVERTING] = [
  { hasVoters: false, hasOneHistory: false },
  { hasVoters: true, hasOneHistory: false },
];

/** What the folder's format says. Its number also depends on the cluster level, which a lone node raises soon. */
async function votersIn(folder: string) {
  const { hasVoters, hasOneHistory } = await featuresOf(folder);
  return { hasVoters, hasOneHistory };
}

const voters = ["node1", "node2", "node3"];
const ADMITTED: VoterRecord = { term: 7, primary: "\x01\xff345678", list: listOf(voters, 2), admittedAs: "node1" };
const SUSPENDED: VoterRecord = { ...ADMITTED, admittedAs: undefined };
const VALUE = "a value that is easy to find";

/** Starts node1, and stops it again. */
async function visit(t: ExecutionContext, folder: string, options: Partial<ServeOptions> = {}) {
  const node = await startTestNode(t, { name: "node1", folder, ...options });
  const status = await primaryStatus(node);
  await node.stop();
  return { status, log: node.lines.join("\n") };
}

/** The folder of a voter that counts, with one key. */
async function admittedFolder(t: ExecutionContext): Promise<string> {
  const folder = await temporaryFolder(t);
  const node = await startTestNode(t, { name: "node1", folder });
  await node.kv.write([{ key: "k", value: Buffer.from(JSON.stringify(VALUE)) }]);
  await node.stop();
  await writeVoterRecord(folder, ADMITTED);
  return folder;
}

test.serial("a list or a setting that voters cannot work with is refused, with the remedy", async (t) => {
  const [folder, partitioned] = [await temporaryFolder(t), await temporaryFolder(t)];
  await visit(t, partitioned, { copies: 1 });
  const cases: readonly (readonly [Partial<ServeOptions>, RegExp])[] = [
    [{ voters: ["a", "b", "a"] }, /a is listed twice: give each node its own --id/],
    [{ voters: ["a", ""] }, /"" is not a node's name: list the names that --id gives/],
    [{ voters: ["http://localhost:8001"] }, /is not a node's name/],
    [{ voters: [..."abcdefghij"] }, /10 voters, and the limit is 9/],
    [{ voters: "a,b,c" as never }, /must be an array/],
    [{ primary: false }, /remove --primary=false/],
    [{ folder: undefined }, /remove --memory/],
    [{ copies: 3 }, /remove --copies/],
    [{ folder: partitioned }, /is partitioned.*remove --voters/],
    [{ folder: await admittedFolder(t), voters: undefined, copies: 3 }, /has voters.*remove --copies/],
  ];
  for (const [options, message] of cases)
    await t.throwsAsync(startTestNode(t, { folder, voters, ...options }), { code: "invalid", message });
  t.is(await readVoterRecord(partitioned), "none");
  t.regex((await runCommand(up, ["--voters", "--memory"])).failure, /remove --memory/);
  t.regex((await runCommand(up, ["--voters=node1,node4"])).failure, /names node4, but the nodes are node1, node2, node3/);
});

test.serial("a new folder gets a blank record, which a corrected list replaces; an even number gets a warning", async (t) => {
  const folder = await temporaryFolder(t);
  t.regex((await visit(t, folder, { voters: ["node1", "nod2"] })).log, /With 2 voters, the cluster stops when either fails/);
  t.like((await visit(t, folder, { voters, primary: "jobs", failoverMs: 9_000 })).status, { name: "jobs", failoverMs: 9_000 });
  t.deepEqual([await readVoterRecord(folder), await votersIn(folder)], [blankRecord(voters), CONVERTING]);
});

test.serial("a name that no member has is logged once", async (t) => {
  const node = await startTimedNode(t, { name: "node1", folder: await temporaryFolder(t), voters });
  const warnings = () => node.lines.filter((line) => line.includes("not in effect yet"));
  await until("the warning", () => warnings().length > 0);
  t.regex(warnings().join("\n"), /^[^\n]*no member is called node2[^\n]*$/);
});

test.serial("a folder that has run without voters keeps its format until the list takes effect", async (t) => {
  const folder = await temporaryFolder(t);
  await visit(t, folder);
  const node = await startTestNode(t, { name: "node1", folder, voters });
  t.is(await node.command("SET k v"), "OK");
  t.deepEqual([await readVoterRecord(folder), await votersIn(folder)], ["none", NO_VOTERS]);
});

test.serial("the folder keeps the list without the option, and an empty list drops it", async (t) => {
  const folder = await admittedFolder(t);
  t.like((await visit(t, folder)).status, { name: "mymaster", voters: { isInEffect: true, needed: 2 } });
  t.deepEqual(await readVoterRecord(folder), ADMITTED);
  const { status, log } = await visit(t, folder, { voters: [] });
  t.regex(log, /has dropped its voters/);
  t.deepEqual([status, await readVoterRecord(folder), await votersIn(folder)], [undefined, "none", NO_VOTERS]);
});

for (const primary of [false, true])
  test.serial(`an empty list is refused beside a peer that holds the list, ${primary ? "with" : "without"} a primary`, async (t) => {
    const [folder, other] = [await admittedFolder(t), await temporaryFolder(t)];
    await visit(t, other);
    await writeVoterRecord(other, { ...ADMITTED, admittedAs: "node2" });
    const peer = await startTestNode(t, { name: "node2", folder: other });
    const node = await startTestNode(t, { name: "node1", folder, voters: [], primary, peers: [peer.url] });
    await node.ready;
    await peer.stop();
    const refusal = /--voters=none, but a peer still has voters\. Restart it with/;
    for (const path of ["/readyz", "/v1/kv/k"]) {
      const { status, text } = await send(node.url, "GET", path);
      t.is(status, 503, path);
      t.regex(text, refusal);
    }
    const ask = await connectLines(t, node.port);
    for (const line of ["GET k", "SET lock me NX", "DBSIZE", "SCAN 0", "EVAL return(redis.call('GET','k')) 0"])
      t.regex(await ask(line), refusal, line);
    await node.stop();
    t.deepEqual(await readVoterRecord(folder), SUSPENDED);
  });

test.serial("an empty list serves beside a new machine, whose list is not in effect", async (t) => {
  const peer = await startTestNode(t, { name: "node2", folder: await temporaryFolder(t), voters });
  const node = await startTestNode(t, { name: "node1", folder: await admittedFolder(t), voters: [], peers: [peer.url] });
  await node.ready;
  t.like((await send(node.url, "GET", "/status")).json.peers[0], { name: "node2", status: "alive" });
  t.is(await node.command("SET k v"), "OK");
});

test.serial("the record keeps a longer lease through a start, and the log explains the wait", async (t) => {
  const [folder, record] = [await admittedFolder(t), { ...ADMITTED, leaseMs: 3_600_000 }];
  await writeVoterRecord(folder, record);
  t.regex((await visit(t, folder)).log, /longer --failover, so it votes for no new primary for up to 3600 s/);
  t.deepEqual(await readVoterRecord(folder), record);
});

for (const [what, spoil] of Object.entries({
  deleted: (file: string) => rmSync(file),
  "changed in one digit": (file: string) => writeFileSync(file, readFileSync(file, "utf8").replace('"term": 7', '"term": 3')),
}))
  test.serial(`a record that was ${what} needs the option, and starts blank, also after a rescue`, async (t) => {
    const [folder, rescued] = [await admittedFolder(t), await temporaryFolder(t)];
    spoil(join(folder, VOTERS_FILE));
    await runCommand(restore, [folder, `--data=${rescued}`]);
    for (const one of [folder, rescued]) {
      await t.throwsAsync(visit(t, one), { code: "invalid", message: /missing or damaged: start the node with the cluster's --voters/ });
      await visit(t, one, { voters });
      t.deepEqual(await readVoterRecord(one), blankRecord(voters));
    }
  });

test.serial("a voter whose start corrects damage does not count", async (t) => {
  const folder = await admittedFolder(t);
  const bytes = readFileSync(join(folder, DATA_FILE));
  for (const at of placesOf(bytes, VALUE)) bytes[at]! ^= 1;
  writeFileSync(join(folder, DATA_FILE), bytes);
  t.deepEqual((await visit(t, folder)).status.voters?.members[0], { name: "node1", state: "joining" });
  t.deepEqual(await readVoterRecord(folder), SUSPENDED);
});

test.serial("nor does one whose log was damaged, after the operator has emptied the log", async (t) => {
  const folder = await admittedFolder(t);
  rmSync(join(folder, WAL_FILE));
  await t.throwsAsync(visit(t, folder), { code: "damaged", message: /with an empty file/ });
  writeFileSync(join(folder, WAL_FILE), "");
  t.deepEqual((await visit(t, folder)).status.voters?.members[0], { name: "node1", state: "joining" });
});

test.serial("a rescue keeps the list and the term, but not the vote; a backup has no record", async (t) => {
  const [folder, rescued, home] = [await admittedFolder(t), await temporaryFolder(t), await temporaryFolder(t)];
  t.like(await runCommand(restore, [folder, `--data=${rescued}`]), { exitCode: 0 });
  t.deepEqual([await readVoterRecord(rescued), await votersIn(rescued)], [SUSPENDED, CONVERTING]);

  // The node has no majority, which a backup does not need.
  const node = await startTestNode(t, { name: "node1", folder });
  t.like(await runCommand(backup, [join(home, "backup"), `--node=${node.url}`]), { exitCode: 0 });
  t.like(await runCommand(restore, [join(home, "backup"), `--data=${join(home, "data")}`]), { exitCode: 0 });
  t.deepEqual([await readVoterRecord(join(home, "data")), await votersIn(join(home, "data"))], ["none", NO_VOTERS]);
  await visit(t, join(home, "data"), { voters });
  t.deepEqual(await readVoterRecord(join(home, "data")), blankRecord(voters));
});
