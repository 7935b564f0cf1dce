/** A node restarts with a clock that is off by an hour, and TTLs stay correct on all nodes. The machine's clock is not changed. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { TIME_FILE } from "../../lib/server/node-time.ts";
import { createProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { createSetClock, type SetClock } from "../torture/clock-wrap.ts";
import { satisfying } from "../support/explained.ts";

const HOUR_S = 3_600;
const SESSION_S = 1_800;
const LOCK_S = 8;
/** How far the cluster time of a node may be off, including the rounding of the header. */
const ERROR_S = 5;

test("TTLs stay correct when a node restarts with a clock that is off by an hour", async (t) => {
  const [clock, { nodes }] = [await setClock(t), await createProcessCluster(t, { count: 2 })];
  const [first, second] = nodes as [NodeProcess, NodeProcess];
  await Promise.all([first.start({ wrap: clock.wrap }), second.start()]);
  const session = await put(first, "session", SESSION_S);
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
    const lock = await put(second, "lock", LOCK_S);
    const fresh = await put(second, `session${offsetS}`, SESSION_S);
    await waitFor("both keys to arrive", () => secondsLeft(first, fresh.key), { nodes });
    for (const node of nodes) {
      for (const written of [session, fresh]) await checkSecondsLeft(t, node, written);
      await waitFor("the lock to expire", async () => (await checkSecondsLeft(t, node, lock)) === undefined, { nodes });
    }
    t.true(
      first.lines.some((text) => line.test(text)),
      first.lines.join("\n"),
    );
    const matchesOffset = (aheadMs = 0): boolean => Math.abs(aheadMs - offsetS * 1_000) < 10_000;
    t.true(...satisfying((await first.client.status()).clock?.aheadMs, matchesOffset));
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
async function simulateReboot(node: NodeProcess): Promise<void> {
  const path = join(node.options.folder!, TIME_FILE);
  const kept = JSON.parse(await readFile(path, "utf8")) as { boot: { id: string } };
  kept.boot.id = "another";
  await writeFile(path, JSON.stringify(kept));
}

interface Written {
  readonly key: string;
  /** The key expires between these two readings of performance.now(). */
  readonly earliestMs: number;
  readonly latestMs: number;
}

async function put(node: NodeProcess, key: string, seconds: number): Promise<Written> {
  const earliestMs = performance.now() + seconds * 1_000;
  const response = await fetch(`${node.url}/v1/kv/${key}?ttl=${seconds}`, { method: "PUT", body: "1" });
  if (!response.ok) throw new Error(await response.text());
  return { key, earliestMs, latestMs: performance.now() + seconds * 1_000 };
}

/** The bounds are taken before and after each request, so they hold however slow the machine is. */
async function checkSecondsLeft(
  t: ExecutionContext,
  node: NodeProcess,
  { key, earliestMs, latestMs }: Written,
): Promise<number | undefined> {
  const most = Math.max(0, latestMs - performance.now()) / 1_000 + ERROR_S;
  const seconds = await secondsLeft(node, key);
  const least = (earliestMs - performance.now()) / 1_000 - ERROR_S;
  t.true(least <= (seconds ?? 0) && (seconds ?? 0) <= most, `${node.name}: ${seconds} s of ${key} remain, not ${least} to ${most}`);
  return seconds;
}

/** Returns undefined if the key does not exist. */
async function secondsLeft(node: NodeProcess, key: string): Promise<number | undefined> {
  const response = await fetch(`${node.url}/v1/kv/${key}`).catch(() => undefined);
  await response?.arrayBuffer();
  return response?.status === 200 ? Number(response.headers.get("concord-expires-in")) : undefined;
}
