/** What a stop says about the node's folder, and what a node does when that folder disappears. */
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { send } from "../support/http.ts";
import { startCluster, startTestNode, until, type TestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";

const put = ({ kv }: TestNode, key: string) => kv.write([{ key, value: Buffer.from("1") }]);
const untilMayStop = (nodes: readonly TestNode[]) => until("a yes", async () => (await fetch(`${nodes[0]!.url}/v1/may-stop`)).ok, nodes);

test.serial("a stop passes on a pair that POST /replicate has stored since the yes", async (t) => {
  const home = await temporaryFolder(t);
  const nodes = await startCluster(t, 2, (at) => ({ folder: join(home, String(at)) }));
  await untilMayStop(nodes);
  await fetch(`${nodes[0]!.url}/replicate`, { method: "POST", body: '{"key":"late","value":1}' });
  await nodes[0]!.stop();
  t.true(nodes[1]!.kv.get("late") !== undefined || nodes[0]!.whyKeepFolder().length > 0, "the only copy of a write may be deleted");
});

/** Each write first awaits `delay`. */
function createSlowDisk() {
  const disk = { storage: createMemoryStorage(), delay: (): unknown => undefined, release: (): void => undefined };
  const write = disk.storage.write.bind(disk.storage);
  disk.storage.write = (batch) => Promise.resolve(disk.delay()).then(() => write(batch));
  const hold = (): void => {
    const held = new Promise<void>((resolve) => (disk.release = resolve));
    disk.delay = () => held;
  };
  return Object.assign(disk, { hold });
}

test.serial("a stop waits for a last push that a slow disk holds back", async (t) => {
  const [folder, own, theirs] = [await temporaryFolder(t), createSlowDisk(), createSlowDisk()];
  const options = [{ folder, storage: own.storage }, { storage: theirs.storage }];
  const [node, peer] = (await startCluster(t, 2, (at) => ({ ...options[at], timeoutMs: 60_000 }))) as [TestNode, TestNode];
  await untilMayStop([node, peer]);
  // The last write waits for the answer to the first push. It then leaves with the batch that stores the peer's write.
  theirs.hold();
  await put(node, "first");
  await sleep(50);
  own.hold();
  const writes = [put(node, "last"), put(peer, "theirs")];
  await sleep(50);
  theirs.release();
  const stopped = node.stop();
  await until("the port to close", async () => (await fetch(`${node.url}/readyz`).catch(() => undefined))?.ok !== true);
  own.delay = () => sleep(100);
  own.release();
  await Promise.all([stopped, ...writes]);
  t.deepEqual(node.whyKeepFolder(), []);
});

test.serial("a voter that the majority needs keeps its folder", async (t) => {
  const [home, voters] = [await temporaryFolder(t), ["a", "b", "c"]];
  const nodes = await startCluster(t, 3, (at) => ({ folder: join(home, voters[at]!), name: voters[at]!, voters }));
  await until("the list", async () => (await send(nodes[1]!.url, "GET", "/status")).json.primary.voters.isInEffect, nodes);
  await nodes[0]!.stop();
  await nodes[1]!.stop();
  t.regex(nodes[1]!.whyKeepFolder().join(), /the voters would have no majority/);
});

const LOSSES: Record<string, (folder: string) => void> = {
  "is deleted": (folder) => rmSync(folder, { recursive: true }),
  "loses its data file": (folder) => rmSync(join(folder, "data.mdb")),
  "is replaced by a copy"(folder) {
    renameSync(folder, `${folder}-old`);
    cpSync(`${folder}-old`, folder, { recursive: true });
  },
};

for (const [what, lose] of Object.entries(LOSSES)) {
  test.serial(`a node whose folder ${what} is not ready, and acknowledges no write`, async (t) => {
    const folder = join(await temporaryFolder(t), "node");
    const node = await startTestNode(t, { folder });
    await put(node, "before");
    lose(folder);
    const message = /was deleted, moved or replaced while the node ran/;
    t.regex(await (await fetch(`${node.url}/readyz`)).text(), message);
    await t.throwsAsync(put(node, "after"), { message });
  });
}
