/** The flags of a partitioned cluster, and `concord ring`. */
import { join } from "node:path";
import test from "ava";
import { readRing, readZone, readZones } from "../../../cmd/cli/ring-settings.ts";
import { backup } from "../../../cmd/commands/backup.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { ring } from "../../../cmd/commands/ring.ts";
import { partitionOf } from "../../../lib/core/partitions/slots.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";
import { ringReport, startRing } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runCommand } from "../terminal.ts";
import { rangesText } from "../../../lib/client/doctor/wording.ts";

async function run(...argv: string[]): Promise<string> {
  let text = "";
  const output = { write: (more: string) => (text += more) !== "" };
  await ring.run(argv, { stdin: process.stdin, stdout: output, stderr: output, env: { CONCORD_COPIES: "9" }, exit: () => undefined });
  return text;
}

test("--copies, --partitions and --scan are checked", (t) => {
  t.deepEqual(readRing({ copies: "3", partitions: "256" }), { copies: 3, partitions: 256 });
  for (const copies of ["0", "256", "three"]) t.throws(() => readRing({ copies, partitions: undefined }), { message: /^--copies must/ });
  for (const partitions of ["0", "100", "512"])
    t.throws(() => readRing({ copies: "3", partitions }), { message: /power of two up to 256/ });
  t.is(readRing({ scan: "slots" }).scan, "slots");
  t.throws(() => readRing({ scan: "own" }), { message: /^--scan must be all or slots/ });
});

test("zones are checked, as flags and as an option", async (t) => {
  t.deepEqual([readZone("eu-west-1a"), readZone("")], [{ zone: "eu-west-1a" }, {}]);
  t.deepEqual([readZones("a, b"), readZones(undefined)], [["a", "b"], []]);
  for (const zone of ["a,b", "a b", "x".repeat(64)]) t.throws(() => readZone(zone), { message: /^--zone must be a name of 1 to 63/ });
  t.throws(() => readZones("a,,b"), { message: /^--zones must/ });
  await t.throwsAsync(startTestNode(t, { zone: "" }), { message: /^the zone is ""/ });
});

test("concord ring shows the zones, and says if they are unequal or the only one", async (t) => {
  const [unequal] = await startRing(t, 3, (at) => ({ zone: "aab"[at] }));
  t.regex(await run(`--node=${unequal!.url}`), /The zones are unequal. A node in b holds 8 partitions, and one in a 4. Add nodes to b/);
  t.deepEqual((await ringReport(unequal!)).zones![0], { name: "a", nodes: ["node1", "node2"], partitionsPerNode: 4, atRisk: [] });
  const [single] = await startRing(t, 2, () => ({ zone: "a" }));
  t.regex(await run(`--node=${single!.url}`), /Losing zone a would take out 8 partitions. .* Add nodes in another zone/);
});

for (const primary of [false, true]) {
  test(`reads ${primary ? "follow a primary to any zone" : "stay in their zone"}`, async (t) => {
    const nodes = await startRing(t, 4, (at) => ({ zone: "aabb"[at], primary }));
    const forwardedTo = async ({ url }: { url: string }) => (await send(url, "GET", "/metrics")).text.includes("/peer/ring/forward");
    for (const { url } of nodes.slice(0, 2))
      for (let key = 0; key < 40; key++) t.is((await send(url, "GET", `/v1/kv/k${key}`)).status, 404);
    t.is((await Promise.all(nodes.slice(2).map(forwardedTo))).includes(true), primary);
  });
}

test("runs of numbers are shortened", (t) => {
  t.deepEqual([[], [4], [0, 1, 2, 3, 7, 9, 10]].map(rangesText), ["", "4", "0-3, 7, 9-10"]);
});

test("concord ring changes the copies only when the flag is typed, and explains what it refuses", async (t) => {
  const node = `--node=${(await startRing(t, 1))[0]!.url}`;
  t.regex(
    await run(node),
    /^0 keys in 8 partitions, 2 copies of each.*node1 .* 8: 0-7\n.*2 copies need 2 nodes, and the cluster has 1\n$/s,
  );
  t.regex(await run(node, "--copies=1"), /^warning: Each key then has a single copy.*\neach key is now kept on 1 node\n.*1 copy of each/s);
  await t.throwsAsync(run(node, "--lost=2-3"), { message: /partition 2 is not lost/ });
  await t.throwsAsync(run(node, "--lost=3-2"), { message: /^--lost must be numbers/ });
});

test("a restore of some partitions brings back no deleted key of the others", async (t) => {
  const [[node], file] = [await startRing(t, 1), join(await temporaryFolder(t), "backup")];
  const [keys, at] = [Array.from({ length: 40 }, (_, n) => `schlüssel${n}`), `--node=${node!.url}`];
  await node!.command(`MSET ${keys.join(" 1 ")} 1`);
  await runCommand(backup, [file, at]);
  await node!.command("FLUSHALL");
  t.like(await runCommand(restore, [file, at, "--partitions=8"]), {
    exitCode: 2,
    failure: "--partitions must be from 0 to 7 on this ring",
  });
  t.like(await runCommand(restore, [file, at, "--partitions=2,5-6"]), { exitCode: 0 });
  const wanted = keys.filter((key) => [2, 5, 6].includes(partitionOf(Buffer.from(key).toString("latin1"), 8)));
  t.deepEqual(
    keys.filter((key) => node!.kv.get(key) !== undefined),
    wanted,
  );
  t.true(wanted.length > 0);
});
