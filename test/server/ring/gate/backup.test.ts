/** One backup file holds a whole partitioned cluster. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { checkBackup, restoreBackup } from "../../../../lib/storage/backup/restore.ts";
import { featuresOf } from "../../../../lib/storage/folder.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { keysUpTo } from "../../../support/partitions.ts";
import { hashAt, ringReport, startRing, writeAtHolders } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";

const stopping = new AbortController().signal;

async function download(t: ExecutionContext, { url }: TestNode): Promise<string> {
  const file = join(await temporaryFolder(t), "ring.backup");
  await writeFile(file, Buffer.from(await (await fetch(`${url}/backup`, { method: "POST" })).arrayBuffer()));
  return file;
}

test("a backup through one node restores the whole cluster, into one folder or in shares", async (t) => {
  const nodes = await startRing(t, 3, () => ({ copies: 1 }));
  await writeAtHolders(nodes, keysUpTo(60), "1");
  t.like(await checkBackup({ file: await download(t, nodes[0]!), stopping }), { keys: 60 });
  // These partitions need several parts.
  await writeAtHolders(nodes, keysUpTo(24), `"${"x".repeat(400_000)}"`);
  await writeAtHolders(nodes, ["key7"], undefined);
  const hash = await hashAt(nodes[0]!);
  const file = await download(t, nodes[1]!);
  await Promise.all(nodes.map((node) => node.stop()));

  const folder = await temporaryFolder(t);
  await restoreBackup({ file, folder, stopping });
  t.like(await featuresOf(folder), { hasVoters: false, hasOneHistory: false });
  const whole = await startTestNode(t, { folder });
  t.is(await hashAt(whole), hash);
  t.like(await ringReport(whole), { keys: 59, copies: 1 });
  t.notRegex(whole.lines.join("\n"), /rebuilt|(?<!no )damage/);

  const folders = [await temporaryFolder(t), await temporaryFolder(t)];
  for (const [at, one] of folders.entries()) await restoreBackup({ file, folder: one, stopping, share: { number: at + 1, of: 2 } });
  const shared = await startRing(t, 2, (at) => ({ folder: folders[at], copies: undefined }));
  t.is(await hashAt(shared[0]!), hash);
});

test("a backup under writes has consistent partitions", async (t) => {
  const nodes = await startRing(t, 2, () => ({ copies: 1, partitions: 2 }));
  const keys = keysUpTo(12);
  let isWriting = true;
  await writeAtHolders(nodes, keys, `"${"x".repeat(300_000)}"`);
  const writing = (async () => {
    for (let round = 0; isWriting; round++) await writeAtHolders(nodes, [`a${round}`, `z${round % 5}`], String(round));
  })();
  const file = await download(t, nodes[0]!).finally(() => (isWriting = false));
  await writing;
  const folder = await temporaryFolder(t);
  await restoreBackup({ file, folder, stopping });
  const restored = await startTestNode(t, { folder });
  t.notRegex(restored.lines.join("\n"), /rebuilt|(?<!no )damage/);
  t.is(restored.kv.count({ prefix: "key" }).count, keys.length);
});

test("a backup fails rather than leave out a partition, and a scheduled one reports that", async (t) => {
  const folder = await temporaryFolder(t);
  const backups = { folder, everyMs: 1_000, keep: 1 };
  const [first, second] = await startRing(t, 2, (at) => ({ copies: 1, ...(at === 0 && { backups, createTicker: undefined }) }));
  await second!.stop();
  const reason = /4 partitions have no complete copy in reach; the holders are node2/;
  // A refusal must give up its slot, of which there are two.
  for (let times = 0; times < 3; times++) {
    const { status, text } = await send(first!.url, "POST", "/backup");
    t.is(status, 503);
    t.regex(text, reason);
  }
  const isReported = async () => reason.test(String((await send(first!.url, "GET", "/status")).json.attention));
  await until("the failure to be reported", isReported, [first!]);
});
