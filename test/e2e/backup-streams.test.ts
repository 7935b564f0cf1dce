/** Backups and exports of real nodes, read by curl and by a reader that pauses. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { restore } from "../../cmd/commands/restore.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { pairs, putAll, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { isRingSettled } from "../support/rings.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";

needTool("curl");

/** More than the buffers of a connection hold, also when it is compressed. */
const KEYS = 100;
const VALUE_BYTES = 400_000;

/** Longer than a node waits for the reader of any other response. */
const PAUSE_MS = 12_000;

async function fill(node: NodeProcess): Promise<void> {
  for (const pair of pairs("key", KEYS, () => randomBytes(VALUE_BYTES).toString("base64"))) await putAll(node, [pair]);
}

/** Resolves when the first bytes have come. Nothing more is read until `finish`. */
async function begin(t: ExecutionContext, command: string, argv: readonly string[]) {
  const child = spawn(command, argv, { cwd: ROOT, stdio: ["ignore", "pipe", "ignore"] });
  t.teardown(() => void child.kill());
  const exited = once(child, "exit");
  await once(child.stdout, "readable");
  return { finish: async () => ({ bytes: await buffer(child.stdout), code: (await exited)[0] as number }) };
}

test.serial("a reader may pause in a backup or an export", async (t) => {
  const [node] = (await startProcessCluster(t, { count: 1 })).nodes as [NodeProcess];
  await fill(node);
  const backups = [
    await begin(t, process.execPath, [...MAIN, "backup", "-", `--node=${node.url}`]),
    await begin(t, "curl", ["-fsX", "POST", "--http2-prior-knowledge", `${node.url}/backup`]),
  ];
  const exported = await begin(t, "curl", ["-fs", `${node.url}/v1/export`]);
  await sleep(PAUSE_MS);
  for (const { finish } of backups) {
    const { bytes, code } = await finish();
    t.is(code, 0);
    t.regex((await runCommand(restore, ["-", "--dry-run"], { stdin: bytes })).stdout, new RegExp(`is intact, with ${KEYS} keys`));
  }
  const { bytes, code } = await exported.finish();
  t.deepEqual([code, bytes.toString().trimEnd().split("\n").length], [0, KEYS]);
});

test.serial("curl fails when a partition is lost during a ring's backup, and writes no file when it is lost before", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, flags: ["--copies=1"], timeout: 15 });
  const [node, other] = nodes as [NodeProcess, NodeProcess];
  const isSettled = async () => isRingSettled(await Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json)));
  await waitFor("the ring to settle", isSettled, { nodes });
  await fill(node);
  const flags = ["-fsX", "POST", `${node.url}/backup`];
  for (const version of ["--http1.0", "--http1.1", "--http2-prior-knowledge"]) {
    const { finish } = await begin(t, "curl", [version, ...flags]);
    await other.end("SIGKILL");
    t.not((await finish()).code, 0, version);
    await other.start();
    await waitFor("the ring to settle again", isSettled, { nodes });
  }
  await other.end("SIGKILL");
  const file = join(await temporaryFolder(t), "file");
  t.is((await once(spawn("curl", [...flags, "-o", file]), "exit"))[0], 22);
  t.false(existsSync(file));
});
