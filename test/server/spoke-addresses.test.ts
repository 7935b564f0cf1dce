/** Spokes without --address all advertise the same one. Their hub must tell a replacement from another site. */
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { longTest } from "../support/long.ts";
import { startTestNode, until } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/teardown.ts";

async function startStar(t: ExecutionContext) {
  const [home, [port, nowhere]] = await Promise.all([temporaryFolder(t), freePorts(2)]);
  const start = (name: string, options: object) => startTestNode(t, { name, tuning: { pingEveryMs: 1_000, jitterMs: 0 }, ...options });
  // With a shorter timeout, a spoke would be down before its polls count as ended.
  const startHub = () => start("hub", { port, timeoutMs: 6_000, folder: join(home, "hub") });
  let hub = await startHub();
  const spokes = async (): Promise<string[]> => {
    const { members } = (await (await fetch(`${hub.url}/v1/members`)).json()) as { members: { name: string; state: string }[] };
    return members.flatMap(({ name, state }) => (name === "hub" ? [] : `${name} ${state === "up" ? "up" : "away"}`)).sort();
  };
  const shows = (line: string) => until(`the hub shows ${line}`, async () => (await spokes()).includes(line), [hub]);
  return {
    spokes,
    shows,
    tick: () => hub.tick(),
    open: async (name: string, folder = name) => {
      const spoke = await start(name, { folder: join(home, folder), join: [hub.address], address: `http://localhost:${nowhere}` });
      await shows(`${name} up`);
      return spoke;
    },
    restartHub: async () => {
      await hub.stop();
      hub = await startHub();
    },
  };
}

test("absent spokes stay members when their hub restarts", async (t) => {
  const { open, restartHub, shows, spokes } = await startStar(t);
  const one = await open("one");
  const [two] = await Promise.all([open("two"), open("three")]);
  await Promise.all([one.stop(), two.stop()]);
  await restartHub();
  await shows("three up");
  t.deepEqual(await spokes(), ["one away", "three up", "two away"]);
});

longTest("a new spoke does not replace an absent one", async (t) => {
  const { open, shows, spokes } = await startStar(t);
  await (await open("one")).stop();
  await shows("one away");
  await open("two");
  t.deepEqual(await spokes(), ["one away", "two up"]);
});

longTest("an emptied spoke replaces only the member of its name", async (t) => {
  const { open, restartHub, spokes } = await startStar(t);
  for (const spoke of [await open("one"), await open("two")]) await spoke.stop();
  await restartHub();
  await open("one", "empty");
  t.deepEqual(await spokes(), ["one up", "two away"]);
});

longTest("a spoke that returns empty at once replaces its last run", async (t) => {
  const { open, spokes, tick } = await startStar(t);
  await (await open("one")).stop();
  const emptied = await open("one", "empty");
  await until("the new run polls", () => emptied.kv.status().peers[0]?.connects === "this-node", [emptied]);
  const isSettled = async () => (await spokes()).join() === "one up";
  await t.notThrowsAsync(until("the hub has one spoke", isSettled, [{ tick }, emptied]));
});
