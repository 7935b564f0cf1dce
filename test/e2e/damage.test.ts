/** Flips bits in the data file of a real node, and checks the repair and the responses to clients. */
import { execFile } from "node:child_process";
import { open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import test, { type ExecutionContext } from "ava";
import { MAIN, ROOT } from "../support/launch.ts";
import { createProcessCluster, type ProcessCluster } from "../support/process-clusters.ts";
import { plainEnvironment, type NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";
import { compared } from "../support/explained.ts";

const KEYS = 60;
/** The peer timeout. It is longer than clients wait for the first contact with the peers, so only that wait applies. */
const TIMEOUT_S = 10;
const CORRUPTED = [3, 17, 42];
const run = promisify(execFile);

const nameOf = (i: number): string => `key${i}`;
const valueOf = (i: number): string => `value number ${String(i).padStart(4, "0")} of this test`;

/**
 * Reads a key, and retries while the node reports it as damaged. The node requests the key from its peer before it serves the first client,
 * but on a busy machine that can take too long.
 */
async function readWhenRepaired(node: NodeProcess, key: string): Promise<unknown> {
  const result = await waitFor(
    `a response for ${key}`,
    () =>
      node.client.get(key).then(
        (value) => ({ value }),
        (error: unknown) => {
          if (/was damaged on this node's disk and waits for a peer/.test(String(error))) return undefined;
          throw error;
        },
      ),
    { nodes: [node] },
  );
  return result.value;
}

/** Sums over all scrubs: a scrub that was halfway when the node was paused only finds the keys in its second half. */
function countQuarantined(lines: readonly string[]): number {
  return lines.reduce((sum, line) => sum + Number(/ (\d+) keys? quarantined until a peer sends a copy/.exec(line)?.[1] ?? 0), 0);
}

/** Creates two nodes with the same data, stops the first, and flips a bit in some of its values. */
async function createDamaged(t: ExecutionContext): Promise<ProcessCluster> {
  const cluster = await createProcessCluster(t, { count: 2, timeout: TIMEOUT_S });
  const [node, peer] = cluster.nodes as [NodeProcess, NodeProcess];
  await Promise.all(cluster.nodes.map((each) => each.start()));
  for (let i = 0; i < KEYS; i++) await node.client.put(nameOf(i), valueOf(i));
  await waitFor("equal hashes", async () => (await node.client.hash()) === (await peer.client.hash()), { nodes: cluster.nodes });
  await node.end("SIGTERM");
  const path = join(node.options.folder ?? "", "data.mdb");
  const file = await readFile(path);
  for (const i of CORRUPTED) {
    // Old copies of a page also contain the value, so corrupt every occurrence.
    for (let at = file.indexOf(valueOf(i)); at >= 0; at = file.indexOf(valueOf(i), at + 1)) file[at + 13]! ^= 4;
  }
  await writeFile(path, file);
  return cluster;
}

test("corrupt values are detected, never served, and restored from the peer", async (t) => {
  const { nodes } = await createDamaged(t);
  const [node, peer] = nodes as [NodeProcess, NodeProcess];
  await node.start();
  for (let i = 0; i < KEYS; i++) {
    t.is(await readWhenRepaired(node, nameOf(i)), valueOf(i));
    t.is(await peer.client.get(nameOf(i)), valueOf(i));
  }
  await waitFor("equal hashes", async () => (await node.client.hash()) === (await peer.client.hash()), { nodes });
  t.regex(node.lines.join("\n"), /damaged data was found on disk and repaired: 3 records are damaged, 3 values are lost/);
  const { stdout } = await run(process.execPath, [...MAIN, "scrub", "--json", `--node=${node.url}`], {
    cwd: ROOT,
    env: plainEnvironment(),
  });
  const report = JSON.parse(stdout) as { waiting: number; last: { damaged: number; records: number } };
  t.like(report, { waiting: 0 });
  t.is(report.last.damaged, 0);
  t.true(...compared(report.last.records, ">", 2 * KEYS));
});

test("the scheduled scrub finds and restores values that are corrupted while the node runs, without any read", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 2, timeout: TIMEOUT_S });
  const [node, peer] = nodes as [NodeProcess, NodeProcess];
  await Promise.all([node.start(), peer.start()]);
  for (let i = 0; i < KEYS; i++) await node.client.put(nameOf(i), valueOf(i));
  // Restart to flush the WAL. Until then, recent writes are not in the data file and are read from memory.
  await node.end("SIGTERM");
  await node.start({ extra: ["--scrub=* * * * * *"] });
  await waitFor("equal hashes", async () => (await node.client.hash()) === (await peer.client.hash()), { nodes });
  const hash = await peer.client.hash();
  const path = join(node.options.folder ?? "", "data.mdb");
  // Pause the node. Otherwise it could reuse a page while the test corrupts it, or a scrub could see only part of the damage.
  process.kill(node.pid, "SIGSTOP");
  const content = await readFile(path);
  const file = await open(path, "r+");
  for (const i of CORRUPTED) {
    for (let at = content.indexOf(valueOf(i)); at >= 0; at = content.indexOf(valueOf(i), at + 1)) {
      await file.write(Buffer.from([content[at + 13]! ^ 4]), 0, 1, at + 13);
    }
  }
  await file.close();
  process.kill(node.pid, "SIGCONT");
  await waitFor("the scrubs to find them", () => countQuarantined(node.lines) === CORRUPTED.length, { nodes });
  await waitFor("the values to be restored", async () => (await node.client.status()).scrub.waiting === 0, { nodes });
  // The status reflects the in-memory state. Reads show a change a few milliseconds later, when it is on disk.
  const isRestored = (i: number): Promise<boolean> =>
    node.client.get(nameOf(i)).then(
      (value) => value === valueOf(i),
      () => false,
    );
  await waitFor("reads to show them", async () => (await Promise.all(CORRUPTED.map(isRestored))).every((here) => here), { nodes });
  for (let i = 0; i < KEYS; i++) t.is(await node.client.get(nameOf(i)), valueOf(i));
  t.deepEqual([await node.client.hash(), await peer.client.hash()], [hash, hash]);
  t.false(
    node.lines.some((line) => line.includes("is damaged; starting a scrub of all data")),
    "no read triggered the scrub",
  );
  const { scrub } = await node.client.status();
  t.is(scrub.last?.reason, "scheduled");
});

test("if no peer has a lost key, reads of it fail, even after restarts, until it is rewritten or deleted", async (t) => {
  const { nodes } = await createDamaged(t);
  const [node, peer] = nodes as [NodeProcess, NodeProcess];
  await peer.end("SIGTERM");
  await node.start();
  await node.end("SIGKILL");
  await node.start();
  const [first, second, third] = CORRUPTED.map(nameOf) as [string, string, string];
  for (let i = 0; i < KEYS; i++) {
    if (!CORRUPTED.includes(i)) t.is(await node.client.get(nameOf(i)), valueOf(i));
  }
  const response = await fetch(`${node.url}/store/key?key=${first}`);
  t.deepEqual([response.status, response.headers.get("retry-after")], [503, "1"]);
  t.regex(
    await response.text(),
    /"error":"the value of \\"key3\\" was damaged on this node's disk and waits for a peer that has it; use another node, or write it again"/,
  );
  const modern = await fetch(`${node.url}/v1/kv/${first}`);
  t.deepEqual([modern.status, modern.headers.get("retry-after")], [503, "1"]);
  t.like(await modern.json(), { type: "/docs#damaged" });
  t.regex(await (await fetch(`${node.url}/metrics`)).text(), /^concord_lost_keys 3$/m);
  t.like((await node.client.status()).scrub, { waiting: 3, waitingKeys: [second, first, third].sort() });
  const scrub = await run(process.execPath, [...MAIN, "scrub", `--node=${node.url}`], { cwd: ROOT, env: plainEnvironment() }).catch(
    (error: unknown) => error as { code: number; stdout: string },
  );
  t.like(scrub, { code: 1 });
  t.regex(scrub.stdout, /lost to disk damage, waiting for a peer or a new write: 3 keys \("key17", "key3", "key42"\)/);

  await node.client.put(first, "new");
  t.is(await node.client.get(first), "new");
  t.true(await node.client.delete(second));
  t.is(await node.client.get(second), undefined);
  await peer.start();
  await waitFor("the third key to be restored", async () => (await node.client.get(third).catch(() => undefined)) === valueOf(42), {
    nodes,
  });
  await waitFor("equal hashes", async () => (await node.client.hash()) === (await peer.client.hash()), { nodes });
  t.deepEqual([await peer.client.get(first), await peer.client.get(second)], ["new", undefined]);
  await waitFor("the quarantine to be empty", async () => (await node.client.status()).scrub.waiting === 0, { nodes });
});
