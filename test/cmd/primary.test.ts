/** `concord primary`, and what the status, doctor, the metrics and the log show of a primary. */
import test from "ava";
import { doctor } from "../../cmd/commands/doctor.ts";
import { primary } from "../../cmd/commands/primary.ts";
import { lineOf } from "../../lib/server/observability/log-lines.ts";
import { startCluster, startTestNode, until, type TestNode } from "../support/nodes.ts";
import { runCommand } from "./terminal.ts";

const show = async ({ url }: TestNode, ...args: string[]) => runCommand(primary, [...args, `--node=${url}`]);

test("the primary is shown, handed over through a follower, and missed when it is alone", async (t) => {
  const nodes = await startCluster(t, 2, (at) => ({ name: `n${at + 1}`, primary: "jobs", failoverMs: 60_000 }));
  await until("a second copy", async () => (await show(nodes[0]!)).stdout.includes("with a second copy"), nodes);
  const { role } = JSON.parse((await show(nodes[0]!, "--json")).stdout) as { role: string };
  const [old, next] = (role === "primary" ? nodes : nodes.toReversed()) as [TestNode, TestNode];
  const lines = `^primary +The primary is ${old.name}, with a second copy on ${next.name}\\.\nrole +primary in term \\d+, with --primary=jobs`;
  t.regex((await show(old)).stdout, new RegExp(lines));

  const refused = await show(next, "n9");
  t.deepEqual([refused.exitCode, refused.failure.includes("n9")], [3, true], refused.failure);
  t.regex((await show(next, next.name)).stdout, new RegExp(`^primary +The primary is ${next.name}`));
  t.regex(next.lines.join("\n"), new RegExp(`This node is the primary \\(term \\d+\\): ${old.name} handed over`));
  await until("the second copy again", async () => (await show(next)).stdout.includes("with a second copy"), nodes);
  t.regex((await runCommand(doctor, [`--node=${old.url}`])).stdout.replaceAll("\n", " "), new RegExp(`The primary is ${next.name}, with`));

  await old.stop();
  await until("the loss of the copy", async () => (await show(next)).stdout.includes("no second copy"), [next]);
  t.regex(next.lines.join("\n"), /This node goes on as the primary without a second copy: /);
  const examined = await runCommand(doctor, [`--node=${next.url}`]);
  t.deepEqual([examined.exitCode, examined.stdout.includes(`! The primary ${next.name} has no second copy`)], [1, true]);
  const metrics = await (await fetch(`${next.url}/metrics`)).text();
  for (const line of ["concord_primary 1", "concord_primary_second_copy 0", 'concord_primary_changes_total{reason="handover"} 1'])
    t.true(metrics.includes(`\n${line}\n`), line);
});

test("a node without the flag is named by the command and by doctor", async (t) => {
  const plain = await startTestNode(t, { name: "plain" });
  t.like(await show(plain), { exitCode: 2, failure: "plain runs without --primary; restart the nodes with it, one at a time" });
  const first = await startTestNode(t, { name: "first", peers: [plain.address], primary: true, failoverMs: 60_000 });
  await until("they meet", () => first.lines.some((line) => line.includes("is up")), [first, plain]);
  const { stdout } = await runCommand(doctor, [`--node=${first.url}`]);
  t.regex(stdout, /! The nodes differ in --primary\n +first: --primary=mymaster --failover=60; plain: no --primary\./);
});

test("the log says when there were two primaries", (t) => {
  t.deepEqual(lineOf({ kind: "primary-split", split: { kept: "a", yielded: "b", fromMs: 0, untilMs: 5_000 } }), {
    level: "warn",
    text: "There were two primaries from 1970-01-01T00:00:00.000Z to 1970-01-01T00:00:05.000Z: a and b. Their writes are merged",
  });
});
