/** In each mode, the folders and backups of a release open whole, and its nodes work beside today's in both directions. */
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual, promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { why } from "../../cmd/commands/why.ts";
import { MEMBERS_FILE } from "../../lib/server/members-file.ts";
import { STORAGE_FORMAT } from "../../lib/storage/folder.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { startTestNode } from "../support/nodes.ts";
import { connect } from "../support/patience.ts";
import type { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { kindsOf, type KindReplies } from "./kinds.ts";
import { ModeCluster, modesOf, RECORDED_NODES, type Mode } from "./modes.ts";
import { FIFTH, readRecorded, releasedProgram, releasesWith, storageFormatOf, unpacked } from "./releases.ts";

type Recorded = Record<Mode, { readonly ports: readonly number[]; readonly read: KindReplies }>;

function helpersFor(release: string) {
  const { read: readKinds, write: writeKinds } = kindsOf(release);
  /** Waits for replication. A lasting difference fails the assertion, which shows it. */
  async function expectKinds(t: ExecutionContext, nodes: readonly NodeProcess[], mark: string, expected: KindReplies): Promise<void> {
    for (const { url, name } of nodes) {
      const isEqual = async () => isDeepStrictEqual(await readKinds(url, mark).catch(() => undefined), expected);
      await waitFor(`${mark} to reach ${name}`, isEqual).catch(() => undefined);
      t.deepEqual(await readKinds(url, mark), expected, `${mark} at ${name}`);
    }
  }
  return { readKinds, writeKinds, expectKinds };
}

for (const release of releasesWith("modes.json")) {
  const { readKinds, writeKinds, expectKinds } = helpersFor(release);
  for (const mode of modesOf(release)) {
    const recorded = readRecorded<Recorded>(release, "modes.json")[mode];

    test.serial(`${release}, ${mode}: its folders open whole, their keys can be changed, and a backup takes them back`, async (t) => {
      const home = await unpacked(t, release, `${mode}.br`);
      const cluster = await ModeCluster.create(t, mode, home, RECORDED_NODES[mode]);
      // The recorded ports may now belong to other tests.
      for (const at of cluster.ports.keys()) {
        const path = join(home, `node${at}`, MEMBERS_FILE);
        const move = (port: string) => String(cluster.ports[recorded.ports.indexOf(Number(port))]);
        await writeFile(path, (await readFile(path, "utf8")).replace(/(?<=localhost:)\d+/g, move));
      }
      await cluster.start();
      await expectKinds(t, cluster.nodes, "old", recorded.read);
      const model = await startTestNode(t);
      await writeKinds(model.url, "old");
      t.deepEqual(await writeKinds(cluster.nodes[0]!.url, "new", "old"), await writeKinds(model.url, "new", "old"));
      const changed = await readKinds(model.url, "old");
      await expectKinds(t, cluster.nodes, "old", changed);

      const [program, back] = [await releasedProgram(t, release), await temporaryFolder(t)];
      t.like(await runCommand(backup, [join(back, "backup"), `--node=${cluster.nodes[0]!.url}`]), { exitCode: 0 });
      await cluster.stop();
      await promisify(execFile)(process.execPath, [...program, "restore", join(back, "backup"), `--data=${join(back, "node0")}`]);
      const restored = await ModeCluster.create(t, mode, back, 1);
      await restored.start(program);
      await expectKinds(t, restored.nodes, "old", changed);
    });

    test.serial(`${release}, ${mode}: its backup restores whole`, async (t) => {
      const [files, home] = [await unpacked(t, release, `${mode}.br`), await temporaryFolder(t)];
      t.like(await runCommand(restore, [join(files, "backup"), `--data=${join(home, "node0")}`]), { exitCode: 0 });
      const cluster = await ModeCluster.create(t, mode, home, 1);
      await cluster.start();
      await expectKinds(t, cluster.nodes, "old", recorded.read);
    });
  }
}

for (const release of [...releasesWith("modes.json"), FIFTH]) {
  const { readKinds, writeKinds, expectKinds } = helpersFor(release);
  for (const mode of modesOf(release)) {
    test.serial(`${release}, ${mode}: each node serves every kind of key while one is upgraded, and after it goes back`, async (t) => {
      const program = await releasedProgram(t, release);
      const cluster = await ModeCluster.create(t, mode, await temporaryFolder(t), 3);
      const model = await startTestNode(t);
      let before: string | undefined;
      const writeAt = async (at: number, mark: string): Promise<void> => {
        t.deepEqual(await writeKinds(cluster.nodes[at]!.url, mark, before), await writeKinds(model.url, mark, before));
        for (const written of [mark, before ?? mark]) await expectKinds(t, cluster.nodes, written, await readKinds(model.url, written));
        before = mark;
      };
      await cluster.start(program);
      await writeAt(0, "released");
      await cluster.start(undefined, [1]);
      await writeAt(1, "upgraded");
      await cluster.start(undefined, [2]);
      await writeAt(0, "last");
      await cluster.discardFolder(1);
      await cluster.start(program, [1]);
      await writeAt(1, "back");
      if (storageFormatOf(release) < STORAGE_FORMAT) return;
      // A release with today's format can also go back on the folder that today's version has used.
      await cluster.start(program, [2]);
      await writeAt(2, "kept");
    });
  }
}

for (const release of releasesWith("modes.json"))
  for (const mode of modesOf(release).filter((one) => one !== "agreed" && one !== "primary"))
    test.serial(`${release}, ${mode}: nodes with --primary work beside it, also with pipelines and scripts`, async (t) => {
      const { readKinds, writeKinds, expectKinds } = helpersFor(release);
      const cluster = await ModeCluster.create(t, mode, await temporaryFolder(t), 3);
      const [program, model] = [await releasedProgram(t, release), await startTestNode(t)];
      await cluster.start(program);
      for (const at of [0, 1]) await cluster.start(undefined, [at], ["--primary", "--failover=10"]);
      for (const at of [0, 2]) {
        t.deepEqual(await writeKinds(cluster.nodes[at]!.url, `at${at}`), await writeKinds(model.url, `at${at}`));
        await expectKinds(t, cluster.nodes, `at${at}`, await readKinds(model.url, `at${at}`));
      }
      const client = await connectLines(t, cluster.ports[1]!);
      for (let tag = 0; tag < 16; tag++) {
        const script = `EVAL return(redis.call('incr',KEYS[1])) 1 n${tag}`;
        const replies = await Promise.all([`SET n${tag} 1`, script, `INCR n${tag}`, "MULTI", script, "EXEC"].map(client));
        t.deepEqual(replies, ["+OK", ":2", ":3", "+OK", "+QUEUED", "[:4]"]);
      }
    });

test.serial("6f2023e, ring: types and databases work through an older holder, or name the fix", async (t) => {
  const cluster = await ModeCluster.create(t, "ring", await temporaryFolder(t), 3);
  await cluster.start(await releasedProgram(t, "6f2023e"));
  await cluster.start(undefined, [0]);
  const [today, old] = cluster.nodes as [NodeProcess, NodeProcess];
  let tag = 0;
  while ((await send(today.url, "GET", `/v1/why/${tag}`)).json.holders[0].name === today.name) tag++;
  const store = connect({ nodes: [today.url], database: 3, direct: false });
  const values = { counter: 5.5, hash: { a: "x" }, list: ["b", "a"], set: ["a"], string: "a", zset: { a: 1 } };
  for (const type of Object.keys(values) as (keyof typeof values)[]) {
    await store.put(`{${tag}}${type}`, values[type], { type });
    t.like(await store.read(`{${tag}}${type}`), { type, value: values[type] });
  }
  const stream = store.put(`{${tag}}x`, [{ id: "1-0", fields: ["a", "b"] }], { type: "stream" });
  await t.throwsAsync(stream, { code: "invalid", message: /cannot hold a stream.*upgrade it/ });
  await t.throwsAsync(store.memberPage(`{${tag}}hash`), { message: /upgrade it/ });

  // The client asks for types, which this node does not know.
  const direct = connect({ nodes: [old.url], direct: false });
  const watch = direct.watch();
  t.teardown(() => watch.close());
  await watch.opened;
  await direct.put(String(tag), 1);
  t.like((await watch[Symbol.asyncIterator]().next()).value, { key: String(tag), type: undefined });
  t.like((await direct.list()[Symbol.asyncIterator]().next()).value, { key: String(tag), type: undefined });
  t.deepEqual(await direct.getMany([String(tag), "none"]), [1, undefined]);
  t.like(await runCommand(why, [String(tag), `--node=${old.url}`]), { exitCode: 0 });
  await t.throwsAsync(direct.database(3).get("k"), { message: /"db" is unknown.*upgrade it/ });
});

test.serial("c86a3e5, ring: a consumer group is refused whoever holds its stream, and other commands go on", async (t) => {
  const cluster = await ModeCluster.create(t, "ring", await temporaryFolder(t), 3);
  await cluster.start(await releasedProgram(t, "c86a3e5"));
  await cluster.start(undefined, [0]);
  const client = await connectLines(t, cluster.ports[0]!);
  for (let tag = 0; tag < 16; tag++) {
    const [, created, length] = await Promise.all([`XADD s${tag} 1 f v`, `XGROUP CREATE s${tag} g 0`, `XLEN s${tag}`].map(client));
    t.regex(created!, /^-ERR .*(?:upgrade it|holds the key does not know XGROUP)/);
    t.is(length, ":1");
  }
});
