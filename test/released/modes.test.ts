/**
 * The folders and backups of a release open whole. 0.6.0 is recorded in every mode. Another release keeps only the modes in which its files
 * differ: 0.3.0 has format 4 for partitions and agreed keys, 0.4.0 saves less about members and the primary, 0.7.0 has one history, and
 * 0.14.0 has terms or copies.
 */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { restore } from "../../cmd/commands/restore.ts";
import { MEMBERS_FILE } from "../../lib/server/members-file.ts";
import { formatOf } from "../../lib/storage/folder.ts";
import { runCommand } from "../cmd/terminal.ts";
import { startTestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import type { KindReplies } from "./kinds.ts";
import { helpersFor, ModeCluster, type Mode } from "./modes.ts";
import { FOURTEENTH, readRecorded, releasesWith, SEVENTH, SIXTH, unpacked } from "./releases.ts";

interface Recorded {
  readonly ports: readonly number[];
  readonly read: KindReplies;
}

const FORMATS: Record<string, Partial<Record<Mode, number>>> = {
  [SIXTH]: { "plain-voters": 6, voters: 8 },
  [SEVENTH]: { "plain-voters": 10, voters: 12 },
  [FOURTEENTH]: { unpartitioned: 15, agreed: 15, primary: 15, zones: 31, voters: 36 },
};

for (const release of releasesWith("modes.json")) {
  for (const [mode, recorded] of Object.entries(readRecorded<object>(release, "modes.json")) as [Mode, Recorded][]) {
    const { readKinds, writeKinds, expectKinds } = helpersFor(release, mode);

    test.serial(`${release}, ${mode}: its folders open whole, and their keys can be changed`, async (t) => {
      const home = await unpacked(t, release, `${mode}.br`);
      const cluster = await ModeCluster.create(t, mode, home, recorded.ports.length);
      if (release in FORMATS) t.is(await formatOf(join(home, "node0")), FORMATS[release]![mode] ?? 7);
      // The recorded ports may now belong to other tests.
      for (const at of cluster.ports.keys()) {
        const path = join(home, `node${at}`, MEMBERS_FILE);
        const move = (port: string) => String(cluster.ports[recorded.ports.indexOf(Number(port))]);
        await writeFile(path, (await readFile(path, "utf8")).replace(/(?<=localhost:)\d+/g, move));
      }
      await cluster.start();
      await expectKinds(t, cluster.nodes, "old", recorded.read);
      const model = await startTestNode(t);
      await writeKinds(model.url, "old");
      t.deepEqual(await writeKinds(cluster.nodes[0]!.url, "new", "old"), await writeKinds(model.url, "new", "old"));
      const changed = await readKinds(model.url, "old");
      await expectKinds(t, cluster.nodes, "old", changed);
    });

    test.serial(`${release}, ${mode}: its backup restores whole`, async (t) => {
      const [files, home] = [await unpacked(t, release, `${mode}.br`), await temporaryFolder(t)];
      t.like(await runCommand(restore, [join(files, "backup"), `--data=${join(home, "node0")}`]), { exitCode: 0 });
      const cluster = await ModeCluster.alone(t, mode, home);
      await cluster.start();
      await expectKinds(t, cluster.nodes, "old", recorded.read);
    });
  }
}
