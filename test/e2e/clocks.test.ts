/** A node restarts with a wrong clock, and TTLs stay correct on the other nodes. The machine's clock is not changed. */
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import type { Command } from "../../cmd/cli/command.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { members } from "../../cmd/commands/members.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { MAIN } from "../support/launch.ts";
import { createLeapingClocks } from "../support/leap.ts";
import { createProcessCluster, pairs, sameData } from "../support/process-clusters.ts";
import { savedTimeOf, simulateReboot } from "../support/reboots.ts";
import { startStar } from "../support/star.ts";
import type { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { createSetClock, type SetClock } from "../torture/clock-wrap.ts";
import { satisfying } from "../support/explained.ts";

const HOUR_S = 3_600;
const YEAR_S = 365 * 24 * HOUR_S;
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

for (const hubReboots of [false, true])
  test.serial(
    `a shop that boots offline nine years ahead removes nothing${hubReboots ? ", although its hub has rebooted too" : ""}`,
    async (t) => {
      const [clock, { preload, leap }] = [await setClock(t), await createLeapingClocks(t)];
      const { hubs, spokes, nodes, links } = await startStar(t, { spokes: 1, link: {}, program: [preload, ...MAIN] });
      const [hub, shop, link] = [hubs[0]!, spokes[0]!, links[0]!];
      const operations = pairs("code", 300).map((pair) => ({ op: "put", ...pair, ttl: YEAR_S }));
      t.is((await send(hub.url, "POST", "/v1/batch", { body: JSON.stringify({ operations }) })).status, 200);
      await sameData(nodes, 300);
      await waitFor("a confirmed time", async () => (await Promise.all(nodes.map(savedTimeOf))).every(({ told }) => told.trust === 2));
      link.cut();
      await shop.end("SIGTERM");
      await simulateReboot(shop);
      await clock.set(9 * YEAR_S);
      await shop.start({ wrap: clock.wrap });
      await leap(11 * 60_000);
      await put(shop, "own", 1);
      await waitFor("the shop to hide all values", async () => (await shop.status())?.keys === 0, { nodes });
      const isFreed = async () => /^concord_values 300$/m.test(await (await fetch(`${shop.url}/metrics`)).text());
      await waitFor("the shop to free its own value", isFreed, { nodes });
      if (hubReboots) {
        await hub.end("SIGTERM");
        await simulateReboot(hub);
        await hub.start();
      }
      link.open({});
      const report = async (command: Command) => (await runCommand(command, [`--node=${hub.url}`])).stdout;
      for (const command of [doctor, members])
        await waitFor("the hub to name the clock", async () => /The clock of shop1 is 328\d d ahead/.test(await report(command)), {
          nodes,
        });
      t.true(...satisfying(await secondsLeft(hub, "code0"), (seconds = 0) => seconds > YEAR_S - HOUR_S));
      await clock.set(0);
      await sameData(nodes, 300);
      await waitFor("the log", () => shop.lines.some((line) => /(corrected|guessed again), 328\d d back: TTLs/.test(line)), { nodes });
    },
  );

async function setClock(t: ExecutionContext): Promise<SetClock> {
  return createSetClock(join(await temporaryFolder(t), "clock"), "UTC");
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
