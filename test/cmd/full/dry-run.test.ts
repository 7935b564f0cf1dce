/** `--dry-run` of `leave`, `forget` and `ring --copies`, in each mode. */
import test from "ava";
import { forget, leave } from "../../../cmd/commands/members.ts";
import { ring } from "../../../cmd/commands/ring.ts";
import type { Preview } from "../../../lib/core/interface/preview.ts";
import type { MemberRow } from "../../../lib/server/membership-operations.ts";
import { AgreeGroup } from "../../support/agree-group.ts";
import { send } from "../../support/http.ts";
import { startCluster, until } from "../../support/nodes.ts";
import { pairs } from "../../support/process-clusters.ts";
import { ringReport, settled, startRing, writeAtHolders } from "../../support/rings.ts";
import { runCommand } from "../terminal.ts";

interface Asked {
  readonly url: string;
}

const dryRun = (command: typeof leave, { url }: Asked, ...argv: string[]) => runCommand(command, [...argv, "--dry-run", `--node=${url}`]);

async function memberRows({ url }: Asked): Promise<MemberRow[]> {
  return ((await send(url, "GET", "/v1/members")).json.members as MemberRow[]).slice(1);
}

test.serial("on a ring with zones, a leave moves exactly what its dry run has shown", async (t) => {
  const nodes = await startRing(t, 5, (at) => ({ zone: "aabbb"[at] }));
  const first = nodes[0]!;
  const keys = pairs("k", 200).map(({ key }) => key);
  await writeAtHolders(nodes, keys, JSON.stringify("x".repeat(1_000)));
  const before = await ringReport(first);

  const more = await dryRun(ring, first, "--copies=3");
  t.is(more.exitCode, 0);
  t.regex(more.stdout, /^8 partitions would be copied, about 2\d\d kB\.\n.*3 copies, and the cluster survives the loss of 2 nodes/s);
  t.regex((await dryRun(ring, first, "--copies=1")).stdout, /^Nothing would be copied.*one zone can take out keys.*a single copy/s);
  t.regex((await dryRun(leave, first, "node5")).stdout, /survives the loss of any one zone\.\nThis was a dry run/);
  const preview = (await send(first.url, "GET", "/v1/preview?leave=node5")).json as Preview;
  t.deepEqual(await ringReport(first), before);

  await runCommand(leave, ["node5", `--node=${first.url}`]);
  await settled(nodes.slice(0, 4));
  for (const { name, partitions, keysHere } of (await ringReport(first)).nodes) {
    const was = before.nodes.find((node) => node.name === name)!;
    const { receives = [], values = 0 } = preview.nodes.find((node) => node.name === name) ?? {};
    t.deepEqual(
      receives,
      partitions.filter((partition) => !was.partitions.includes(partition)),
    );
    t.is(values, keysHere! - was.keysHere!);
  }
});

test.serial("a dry run names lost partitions, the loss of the second zone, and what would be refused", async (t) => {
  const [first, , third] = await startRing(t, 3, (at) => ({ zone: "aab"[at] }));
  t.regex((await dryRun(leave, third!)).stdout, /warning: All nodes are then in zone a/);
  t.regex((await dryRun(forget, first!, "node3")).stdout, /would be refused: node3 is up/);

  const [alone, gone] = await startRing(t, 2, () => ({ copies: 1 }));
  await gone!.stop();
  await until("node2 to be down", async () => (await memberRows(alone!))[0]?.state === "down", [alone!]);
  const forgotten = await dryRun(forget, alone!, "node2");
  t.is(forgotten.exitCode, 1);
  t.regex(forgotten.stdout, /warning: No complete copy .* lost unless a holder returns: \d, \d, \d, \d\.\n/);
  t.regex((await dryRun(leave, alone!)).stdout, /would be refused: this node stays: no other member is up/);
  t.regex((await dryRun(leave, alone!, "node2")).stdout, /would be refused: node2 is down/);
  t.regex((await dryRun(leave, alone!, "node9")).failure, /no member is called "node9"/);
  t.regex((await dryRun(ring, alone!)).failure, /add --copies/);
  for (const query of ["", "?copies=0", "?copies=2&leave="]) t.is((await send(alone!.url, "GET", `/v1/preview${query}`)).status, 400);
  t.is((await memberRows(alone!)).length, 1);
});

for (const primary of [false, true]) {
  test.serial(`without partitions, ${primary ? "with" : "without"} a primary, a member that is in sync has nothing to move`, async (t) => {
    const nodes = await startCluster(t, 3, { primary });
    await until("the nodes to be in sync", async () => (await memberRows(nodes[0]!)).every(({ inSync }) => inSync === true), nodes);
    const { exitCode, stdout } = await dryRun(leave, nodes[0]!);
    t.is(exitCode, 0);
    t.regex(stdout, /^Nothing would be copied\.\nAfterwards each key has 2 copies, and the cluster survives the loss of 1 node\.\n/);
    t.regex((await dryRun(ring, nodes[0]!, "--copies=2")).failure, /not partitioned/);
  });
}

test.serial("with --agree, a dry run says what the etcd group could survive, and when it would lose its majority", async (t) => {
  const [, n1, , n3] = await AgreeGroup.start(t, 3);
  t.regex((await dryRun(leave, n1!, "n2")).stdout, /The etcd group has 2 voters, and survives no loss of a voter/);
  await n3!.kill();
  await until("n3 to be down", async () => (await n1!.view())?.members.some(({ name, isUp }) => name === "n3" && isUp === false));
  t.regex((await dryRun(leave, n1!, "n2")).stdout, /would be refused: the etcd group would have no majority without it/);
});
