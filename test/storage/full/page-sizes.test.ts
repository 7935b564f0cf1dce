/** LMDB gives a new file the page size of the machine: 16 KiB on Apple silicon and a Raspberry Pi 5, and 4 KiB on most others. */
import { spawnSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import { compact } from "../../../cmd/commands/compact.ts";
import { pageBytesOf } from "../../../lib/storage/lmdb/free-pages.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { longTest } from "../../support/long.ts";
import { freePort } from "../../support/ports.ts";
import { NodeProcess } from "../../support/processes.ts";
import { temporaryFolder } from "../../support/teardown.ts";

/** Node's flag that makes lmdb's addon create files with this page size. */
async function withPages(t: ExecutionContext, pageSize: number): Promise<string> {
  const file = join(await temporaryFolder(t), "pages.cjs");
  const script = `
    const { dlopen } = process;
    process.dlopen = (addon, ...rest) => {
      dlopen(addon, ...rest);
      if (addon.exports.Env === undefined) return;
      addon.exports.Env = class extends addon.exports.Env {
        open(options, ...flags) {
          return super.open({ pageSize: ${pageSize}, ...options }, ...flags);
        }
      };
    };`;
  await writeFile(file, script);
  return `--require=${file}`;
}

longTest("the tests of the data file pass with pages of 16 KiB", async (t) => {
  const files = ["probe", "gate/row-format", "free-pages", "full/page-check", "search-check"].map((name) => `test/storage/${name}.test.ts`);
  const { TEST_TIMES: _, ...env } = process.env;
  const { status, stdout, stderr } = spawnSync(process.execPath, ["node_modules/ava/entrypoints/cli.js", "--serial", ...files], {
    cwd: ROOT,
    env: { ...env, PROPERTY_RUNS: "0.1", NODE_OPTIONS: await withPages(t, 16_384) },
    encoding: "utf8",
  });
  t.is(status, 0, stdout + stderr);
});

longTest("a folder moves between both page sizes, and a compaction gives it the machine's", async (t) => {
  const [folder, port] = [await temporaryFolder(t), await freePort()];
  const values = new Map<string, string>();
  for (const [round, pageSize] of [16_384, 4_096, 16_384, 4_096].entries()) {
    const node = await new NodeProcess(t, port, { folder, program: [await withPages(t, pageSize), ...MAIN] }).start();
    for (const length of [1, 3_000, 9_000, 100_000]) {
      const [key, value] = [`${round} ${length}`.padEnd(1_000, "k"), String(round).repeat(length)];
      values.set(key, value);
      await node.client.put(key, value);
    }
    t.is((await runCommand(compact, [`--node=${node.url}`])).exitCode, 0);
    for (const [key, value] of values) t.is(await node.client.get(key), value);
    t.is((await node.end("SIGTERM")).code, 0);
    t.is(pageBytesOf(join(folder, "data.mdb")), pageSize);
  }
});
