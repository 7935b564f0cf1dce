/**
 * `npm run bench -- files`: the speed and peak memory of `concord import` and `concord export` with a million keys, compared with a bulk
 * load over HTTP.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream, readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BULK_KEYS, bulkPair, load } from "./join.ts";
import { line, perSecondText } from "./measure.ts";
import { build, killAll, startNode, stop } from "./servers.ts";

const POLL_EVERY_MS = 50;

export async function run(): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  build();
  try {
    const [pairs, all] = [join(folder, "pairs.jsonl"), join(folder, "all.jsonl")];
    await writePairs(pairs);
    const loaded = await startNode([], ["--memory"]);
    const bulk = await load(loaded);
    line(`load of ${BULK_KEYS.toLocaleString("en")} keys in bulk`, perSecondText(bulk), "all in memory");
    await stop(loaded);
    const node = await startNode([], ["--memory"]);
    await report("import into an empty node", bulk, ["import", pairs, `--node=${node.url}`]);
    await report("export", bulk, ["export", `--out=${all}`, `--node=${node.url}`]);
    await report("import of existing keys", bulk, ["import", all, `--node=${node.url}`]);
    await stop(node);
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true });
  }
}

async function writePairs(file: string): Promise<void> {
  const out = createWriteStream(file);
  for (let from = 0; from < BULK_KEYS; from += 10_000) {
    const lines = Array.from({ length: 10_000 }, (_, i) => `${bulkPair(from + i)}\n`);
    if (!out.write(lines.join(""))) await once(out, "drain");
  }
  out.end();
  await once(out, "close");
}

async function report(what: string, bulk: number, argv: readonly string[]): Promise<void> {
  const startedMs = performance.now();
  const child = spawn(process.execPath, ["dist/cmd/main.js", ...argv], { stdio: "ignore" });
  let peakKb = 0;
  const polling = setInterval(() => (peakKb = memoryKb(child.pid) ?? peakKb), POLL_EVERY_MS);
  const [exitCode] = (await once(child, "exit")) as [number | null];
  clearInterval(polling);
  if (exitCode !== 0) throw new Error(`concord ${argv.join(" ")} ended with ${exitCode}`);
  const rate = (BULK_KEYS / (performance.now() - startedMs)) * 1_000;
  line(what, perSecondText(rate), `${(rate / bulk).toFixed(2)} of the bulk load; peak ${Math.round(peakKb / 1_024)} MiB`);
}

/** Peak resident memory. Undefined if the process has exited or /proc is unavailable. */
function memoryKb(pid: number | undefined): number | undefined {
  try {
    return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) || undefined;
  } catch {
    return undefined;
  }
}
