/** The flags of a partitioned cluster, and `concord ring`. */
import test from "ava";
import { readRing } from "../../cmd/cli/ring-settings.ts";
import { ring } from "../../cmd/commands/ring.ts";
import { rangesText } from "../../lib/web/format.ts";
import { startRing } from "../support/rings.ts";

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

test("runs of numbers are shortened", (t) => {
  t.deepEqual([[], [4], [0, 1, 2, 3, 7, 9, 10]].map(rangesText), ["", "4", "0-3, 7, 9-10"]);
});

test("concord ring changes the copies only when the flag is typed, and explains what it refuses", async (t) => {
  const node = `--node=${(await startRing(t, 1))[0]!.url}`;
  t.regex(
    await run(node),
    /^0 keys in 8 partitions, 2 copies of each.*node1 .* 8: 0-7\n.*2 copies need 2 nodes, and the cluster has 1\n$/s,
  );
  t.regex(await run(node, "--copies=1"), /^each key is now kept on 1 node\n.*1 copy of each/s);
  await t.throwsAsync(run(node, "--lost=2-3"), { message: /partition 2 is not lost/ });
  await t.throwsAsync(run(node, "--lost=3-2"), { message: /^--lost must be numbers/ });
});
