/** A real node on a small disk: it rejects writes that do not fit, accepts them after deletions, and frees space on compaction. */
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { appendFile, cp, mkdir, rm, stat, truncate } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { compact } from "../../cmd/commands/compact.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { members } from "../../cmd/commands/members.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { ring } from "../../cmd/commands/ring.ts";
import { scrub } from "../../cmd/commands/scrub.ts";
import { runCommand } from "../cmd/terminal.ts";
import { recordedData } from "../released/data.ts";
import { unpacked } from "../released/releases.ts";
import { testWithSmallDisk, unshareFlag, withSmallDisk } from "../support/conditions.ts";
import { send } from "../support/http.ts";
import { MAIN, ROOT, slowTimer } from "../support/launch.ts";
import { startTestNode } from "../support/nodes.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { pairs, putAll, sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { isRingSettled, ringReport } from "../support/rings.ts";
import { allAlive, createStar } from "../support/star.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { compared } from "../support/explained.ts";

const MIB = 1024 * 1024;
const SMALL_BYTES = 60_000;
/** More than a request of small values, so it cannot fit where that was rejected. */
const LARGE_BYTES = 700_000;
const PER_REQUEST = 10;

async function mountLastingDisk(t: ExecutionContext) {
  const folder = await temporaryFolder(t);
  // This process keeps the disk mounted while the node restarts.
  const [unshare, ...mount] = withSmallDisk(folder, 24 * MIB);
  const holder = spawn(unshare, [...mount, "sh", "-c", "echo && exec cat"], { cwd: ROOT });
  t.teardown(() => void holder.kill());
  await once(holder.stdout, "data");
  const wrap = [
    "nsenter",
    `--target=${holder.pid}`,
    "--mount",
    "--wd",
    ...(unshareFlag() === "-rm" ? ["--user", "--preserve-credentials"] : []),
  ];
  const otherFile = `/proc/${holder.pid}/root${folder}/other`;
  const takeFreeSpace = () => t.throwsAsync(appendFile(otherFile, Buffer.alloc(24 * MIB)), { code: "ENOSPC" });
  // A ring's node notices a filling disk by itself, and starts a checkpoint. It exits if the space for that is taken too.
  const takeFreeSpaceAtOnce = async ({ pid }: NodeProcess): Promise<void> => {
    process.kill(pid, "SIGSTOP");
    await takeFreeSpace();
    process.kill(pid, "SIGCONT");
  };
  return { folder, wrap, otherFile, takeFreeSpace, takeFreeSpaceAtOnce };
}

testWithSmallDisk("a full disk returns 507 for writes, serves reads and deletions, and accepts large values after deletions", async (t) => {
  const folder = await temporaryFolder(t);
  const port = await freePort();
  const node = new NodeProcess(t, port, { folder: join(folder, "data") });
  await mkdir(folder, { recursive: true });
  await node.start({ wrap: withSmallDisk(folder, 16 * MIB) });
  const batch = async (operations: object[]): Promise<number> =>
    (await fetch(`${node.url}/v1/batch`, { method: "POST", body: JSON.stringify({ operations }) })).status;
  const put = (key: string, bytes: number) => ({ op: "put", key, value: "x".repeat(bytes) });

  for (const round of [1, 2]) {
    const written: string[] = [];
    for (let status = 200; status === 200;) {
      const keys = Array.from({ length: PER_REQUEST }, (_, i) => `${round} ${written.length + i}`);
      status = await batch(keys.map((key) => put(key, SMALL_BYTES)));
      t.true(status === 200 || status === 507, `${status}`);
      if (status === 200) written.push(...keys);
    }
    t.true(written.length * SMALL_BYTES > 8 * MIB, `${written.length} values fit`);
    t.is(await batch([put("large", LARGE_BYTES)]), 507);
    for (const key of written) t.is(await node.client.get(key), "x".repeat(SMALL_BYTES), key);
    for (let from = 0; from < written.length; from += PER_REQUEST) {
      t.is(await batch(written.slice(from, from + PER_REQUEST).map((key) => ({ op: "delete", key }))), 200);
    }
    t.is(await batch([put("large", LARGE_BYTES)]), 200, "without a restart");
    t.is(await node.client.get("large"), "x".repeat(LARGE_BYTES));
  }
  t.is(await batch([{ op: "delete", key: "large" }]), 200);
  const { exitCode, failure } = await runCommand(compact, [`--node=${node.url}`]);
  t.is(exitCode, 0, failure);
  const { bytesBefore = 0, bytesAfter = Infinity } = (await node.client.status()).compaction!.last!;
  t.true(bytesBefore > 8 * MIB && bytesAfter < MIB, "compaction frees the space of deleted values, even on a full disk");
  t.is((await node.end("SIGTERM")).code, 0);
});

testWithSmallDisk("two full nodes that refuse each other's writes recover when their hashes expire", async (t) => {
  const each = async () => {
    const disk = await temporaryFolder(t);
    return { folder: join(disk, "data"), wrap: withSmallDisk(disk, 16 * MIB) };
  };
  const { nodes } = await startProcessCluster(t, { count: 2, each });
  const put = async ({ url }: NodeProcess, key: string, bytes: number): Promise<number> => {
    const body = JSON.stringify({ field: "x".repeat(bytes) });
    return (await send(url, "PUT", `/v1/kv/${key}?type=hash&ttl=20`, { body, headers: { "content-type": "application/json" } })).status;
  };
  const fill = async (node: NodeProcess): Promise<number> => {
    for (let at = 0, status = 0; ; at++) if ((status = await put(node, `${node.name}/${at}`, SMALL_BYTES)) >= 300) return status;
  };
  t.deepEqual(await Promise.all(nodes.map(fill)), [507, 507]);
  for (const node of nodes) await waitFor(`${node.name} to be empty`, async () => (await node.status())?.keys === 0, { nodes });
  // The count leaves out expired keys at once, but their space returns only when they are removed.
  for (const node of nodes) await waitFor(`room on ${node.name}`, async () => (await put(node, "large", LARGE_BYTES)) < 300, { nodes });
});

for (const fill of ["until 507", "a little"] as const)
  testWithSmallDisk(`a node that was filled ${fill} starts, reads and deletes after another file has taken all free space`, async (t) => {
    const { folder, wrap, otherFile, takeFreeSpace } = await mountLastingDisk(t);
    const port = await freePort();
    const node = await new NodeProcess(t, port, { folder: join(folder, "data") }).start({ wrap });
    const value = "x".repeat(500);
    const putGroup = async (group: number): Promise<number> => {
      const operations = Array.from({ length: 250 }, (_, i) => ({ op: "put", key: `${group >> 2}/${group}/${i}`, value }));
      return (await fetch(`${node.url}/v1/batch`, { method: "POST", body: JSON.stringify({ operations }) })).status;
    };
    const deletePrefix = async (prefix: number): Promise<unknown> =>
      (await fetch(`${node.url}/v1/kv?prefix=${prefix}/`, { method: "DELETE" })).json();

    let groups = 0;
    while ((fill === "until 507" || groups < 20) && (await putGroup(groups)) === 200) groups++;
    await takeFreeSpace();
    t.is(await putGroup(groups), 507);
    for (const [prefix, signal] of (["SIGKILL", "SIGTERM"] as const).entries()) {
      t.like(await deletePrefix(prefix), { deleted: 1_000 });
      await node.end(signal);
      await takeFreeSpace();
      await node.start({ wrap });
      t.deepEqual([await node.client.get("4/16/0"), (await node.client.status()).keys], [value, 250 * groups - 1_000 * (prefix + 1)]);
    }
    t.like(await deletePrefix(2), { deleted: 1_000 });
    await rm(otherFile);
    t.is(await putGroup(0), 200, "values are accepted again");
    t.is((await node.end("SIGTERM")).code, 0);
  });

testWithSmallDisk(
  "large values that arrive just after another program has filled the disk are refused, and the node goes on",
  async (t) => {
    const { folder, wrap, otherFile, takeFreeSpace } = await mountLastingDisk(t);
    // The node's last reading of the free space is valid for 50 ms, which this timer stretches beyond the test's end.
    const program = [slowTimer(100_000), ...MAIN];
    const node = await new NodeProcess(t, await freePort(), { folder: join(folder, "data"), program }).start({ wrap });
    const put = async (key: string, bytes: number): Promise<number> =>
      (await fetch(`${node.url}/v1/kv/${key}`, { method: "PUT", body: Buffer.alloc(bytes, key) })).status;
    t.true(...compared(await put("small", 10), "<", 300));
    await takeFreeSpace();
    const statuses = await Promise.all(Array.from({ length: 6 }, (_, at) => put(`large${at}`, 900_000)));
    t.deepEqual([...new Set(statuses)], [507]);
    t.is((await fetch(`${node.url}/v1/kv/small`, { method: "DELETE" })).ok, true);
    await rm(otherFile);
    t.true(...compared(await put("large", 900_000), "<", 300));
  },
);

testWithSmallDisk("without room to convert a folder of 0.3.0, the node refuses to start, and loses nothing", async (t) => {
  const { folder, wrap, otherFile, takeFreeSpace } = await mountLastingDisk(t);
  const [port, options] = [await freePort(), { folder: join(folder, "data") }];
  await cp(await unpacked(t, "6f2023e", "stopped.br"), join(dirname(otherFile), "data"), { recursive: true });
  await takeFreeSpace();
  await truncate(otherFile, (await stat(otherFile)).size - 5 * MIB);
  const node = new NodeProcess(t, port, options);
  await node.launch({ wrap });
  t.is((await node.exited).code, 4);
  t.regex(node.lines.join("\n"), /must be converted once, and compaction needs \d+ MiB of free space/);

  await rm(otherFile);
  await node.start({ wrap });
  t.is(await node.client.hash(), recordedData("6f2023e", "stopped").hash);
  t.like(await runCommand(scrub, [`--node=${node.url}`]), { exitCode: 0 });
  t.is(node.lines.filter((line) => line.includes("converting the data file")).length, 2);
});

testWithSmallDisk("on a ring, a holder with a full disk is used last and counts as short, until it has caught up", async (t) => {
  const { folder, wrap, otherFile, takeFreeSpaceAtOnce } = await mountLastingDisk(t);
  const each = (at: number) => ({ name: `n${at + 1}`, ...(at === 0 && { folder: join(folder, "data"), wrap }) });
  const { nodes } = await startProcessCluster(t, { count: 4, memory: true, timeout: 60, flags: ["--copies=3", "--partitions=8"], each });
  const [full, other] = [nodes[0]!, nodes[1]!];
  const statuses = () => Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
  await waitFor("the ring", async () => isRingSettled(await statuses()), { nodes });
  const { here } = (await full.client.status()).partitions!;

  await takeFreeSpaceAtOnce(full);
  await waitFor("short partitions", async () => (await statuses()).every(({ partitions }) => String(partitions.short) === String(here)));
  t.regex(String((await full.client.status()).attention), /disk is full/);
  const keys = Array.from({ length: 40 }, (_, at) => `key${at}`);
  const put = (node: NodeProcess, key: string) => send(node.url, "PUT", `/v1/kv/${key}`, { body: "1" });
  for (const [at, key] of keys.entries()) t.is((await put(nodes[at % 4]!, key)).status, 200, key);
  for (const { url, name } of nodes) {
    for (const key of keys) await waitFor(`${key} on ${name}`, async () => (await send(url, "GET", `/v1/kv/${key}`)).status === 200);
    await waitFor(`the count on ${name}`, async () => (await send(url, "GET", "/v1/count")).json.count === keys.length);
  }
  t.is((await full.client.status()).keysHere, 0);
  await waitFor("one hash", async () => (await full.client.hash()) === (await other.client.hash()));
  const lagging = (await ringReport(other)).partitions.flatMap(({ copies }) => copies.filter(({ isLagging }) => isLagging));
  t.deepEqual(
    lagging,
    here.map(() => ({ node: "n1", state: "ready", isHolder: true, isLagging: true })),
  );
  const home = await temporaryFolder(t);
  t.like(await runCommand(backup, [join(home, "backup"), `--node=${full.url}`]), { exitCode: 0 });
  t.like(await runCommand(restore, [join(home, "backup"), `--data=${join(home, "data")}`]), { exitCode: 0 });
  const restored = await startTestNode(t, { folder: join(home, "data") });
  await restored.ready;
  t.is(restored.kv.status().keys, keys.length, "a backup through the full node reads from the other holders");

  await rm(otherFile);
  await waitFor("no short partition", async () => isRingSettled(await statuses()), { nodes });
  const { partitions } = await ringReport(other);
  t.is(
    (await full.client.status()).keysHere,
    here.reduce((sum, at) => sum + partitions[at]!.keys!, 0),
  );
});

testWithSmallDisk("moves to a node with a full disk say why they wait, and resume when it has space", async (t) => {
  const { folder, wrap, otherFile } = await mountLastingDisk(t);
  const [first, second] = await freePorts(2);
  const extra = ["--copies=2", "--partitions=2"];
  const source = await new NodeProcess(t, first!, { name: "n1", peers: [], timeout: 60 }).start({ extra });
  for (let at = 0; at < 10; at++) await send(source.url, "PUT", `/v1/kv/${at}`, { body: randomBytes(LARGE_BYTES).toString("base64") });
  await appendFile(otherFile, Buffer.alloc(18 * MIB));
  const joiner = new NodeProcess(t, second!, { name: "n2", folder: join(folder, "data"), peers: [source.url], timeout: 60 });
  await joiner.start({ extra, wrap });
  const nodes = [source, joiner];
  await waitFor("the reason", async () => /stuck: the disk of n2 is full/.test((await runCommand(ring, [`--node=${source.url}`])).stdout), {
    nodes,
  });

  await rm(otherFile);
  const statuses = () => Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
  await waitFor("the moves", async () => isRingSettled(await statuses()), { nodes });
  t.is((await joiner.client.status()).keysHere, 10);
});

testWithSmallDisk("a write that only a full node can store fails with that node's name", async (t) => {
  const { folder, wrap, takeFreeSpaceAtOnce } = await mountLastingDisk(t);
  const each = (at: number) => ({ name: `n${at + 1}`, ...(at === 0 && { folder: join(folder, "data"), wrap }) });
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, timeout: 60, flags: ["--copies=1", "--partitions=2"], each });
  const [full, other] = [nodes[0]!, nodes[1]!];
  const statuses = () => Promise.all([full, other].map(async ({ url }) => (await send(url, "GET", "/status")).json));
  await waitFor("the ring", async () => isRingSettled(await statuses()));
  await takeFreeSpaceAtOnce(full);
  await waitFor("a short partition", async () => (await other.client.status()).partitions!.short.length === 1);
  const answers = await Promise.all(["a", "b", "c", "d"].map((key) => send(other.url, "PUT", `/v1/kv/${key}`, { body: "1" })));
  t.deepEqual(
    answers.map(({ status }) => status).sort((a, b) => a - b),
    [200, 200, 507, 507],
  );
  t.regex(answers.find(({ status }) => status === 507)!.json.detail, /^the disk of n1 has no space/);
});

testWithSmallDisk("restore reports a full temporary folder, and explains how to choose another", async (t) => {
  const folder = await temporaryFolder(t);
  const port = await freePort();
  const node = await new NodeProcess(t, port, {}).start();
  await node.client.store.put("a", "1");
  const file = join(await temporaryFolder(t), "a.backup");
  t.is((await runCommand(backup, [file, `--node=${node.url}`])).exitCode, 0);
  const restoring = [process.execPath, ...MAIN, "restore", file, `--node=${node.url}`];
  const [unshare, ...mount] = withSmallDisk(folder, MIB);
  const { status, stderr } = spawnSync(unshare, [...mount, "env", `TMPDIR=${folder}`, ...restoring], { cwd: ROOT, encoding: "utf8" });
  t.is(status, 4);
  t.regex(stderr, /free some space, or name another folder\. The variable TMPDIR/);
});

testWithSmallDisk("a full shop fetches what it cannot store once, its hub names the disk, and free space ends the wait", async (t) => {
  const { folder, wrap, otherFile } = await mountLastingDisk(t);
  const { hubs, spokes, links } = await createStar(t, { spokes: 1, link: {}, timeout: 30 });
  const [hub, link] = [await hubs[0]!.start(), links[0]!];
  const shop = await new NodeProcess(t, spokes[0]!.port, { ...spokes[0]!.options, folder: join(folder, "data"), wrap }).start();
  await allAlive([hub, shop]);
  await shop.end("SIGTERM");
  for (const part of ["a", "b", "c"])
    await putAll(
      hub,
      pairs(part, 1_000, () => randomBytes(750).toString("base64")),
    );
  await t.throwsAsync(appendFile(otherFile, Buffer.alloc(24 * MIB)), { code: "ENOSPC" });
  await truncate(otherFile, (await stat(otherFile)).size - MIB);
  await shop.start();
  const lastRepair = async () => (await shop.status())?.repairs[0];
  const { number } = await waitFor("a repair that refuses values", async () => ((await lastRepair())?.refused ?? 0) > 0 && lastRepair());
  for (const command of [doctor, members]) {
    const isNamed = async () => (await runCommand(command, [`--node=${hub.url}`])).stdout.includes("The disk of shop1 is full");
    await waitFor("the hub to name the disk", isNamed, { nodes: [hub, shop] });
  }
  t.is((await runCommand(doctor, [`--node=${hub.url}`])).exitCode, 1);

  link.open({});
  const repairsOfHub = async () => (await hub.status())?.repairs[0]?.number ?? 0;
  const before = await repairsOfHub();
  await waitFor("six repairs of the hub", async () => (await repairsOfHub()) >= before + 6, { nodes: [hub, shop] });
  t.is((await lastRepair())?.number, number);
  t.log(`${link.bytes} bytes during six repairs of the hub`);
  t.true(...compared(link.bytes, "<", MIB / 2));
  await rm(otherFile);
  await sameHash([hub, shop]);
});
