/** `concord doctor` reports only what is so: in each mode, a healthy cluster and each drill give exactly these findings. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { inspect, isDeepStrictEqual } from "node:util";
import type { ExecutionContext } from "ava";
import { backup } from "../../../cmd/commands/backup.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { doctor, type Row } from "../../../cmd/commands/doctor.ts";
import type { AgreementView } from "../../../lib/core/interface/status.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import type { Finding } from "../../../lib/client/doctor/finding.ts";
import { longTest } from "../../support/long.ts";
import { startTimedNode, type TestNode } from "../../support/nodes.ts";
import { freePorts } from "../../support/ports.ts";
import { openProxy } from "../../support/proxy.ts";
import { RING } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import { runCommand } from "../terminal.ts";

needTool("etcd");

const NAMES = ["n1", "n2", "n3"];
const DOWN = "n3 has been down";
const SPLIT = "A network split separates n1 from n2 and n3";
const SHORT = "8 of 8 partitions are short of copies";
/** Its text names the member that the etcd group lacks. */
const LACKS_MEMBER = "n1 needs a decision";
const ADVICE = "These nodes could use voters";

/** The findings at n1: in a healthy cluster, when n3 has stopped, when no node reaches another, and after that. */
interface Mode extends Record<"healthy" | "stopped" | "split" | "healed", readonly string[]> {
  readonly options: Partial<ServeOptions>;
}

const MODES: Record<string, Mode> = {
  "the default mode": { options: {}, healthy: [], stopped: [DOWN], split: [SPLIT], healed: [] },
  "a ring": { options: { ...RING, copies: 3 }, healthy: [], stopped: [DOWN, SHORT], split: [SPLIT, SHORT], healed: [] },
  "agreed keys": { options: { agree: { port: 0 } }, healthy: [], stopped: [LACKS_MEMBER, DOWN], split: [SPLIT, LACKS_MEMBER], healed: [] },
  "a primary": {
    options: { primary: true },
    healthy: [ADVICE],
    stopped: [DOWN, ADVICE],
    split: ["n1, n2 and n3 are primaries at the same time", SPLIT, "The primary n1 has no second copy", ADVICE],
    healed: ["There were two primaries", ADVICE],
  },
  voters: {
    options: { voters: NAMES },
    healthy: [],
    stopped: [DOWN, "One more failure stops the cluster"],
    split: [SPLIT, "n1 refuses requests"],
    healed: [],
  },
};

/** Waits for the nodes to notice a change. A lasting difference fails the assertion, which shows it. */
async function expectFindings(t: ExecutionContext, { url }: TestNode, expected: readonly string[], drill: string): Promise<void> {
  let found: string[] = [];
  let rows: Row[] = [];
  let texts = "";
  const isExpected = async (): Promise<boolean> => {
    const run = await runCommand(doctor, [`--node=${url}`, "--json"]);
    if (run.stdout === "") throw new Error(`doctor gave no report: ${JSON.stringify(run)}`);
    const report = JSON.parse(run.stdout) as { looks: Finding[]; nodes: Row[] };
    // This machine's disk may really be nearly full, and its etcd old.
    found = report.looks.map(({ what }) => what.replace(/ since .*/, "")).filter((what) => !/nearly full$|stale read$/.test(what));
    rows = report.nodes;
    texts = report.looks.map(({ text }) => text).join("\n");
    return isDeepStrictEqual(found, expected);
  };
  const failure = await waitFor(drill, isExpected).then(
    () => "",
    (error: unknown) => inspect(error),
  );
  t.deepEqual({ found, failure }, { found: [...expected], failure: "" }, `${drill}\n${texts}`);
  t.false(
    rows.some(({ reads, writes }) => reads === "closed" || writes === "closed"),
    `${drill}: no node asks for an access token`,
  );
}

/** An etcd group grows one member at a time. */
async function untilInGroup(node: TestNode): Promise<void> {
  const hasAll = async (): Promise<boolean> => {
    const { agreement } = (await (await fetch(`${node.url}/status`)).json()) as { agreement?: AgreementView };
    return agreement === undefined || (agreement.voters === NAMES.length && agreement.hasMajority);
  };
  await waitFor("three members of etcd", hasAll, { nodes: [node] });
}

for (const [name, mode] of Object.entries(MODES))
  longTest(`${name}: doctor finds exactly what each drill has broken`, async (t) => {
    const [home, ports] = [await temporaryFolder(t), await freePorts(3)];
    const proxies = await Promise.all(ports.map((port) => openProxy(t, port)));
    const start = (at: number) => {
      const peers = proxies.map(({ url }) => url);
      const place = { name: NAMES[at]!, folder: join(home, NAMES[at]!), port: ports[at]!, address: peers[at] };
      // Each drill refuses connections, so no peer needs to time out, and none may because the machine is busy.
      return startTimedNode(t, { ...place, peers, pingEveryMs: 1_000, timeoutMs: 60_000, ...mode.options });
    };
    const [first, , third] = (await Promise.all([0, 1, 2].map(start))) as [TestNode, TestNode, TestNode];
    await Promise.all([first, third].map(untilInGroup));
    await expectFindings(t, first, mode.healthy, "healthy");
    await first.keys.write([{ key: "k", value: Buffer.from("1") }]);

    await third.stop();
    await expectFindings(t, first, mode.stopped, "a dead machine");
    await rm(join(home, "n3"), { recursive: true });
    const replacement = await start(2);
    await untilInGroup(replacement);
    await expectFindings(t, first, mode.healthy, "its empty replacement");

    const [file, atFirst] = [join(home, "backup"), `--node=${first.url}`];
    t.like(await runCommand(backup, [file, atFirst]), { exitCode: 0 });
    await first.command("FLUSHALL");
    t.like(await runCommand(restore, [file, atFirst]), { exitCode: 0 });
    await expectFindings(t, first, mode.healthy, "a deletion that was undone");

    await replacement.stop();
    await expectFindings(t, first, mode.stopped, "a planned stop");
    await proxies[2]!.close();
    proxies[2] = await openProxy(t, ports[2]!);
    await start(2);
    await expectFindings(t, first, mode.healthy, "a new address");

    // Doctor's own requests still pass, as from a machine that reaches all sides.
    for (const proxy of proxies) proxy.begin({ kind: "refuse requests", matching: /^\w+ \/(?:peer|status)/ });
    await expectFindings(t, first, mode.split, "a split");
    for (const proxy of proxies) proxy.end();
    await expectFindings(t, first, mode.healed, "the end of the split");
  });
