/** A node restarts with a clock that is off by an hour, and TTLs stay correct on all nodes. The machine's clock is not changed. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { TIME_FILE } from "../../lib/server/node-time.ts";
import { createSetClock, type SetClock } from "../torture/clock-wrap.ts";
import { createCluster, temporaryFolder, waitFor, type TestNode } from "./support.ts";

const HOUR_S = 3_600;
const SESSION_S = 1_800;
const LOCK_S = 8;

test("TTLs stay correct when a node restarts with a clock that is off by an hour", async (t) => {
  const [clock, { nodes }] = [await setClock(t), await createCluster(t, { count: 2 })];
  const [first, second] = nodes as [TestNode, TestNode];
  await Promise.all([first.start({ wrap: clock.wrap }), second.start()]);
  await put(first, "session", SESSION_S);
  const startedMs = performance.now();
  await waitFor("the session to arrive", async () => (await secondsLeft(second, "session")) !== undefined, { nodes });
  for (const { offsetS, isBoot, line } of [
    { offsetS: -HOUR_S, isBoot: false, line: /clock is 60 min behind the cluster time/ },
    { offsetS: HOUR_S, isBoot: true, line: /clock is 60 min ahead of the cluster time/ },
  ]) {
    await first.end("SIGTERM");
    await clock.set(offsetS);
    if (isBoot) await simulateReboot(first);
    first.lines.length = 0;
    await first.start({ wrap: clock.wrap });
    await put(second, "lock", LOCK_S);
    const lockedMs = performance.now();
    await waitFor("the lock to arrive", async () => (await secondsLeft(first, "lock")) !== undefined, { nodes });
    for (const node of nodes) await waitFor("the lock to expire", async () => (await secondsLeft(node, "lock")) === undefined, { nodes });
    const heldMs = performance.now() - lockedMs;
    t.true(heldMs > (LOCK_S - 2) * 1_000 && heldMs < 3 * LOCK_S * 1_000, `the lock was held for ${heldMs} ms`);
    const passedS = (performance.now() - startedMs) / 1_000;
    for (const node of nodes) {
      const seconds = (await secondsLeft(node, "session")) ?? 0;
      t.true(Math.abs(seconds + passedS - SESSION_S) < 5, `${node.name}: ${seconds} s of the session remain after ${passedS} s`);
    }
    t.true(
      first.lines.some((text) => line.test(text)),
      first.lines.join("\n"),
    );
    const matchesOffset = (aheadMs = 0): boolean => Math.abs(aheadMs - offsetS * 1_000) < 10_000;
    t.true(matchesOffset((await first.client.status()).clock?.aheadMs));
    const peerOffsets = async () => Object.values((await second.client.status()).clock?.peersAheadMs ?? {});
    await waitFor("the peer to report the clock offset", async () => (await peerOffsets()).some(matchesOffset), { nodes });
  }
  t.false(
    second.lines.some((text) => /clock/.test(text)),
    second.lines.join("\n"),
  );
});

async function setClock(t: ExecutionContext): Promise<SetClock> {
  return createSetClock(join(await temporaryFolder(t), "clock"), "UTC");
}

/** Simulates a reboot of the machine. */
async function simulateReboot(node: TestNode): Promise<void> {
  const path = join(node.options.folder!, TIME_FILE);
  const kept = JSON.parse(await readFile(path, "utf8")) as { boot: { id: string } };
  kept.boot.id = "another";
  await writeFile(path, JSON.stringify(kept));
}

async function put(node: TestNode, key: string, seconds: number): Promise<void> {
  const response = await fetch(`${node.url}/v1/kv/${key}?ttl=${seconds}`, { method: "PUT", body: "1" });
  if (!response.ok) throw new Error(await response.text());
}

/** Returns undefined if the key does not exist. */
async function secondsLeft(node: TestNode, key: string): Promise<number | undefined> {
  const response = await fetch(`${node.url}/v1/kv/${key}`).catch(() => undefined);
  await response?.arrayBuffer();
  return response?.status === 200 ? Number(response.headers.get("concord-expires-in")) : undefined;
}
