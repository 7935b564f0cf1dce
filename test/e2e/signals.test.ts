/** Alerts, doctor and /readyz under steady writes: all are silent on healthy nodes 20 ms apart, name each trouble, and stop after it. */
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import test, { type ExecutionContext } from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import type { ServeOptions } from "../../lib/server/serve.ts";
import type { Finding } from "../../lib/client/doctor/finding.ts";
import { runCommand } from "../cmd/terminal.ts";
import { EVALUATED_AT, firingAlerts, samplesIn, type Sample } from "../support/alerts.ts";
import { startTimedNode, type TestNode } from "../support/nodes.ts";
import { freePorts } from "../support/ports.ts";
import { openProxy } from "../support/proxy.ts";
import { RING } from "../support/rings.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";

needTool("promtool");
needTool("etcd");

const NAMES = ["n1", "n2", "n3"];
const PING_MS = 1_000;

/** The alerts without `Concord`: when n3 has stopped, when no node reaches another, and after that. */
interface Mode extends Record<"stopped" | "split" | "healed", readonly string[]> {
  readonly options: Partial<ServeOptions>;
}

const STOPPED = ["NodeDown", "NodesDiffer"];
const SPLIT = ["NetworkSplit", "NodesDiffer"];

const MODES: Record<string, Mode> = {
  "the default mode": { options: {}, stopped: STOPPED, split: SPLIT, healed: [] },
  "a ring": {
    options: RING,
    stopped: [...STOPPED, "PartitionsShort"],
    split: [...SPLIT, "PartitionsShort", "PartitionsUnavailable"],
    healed: [],
  },
  "agreed keys": { options: { agree: { port: 0 } }, stopped: STOPPED, split: SPLIT, healed: [] },
  "a primary": { options: { primary: true }, stopped: STOPPED, split: [...SPLIT, "NoSecondCopy", "TwoPrimaries"], healed: ["WasSplit"] },
  voters: {
    options: { voters: NAMES },
    stopped: [...STOPPED, "NoSpareVoter"],
    split: [...SPLIT, "NodeCutOff", "NodeTakesNoWrites", "NoPrimary"],
    healed: [],
  },
};

/** Only times are changed: three pings stand for the ten minutes of a lag, and the present is that of promtool. */
function inTestTime(sample: Sample): Sample {
  const { metric, value } = sample;
  if (metric === "concord_peer_lag_seconds") return { ...sample, value: (value * 600_000) / (3 * PING_MS) };
  return metric.endsWith("_timestamp_seconds") ? { ...sample, value: value - Date.now() / 1_000 + EVALUATED_AT } : sample;
}

async function scrape({ url, address }: TestNode): Promise<Sample[]> {
  const text = await fetch(`${url}/metrics`).then(
    (response) => response.text(),
    () => undefined,
  );
  // This machine's disk may really be nearly full.
  const samples = samplesIn(text, new URL(address).host, "concord").filter(({ metric }) => metric !== "concord_disk_free_bytes");
  return samples.map(inTestTime);
}

/** Waits for the nodes to notice a change. A lasting difference fails the assertion, which shows it. */
async function expectSoon(t: ExecutionContext, what: string, find: () => Promise<string[]>, expected: readonly string[]): Promise<void> {
  let found: string[] = [];
  const isExpected = async () => isDeepStrictEqual((found = (await find()).sort()), expected.toSorted());
  const failure = await waitFor(what, isExpected).then(() => "", String);
  t.deepEqual({ found, failure }, { found: expected.toSorted(), failure: "" }, what);
}

function expectAlerts(t: ExecutionContext, home: string, nodes: readonly TestNode[], expected: readonly string[], when: string) {
  const find = async () => firingAlerts(home, (await Promise.all(nodes.map(scrape))).flat());
  const names = expected.map((name) => `Concord${name}`);
  return expectSoon(t, `the alerts ${when}`, find, names);
}

async function lagsFoundAt({ url }: TestNode): Promise<string[]> {
  const { looks, verdict } = JSON.parse((await runCommand(doctor, [`--node=${url}`, "--json"])).stdout) as {
    looks: Finding[];
    verdict: string;
  };
  return [verdict, ...looks.map(({ what }) => what)].filter((text) => text.includes("out of sync"));
}

/** Each node takes 50 writes a second, so some are always in flight. */
function keepWriting(t: ExecutionContext, nodes: readonly TestNode[]): void {
  let count = 0;
  const write = (node: TestNode) => node.keys.write([{ key: `k${count++ % 500}`, value: Buffer.from(String(count)) }]);
  const timer = setInterval(() => void Promise.allSettled(nodes.map(write)), 20);
  t.teardown(() => clearInterval(timer));
}

const isReady = async ({ url }: TestNode): Promise<boolean> => (await fetch(`${url}/readyz`)).ok;

for (const [name, mode] of Object.entries(MODES))
  test.serial(`${name}: busy nodes raise nothing, and a stop and a split raise their alerts until they end`, async (t) => {
    const [home, ports] = [await temporaryFolder(t), await freePorts(3)];
    const delay = { kind: "delay", delayMs: 20 } as const;
    const proxies = await Promise.all(ports.map((port) => openProxy(t, port, { fault: delay })));
    const start = (at: number) => {
      const peers = proxies.map(({ url }) => url);
      const place = { name: NAMES[at]!, folder: join(home, NAMES[at]!), port: ports[at]!, address: peers[at] };
      // Each trouble refuses connections, so no peer needs to time out, and none may because the machine is busy.
      return startTimedNode(t, { ...place, peers, pingEveryMs: PING_MS, timeoutMs: 60_000, ...mode.options });
    };
    const nodes = await Promise.all([0, 1, 2].map(start));
    await expectAlerts(t, home, nodes, [], "of idle nodes");
    keepWriting(t, nodes);
    const expectHealthy = async (alerts: readonly string[], when: string): Promise<void> => {
      await expectAlerts(t, home, nodes, alerts, when);
      // A lag that began with the writes would have grown past its limit after this.
      for (let pings = 0; pings < 5; pings++, await sleep(PING_MS)) t.deepEqual(await Promise.all(nodes.map(isReady)), [true, true, true]);
      await expectAlerts(t, home, nodes, alerts, `five pings ${when}`);
      await expectSoon(t, `doctor ${when}`, () => lagsFoundAt(nodes[0]!), []);
    };
    await expectHealthy([], "after the writes have begun");

    await nodes[2]!.stop();
    await expectAlerts(t, home, nodes, mode.stopped, "after a stop");
    nodes[2] = await start(2);
    await expectHealthy([], "after its restart");

    for (const proxy of proxies) proxy.begin({ kind: "refuse" });
    await expectAlerts(t, home, nodes, mode.split, "in a split");
    for (const proxy of proxies) proxy.begin(delay);
    await expectHealthy(mode.healed, "after the split");
  });

test.serial("a backup that fails raises its alert until one succeeds", async (t) => {
  const home = await temporaryFolder(t);
  const folder = join(home, "backups");
  await writeFile(folder, "a file where the folder should be");
  const node = await startTimedNode(t, { backups: { folder, everyMs: 1_000, keep: 1 } });
  await expectAlerts(t, home, [node], ["NoBackup"], "while backups fail");
  await rm(folder);
  await expectAlerts(t, home, [node], [], "after a backup");
});
