/** A node finds a damaged key name, and `concord restore` rescues the intact keys of its folder. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { cp, rename } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { memberKey } from "../../lib/core/collections/entries.ts";
import { SCRUB_AT_OPEN_MAX } from "../../lib/core/store/store-open.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import { pageBytesOf } from "../../lib/storage/lmdb/free-pages.ts";
import { rescueFolder } from "../../lib/storage/backup/rescue.ts";
import { runCommand } from "../cmd/terminal.ts";
import { hexOf, placesOf } from "../support/bytes.ts";
import { longTest, longTestIf } from "../support/long.ts";
import { startTestNode, until, type TestNode } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";
import { RING, settled } from "../support/rings.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { including } from "../support/explained.ts";

const nameOf = (i: number): string => `user:${String(2 * i).padStart(6, "0")}`;
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => nameOf(i));
const rescue = (from: string, folder: string) => rescueFolder({ from, folder, stopping: new AbortController().signal });

async function fill({ kv }: TestNode, keys: readonly string[]): Promise<void> {
  for (let from = 0; from < keys.length; from += 1_000)
    await kv.write(keys.slice(from, from + 1_000).map((key) => ({ key, value: Buffer.from("1") })));
}

/** Flips a bit in the last character of an entry's name, in every page that has it. The index has the name without the "e". */
function flipName(folder: string, key: string, bit: number): void {
  const path = join(folder, "data.mdb");
  const file = readFileSync(path);
  for (const at of placesOf(file, `e${key}`)) file[at + key.length]! ^= bit;
  writeFileSync(path, file, { flag: "r+" });
}

/** The keys that read as absent, and those that are refused. */
function readAll({ kv }: TestNode, keys: readonly string[]): { absent: string[]; refused: string[] } {
  const [absent, refused]: [string[], string[]] = [[], []];
  for (const key of keys) {
    try {
      if (kv.siblings(key).length === 0) absent.push(key);
    } catch (error) {
      if ((error as { code?: string }).code !== "damaged") throw error;
      refused.push(key);
    }
  }
  return { absent, refused };
}

/** Sends the command until the first node accepts it: after a start, there is no primary yet. */
function whenServed(nodes: readonly TestNode[], line: string): Promise<void> {
  return until(line, async () => !(await nodes[0]!.command(line)).startsWith("Error"), nodes);
}

async function reasonOfStop({ kv }: TestNode): Promise<string> {
  await until("the node to stop", () => kv.status().stopped);
  return kv.status().stopped!;
}

/** Destroys every record that holds this text. */
function destroy(folder: string, text: string, isWholePage = false): void {
  const file = readFileSync(join(folder, "data.mdb"));
  for (const at of [...placesOf(file, text)]) file.fill(0, isWholePage ? at & ~4_095 : at, (isWholePage ? at | 4_095 : at) + 1);
  writeFileSync(join(folder, "data.mdb"), file);
}

function filesIn(folder: string): unknown {
  return readdirSync(folder).map((name) => [name, hexOf(readFileSync(join(folder, name)))]);
}

/** A node that is too large to be checked before it serves. It is damaged just after its start, where that check ends on any machine. */
async function startDamaged(t: ExecutionContext, bit: number) {
  const folder = join(await temporaryFolder(t), "node");
  const keys = namesOf(SCRUB_AT_OPEN_MAX + 1_000);
  const first = await startTestNode(t, { folder });
  await fill(first, keys);
  await first.stop();
  const node = await startTestNode(t, { folder });
  const lost = keys.at(-499)!;
  flipName(folder, lost, bit);
  return { folder, keys, node, lost };
}

longTest("a name that is damaged and still in order is refused at once, and then quarantined", async (t) => {
  const { keys, node, lost } = await startDamaged(t, 1);
  t.deepEqual(readAll(node, keys), { absent: [], refused: [lost] });
  await until("the scrub", () => node.kv.status().scrub.last);
  node.tick();
  await node.kv.write([{ key: "later", value: Buffer.from("1") }]);
  t.deepEqual(readAll(node, keys), { absent: [], refused: [lost] });
  t.deepEqual(node.kv.status().scrub.waitingKeys, [lost]);
});

test.serial("a name that is out of order hides no key, stops the node, and the advised command rescues all other keys", async (t) => {
  const { folder, keys, node, lost } = await startDamaged(t, 0x40);
  t.deepEqual(readAll(node, keys).absent, []);
  const advice = /keys (are )?out of order.* concord restore MOVED_FOLDER --data=/;
  t.regex(await reasonOfStop(node), advice);
  await node.stop();
  await t.throwsAsync(startTestNode(t, { folder }), { message: advice });

  const moved = `${folder}-damaged`;
  await rename(folder, moved);
  const before = filesIn(moved);
  const { exitCode, stdout } = await runCommand(restore, [moved, `--data=${folder}`]);
  t.deepEqual([exitCode, stdout], [1, `${folder}: rescued ${keys.length - 1} values from ${moved}; 1 key lost\nlost: "${lost}"\n`]);
  t.deepEqual(filesIn(moved), before);
  t.deepEqual(readAll(await startTestNode(t, { folder }), keys), { absent: [], refused: [lost] });
});

test.serial("the scrub after a start finds a damaged name without a read, a tick or a schedule", async (t) => {
  const { node } = await startDamaged(t, 0x40);
  t.regex(await reasonOfStop(node), /keys are out of order/);
});

const MODES: Record<string, Partial<ServeOptions>> = { "the default mode": {}, "a primary": { primary: true }, "a ring": RING };

for (const [mode, options] of Object.entries(MODES)) {
  longTestIf(Object.keys(options).length > 0)(
    `with ${mode}, a rescued node gets its lost key from a peer, and keeps the writes and deletions in its log`,
    async (t) => {
      const home = await temporaryFolder(t);
      const ports = await freePorts(2);
      const peers = ports.map((port) => `http://localhost:${port}`);
      const start = (at: number, folder: string) => startTestNode(t, { ...options, port: ports[at]!, peers, folder: join(home, folder) });
      const startBoth = async (folder: string) => {
        const nodes = await Promise.all([start(0, folder), start(1, "peer")]);
        if (options === RING) await settled(nodes);
        return nodes;
      };
      const exists = (node: TestNode, key: string) => node.command(`EXISTS ${key}`);
      const agree = (nodes: readonly TestNode[]) =>
        until("equal data", () => nodes[0]!.kv.hash() === nodes[1]!.kv.hash() && nodes[0]!.kv.status().scrub.waiting === 0, nodes);
      const keys = namesOf(50);
      const [lost, deleted] = [keys[20]!, keys[30]!];

      let nodes = await startBoth("node");
      for (const key of keys) await whenServed(nodes, `SET ${key} 1`);
      await agree(nodes);
      // A stop moves the keys into the data file. The peer's folder is put back later, so it misses what follows.
      await Promise.all(nodes.map((node) => node.stop()));
      await cp(join(home, "peer"), join(home, "peer-before"), { recursive: true });
      nodes = await startBoth("node");
      for (const line of [`DEL ${deleted}`, "SET late 1"]) await whenServed(nodes, line);
      await agree(nodes);
      // A copy of an idle node is what a kill leaves.
      await cp(join(home, "node"), join(home, "damaged"), { recursive: true });
      await Promise.all(nodes.map((node) => node.stop()));
      await rename(join(home, "peer"), join(home, "peer-after"));
      await rename(join(home, "peer-before"), join(home, "peer"));

      flipName(join(home, "damaged"), lost, 0x40);
      t.deepEqual(await rescue(join(home, "damaged"), join(home, "new")), { values: 49, lost: new Set([lost]), warnings: new Set() });
      nodes = await startBoth("new");
      await agree(nodes);
      await whenServed(nodes.toReversed(), `EXISTS ${lost}`);
      t.deepEqual(await Promise.all([lost, deleted, "late"].map((key) => exists(nodes[1], key))), [
        "(integer) 1",
        "(integer) 0",
        "(integer) 1",
      ]);
    },
  );
}

test.serial("a rescue finds the leaves below a lost root, and not the deleted keys in free pages", async (t) => {
  const home = await temporaryFolder(t);
  const [from, folder, keys] = [join(home, "damaged"), join(home, "new"), namesOf(2_000)];
  const deleted = keys.slice(500, 1_500);
  let node = await startTestNode(t, { folder: from });
  await fill(node, keys);
  await node.stop();
  node = await startTestNode(t, { folder: from });
  await node.kv.write(deleted.map((key) => ({ key, value: undefined })));
  await node.stop();
  const file = readFileSync(join(from, "data.mdb"));
  t.true(...including(file, `e${deleted[500]}`));
  const pageBytes = pageBytesOf(join(from, "data.mdb"));
  for (let at = 0; at < file.length; at += pageBytes) if (file.readUInt16LE(at + 18) === 1) file.fill(0, at, at + pageBytes);
  writeFileSync(join(from, "data.mdb"), file);
  t.deepEqual(await rescue(from, folder), { values: 1_000, lost: new Set(), warnings: new Set() });
  t.deepEqual(readAll(await startTestNode(t, { folder }), keys), { absent: deleted, refused: [] });
  await t.throwsAsync(rescue(from, join(from, "inside")), { code: "invalid" });
});

/** Starts a rescued node that has lost two overwrites, and a peer that never received them. `whole`: a hash to store as one value first. */
async function loseOverwrites(t: ExecutionContext, options: Partial<ServeOptions>, writes: { whole?: object; saved: string[] }) {
  const [home, ports] = [await temporaryFolder(t), await freePorts(2)];
  const peers = ports.map((port) => `http://localhost:${port}`);
  const path = (name: string) => join(home, name);
  const start = (name: string, at: number) => startTestNode(t, { ...options, port: ports[at]!, peers, folder: path(name) });
  let nodes: TestNode[] = [];
  const stop = () => Promise.all(nodes.map((node) => node.stop()));
  const run = async (folders: readonly string[], ...lines: string[]): Promise<void> => {
    nodes = await Promise.all(folders.map(start));
    await until("both are up", () => nodes.every((node) => node.lines.includes("All peers are up")), nodes);
    if (options === RING) await settled(nodes);
    for (const line of lines) await whenServed(nodes, line);
    await until("equal data", () => nodes[0]!.kv.hash() === nodes[1]!.kv.hash(), nodes);
  };
  if (writes.whole !== undefined) {
    nodes = [await startTestNode(t, { port: ports[0]!, peers, folder: path("node"), merge: [{ prefix: "hash", policy: "fields" }] })];
    await nodes[0]!.kv.write([{ key: "hash", value: Buffer.from(JSON.stringify(writes.whole)) }]);
    await stop();
  }
  await run(["node", "peer"], ...writes.saved);
  await runCommand(backup, [path("backup"), `--node=${peers[0]}`]);
  await stop();
  await cp(path("peer"), path("old-peer"), { recursive: true });
  await run(["node", "peer"], "MSET lost DOOMED newer 2", "HSET hash lost DOOMED newer 2", "HDEL hash removed");
  await stop();
  destroy(path("node"), "DOOMED");
  t.deepEqual((await rescue(path("node"), path("new"))).lost, new Set(["lost", "hash"]));
  await run(["new", "old-peer"], "SET serves 1");

  const checkRestoreAt = async (node: TestNode): Promise<void> => {
    const { exitCode, stdout } = await runCommand(restore, [path("backup"), `--node=${node.url}`]);
    const lines = ["2 keys restored, 0 unchanged, 1 skipped (changed since the backup)", 'concord restore: skipped "newer"'];
    t.deepEqual([exitCode, stdout.split("\n", 2)], [0, lines]);
    await until("the end of the quarantine", () => nodes.every(({ kv }) => kv.status().scrub.waiting === 0), nodes);
    t.is(await node.command("MGET lost newer"), '1) "saved"\n2) "2"');
    t.is(await node.command("HMGET hash lost newer removed"), '1) "saved"\n2) "2"\n3) (nil)');
  };
  return { rescued: nodes[0]!, peer: nodes[1]!, checkRestoreAt };
}

const SAVE_STRINGS = "MSET lost saved newer saved";
const SAVE_HASH = "HSET hash lost saved newer saved removed saved";

for (const [mode, options] of Object.entries(MODES)) {
  test.serial(
    `with ${mode}, a peer that had only the overwritten values refuses the lost keys, and a backup brings them back`,
    async (t) => {
      const { peer, checkRestoreAt } = await loseOverwrites(t, options, { saved: [SAVE_STRINGS, SAVE_HASH] });
      t.deepEqual(readAll(peer, ["lost", "hash", "newer"]), { absent: [], refused: ["lost", "hash"] });
      await checkRestoreAt(peer);
    },
  );
}

test.serial("of a hash that was stored as one value, the peer keeps the older field, and a backup repairs the rescued node", async (t) => {
  const { rescued, peer, checkRestoreAt } = await loseOverwrites(
    t,
    {},
    { whole: { lost: "saved", newer: "saved", removed: "saved" }, saved: [SAVE_STRINGS] },
  );
  t.deepEqual(readAll(peer, ["lost", "hash", "newer"]), { absent: [], refused: ["lost"] });
  t.is(await peer.command("HMGET hash lost newer removed"), '1) "saved"\n2) "2"\n3) (nil)');
  t.deepEqual(readAll(rescued, ["lost", "hash", "newer"]), { absent: [], refused: ["lost", "hash"] });
  await checkRestoreAt(rescued);
});

longTest("a backup supplies the lost members of large and small collections, and the restore names a key that stays damaged", async (t) => {
  const home = await temporaryFolder(t);
  const [from, folder, file] = [join(home, "damaged"), join(home, "new"), join(home, "backup")];
  let node = await startTestNode(t, { folder: from });
  const lines = ["ZADD ranks 1 first 2 second", "RPUSH list 1 DOOMED", "HSET sole f DOOMED", "INCRBY counter 7", "SET deleted 1"];
  for (const line of [...lines, `HSET large a DOOMED ${namesOf(10_500).join(" 1 ")} 1 z DOOMED`]) await node.command(line);
  await runCommand(backup, [file, `--node=${node.url}`]);
  for (const line of [`HSET large ${nameOf(10_400)} 2`, "SET counter DOOMED"]) await node.command(line);
  const reads = ["ZRANGE ranks 0 -1 WITHSCORES", "HGETALL sole", `HMGET large a z ${nameOf(10_400)}`];
  const before = await Promise.all(reads.map((line) => node.command(line)));
  await node.stop();
  destroy(from, "DOOMED");
  flipName(from, memberKey("ranks", "zset", "second"), 1);
  t.is((await rescue(from, folder)).lost.size, 5);
  node = await startTestNode(t, { folder });
  await node.command("DEL deleted");
  const { exitCode, stdout, failure } = await runCommand(restore, [file, `--node=${node.url}`, "--lost"]);
  t.is(node.kv.get("deleted"), undefined);
  t.deepEqual(node.kv.status().scrub.waitingKeys, ["list"]);
  t.deepEqual([exitCode, stdout], [3, "4 keys restored, 0 unchanged\n"]);
  t.regex(failure, /"list": the key is still damaged/);
  t.deepEqual(await Promise.all([...reads, "GET counter"].map((line) => node.command(line))), [...before, '"7"']);
});

for (const isBypassed of [false, true]) {
  test.serial(`without the checkpoint marks, the log is ${isBypassed ? "not replayed over newer data" : "replayed"}`, async (t) => {
    const home = await temporaryFolder(t);
    const [from, folder, keys] = [join(home, "damaged"), join(home, "new"), namesOf(2_200)];
    const node = await startTestNode(t, { folder: join(home, "node") });
    await fill(node, keys.slice(0, 2_000));
    // A large batch follows a checkpoint, and goes straight to the data file.
    const writeLarge = (key: string) => node.kv.write([{ key, value: Buffer.alloc(500_000), contentType: "image/png" }]);
    await writeLarge("large");
    await fill(node, keys.slice(2_000));
    await node.kv.write(keys.slice(0, 100).map((key) => ({ key, value: undefined })));
    if (isBypassed) await writeLarge(keys[0]!);
    await cp(join(home, "node"), from, { recursive: true });
    destroy(from, "journal 1", true);
    await rescue(from, folder);
    const changed = [...keys.slice(0, 100), ...keys.slice(2_000)];
    t.deepEqual(readAll(await startTestNode(t, { folder }), changed), { absent: keys.slice(isBypassed ? 1 : 0, 100), refused: [] });
  });
}
