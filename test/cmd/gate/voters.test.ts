/** What the status, doctor, the metrics and the lesson's check show of running voters. */
import { join } from "node:path";
import test from "ava";
import { doctor } from "../../../cmd/commands/doctor.ts";
import { lesson } from "../../../cmd/commands/lesson/lesson.ts";
import { primary } from "../../../cmd/commands/primary.ts";
import { startWithPrimary } from "../../server/primary/support.ts";
import { send } from "../../support/http.ts";
import { startCluster, until, type TestNode } from "../../support/nodes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runCommand } from "../terminal.ts";

const show = async ({ url }: TestNode) => (await runCommand(primary, [`--node=${url}`])).stdout;
const metricsOf = async ({ url }: TestNode) => (await (await fetch(`${url}/metrics`)).text()).match(/^concord_voter.*/gm);

async function examine({ url }: TestNode) {
  const { exitCode, stdout } = await runCommand(doctor, [`--node=${url}`]);
  return { exitCode, text: stdout.replaceAll(/\s+/g, " ") };
}

const checkLesson = async ({ url }: TestNode) => (await runCommand(lesson, ["15", "--check", `--node=${url}`])).stdout;

test("three voters are shown when all count, when one is down, and without a majority", async (t) => {
  const [home, voters] = [await temporaryFolder(t), ["a", "b", "c"]];
  const nodes = await startCluster(t, 3, (at) => ({ name: voters[at]!, folder: join(home, voters[at]!), voters }));
  const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
  const shows = (node: TestNode, text: string) => until(text, async () => (await show(node)).includes(text), nodes);
  for (const node of nodes) await shows(node, "3 of 3 voters are reachable and up to date, so 1 more may fail.");
  await shows(a, "The primary is ");
  t.regex(await show(a), /^voters +a counts, b counts, c counts$/m);
  const healthy = await examine(a);
  t.regex(healthy.text, /The primary is [abc]\. 3 of 3 voters are reachable and up to date, .* No problems found\. $/);
  t.is(healthy.exitCode, 0);

  await c.stop();
  for (const node of [a, b]) await shows(node, "2 of 3 voters are reachable and up to date, so no more may fail.");
  t.regex((await examine(a)).text, /! One more failure stops the cluster c is out of reach\./);
  t.deepEqual(await metricsOf(a), [
    ...[
      "concord_voters 3",
      "concord_voters_spare 0",
      "concord_voters_one_history 1",
      "concord_voters_pending 0",
      "concord_voters_cut_off 0",
    ],
    ...['concord_voter_counts{voter="a"} 1', 'concord_voter_counts{voter="b"} 1', 'concord_voter_counts{voter="c"} 0'],
    ...["behind_writes", "disk_full"].flatMap((name) => ["a", "b", "c"].map((voter) => `concord_voter_${name}{voter="${voter}"} 0`)),
  ]);
  await until("c is down", () => a.lines.some((line) => line.includes(`${c.address} is down`)), [a, b]);
  t.regex(await checkLesson(a), /no job orders apples[^]*no job was sent since/);

  await b.stop();
  await shows(a, "Requests are refused: this node reaches no majority of the voters");
  const { exitCode, text } = await examine(a);
  t.regex(
    text,
    /1 of 3 voters is reachable and up to date, but a majority needs 2\. a refuses requests\..* ! a refuses requests This node reaches no majority/,
  );
  t.is(exitCode, 1);
  t.deepEqual((await metricsOf(a))!.slice(1, 5), [
    "concord_voters_spare -1",
    "concord_voters_one_history 1",
    "concord_voters_pending 0",
    "concord_voters_cut_off 1",
  ]);
  t.notRegex([text, ...nodes.flatMap(({ lines }) => lines)].join("\n"), /second copy|alone|two primaries|requests wait/i);
});

test("doctor finds two running nodes with one name", async (t) => {
  const nodes = await startCluster(t, 2, { name: "b" });
  await until("they have met", async () => (await send(nodes[0]!.url, "GET", "/status")).json.peers[0].status === "alive", nodes);
  const { exitCode, text } = await examine(nodes[0]!);
  t.regex(text, /! 2 nodes are called b http\S+ and http\S+ run with --id=b\. .* restart one with its own --id/);
  t.is(exitCode, 1);
});

test("doctor suggests voters to three nodes with a primary, and finds them healthy", async (t) => {
  const [first] = await startWithPrimary(t, 3);
  const { exitCode, text } = await examine(first);
  t.regex(text, /No problems found\. - These nodes could use voters .* --voters=node1,node2,node3 \(each needs a data folder/);
  t.deepEqual([exitCode, await metricsOf(first)], [0, null]);
  t.regex(await checkLesson(first), /these nodes have no voters/);
});
