/** One wrong clock harms nobody: real nodes, one of which comes back with a clock that is off by an hour. The machine's own clock is left alone. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { TIME_FILE } from "../../lib/server/node-time.ts";
import { createSetClock, type SetClock } from "../torture/clock-wrap.ts";
import { createCluster, temporaryFolder, waitFor, type TestNode } from "./support.ts";

const HOUR_S = 3_600;
const SESSION_S = 1_800;
const LOCK_S = 8;

test("a node comes back with a clock that is off by an hour: values live as long as they were given", async (t) => {
  const [clock, { nodes }] = [await setClock(t), await createCluster(t, { count: 2 })];
  const [first, second] = nodes as [TestNode, TestNode];
  await Promise.all([first.start({ wrap: clock.wrap }), second.start()]);
  await put(first, "session", SESSION_S);
  const startedMs = performance.now();
  await waitFor("the session to arrive", async () => (await left(second, "session")) !== undefined, { nodes });
  for (const { offS, isBoot, line } of [
    { offS: -HOUR_S, isBoot: false, line: /clock is 60 min behind the cluster time/ },
    { offS: HOUR_S, isBoot: true, line: /clock is 60 min ahead of the cluster time/ },
  ]) {
    await first.end("SIGTERM");
    await clock.set(offS);
    if (isBoot) await forgetBoot(first);
    first.lines.length = 0;
    await first.start({ wrap: clock.wrap });
    await put(second, "lock", LOCK_S);
    const lockedMs = performance.now();
    await waitFor("the lock to arrive", async () => (await left(first, "lock")) !== undefined, { nodes });
    for (const node of nodes) await waitFor("the lock to end", async () => (await left(node, "lock")) === undefined, { nodes });
    const heldMs = performance.now() - lockedMs;
    t.true(heldMs > (LOCK_S - 2) * 1_000 && heldMs < 3 * LOCK_S * 1_000, `the lock was held for ${heldMs} ms`);
    const passedS = (performance.now() - startedMs) / 1_000;
    for (const node of nodes) {
      const seconds = (await left(node, "session")) ?? 0;
      t.true(Math.abs(seconds + passedS - SESSION_S) < 5, `${node.name}: ${seconds} s are left of the session after ${passedS} s`);
    }
    t.true(
      first.lines.some((text) => line.test(text)),
      first.lines.join("\n"),
    );
    const isTold = (aheadMs = 0): boolean => Math.abs(aheadMs - offS * 1_000) < 10_000;
    t.true(isTold((await first.client.status()).clock?.aheadMs));
    const ofPeers = async () => Object.values((await second.client.status()).clock?.peersAheadMs ?? {});
    await waitFor("the other to know of it", async () => (await ofPeers()).some(isTold), { nodes });
  }
  t.false(
    second.lines.some((text) => /clock/.test(text)),
    second.lines.join("\n"),
  );
});

async function setClock(t: ExecutionContext): Promise<SetClock> {
  return createSetClock(join(await temporaryFolder(t), "clock"), "UTC");
}

/** As if the machine had been off since. */
async function forgetBoot(node: TestNode): Promise<void> {
  const path = join(node.options.folder!, TIME_FILE);
  const kept = JSON.parse(await readFile(path, "utf8")) as { boot: { id: string } };
  kept.boot.id = "another";
  await writeFile(path, JSON.stringify(kept));
}

async function put(node: TestNode, key: string, seconds: number): Promise<void> {
  const response = await fetch(`${node.url}/v1/kv/${key}?ttl=${seconds}`, { method: "PUT", body: "1" });
  if (!response.ok) throw new Error(await response.text());
}

/** Seconds that are left; undefined when it is not there. */
async function left(node: TestNode, key: string): Promise<number | undefined> {
  const response = await fetch(`${node.url}/v1/kv/${key}`).catch(() => undefined);
  await response?.arrayBuffer();
  return response?.status === 200 ? Number(response.headers.get("concord-expires-in")) : undefined;
}
