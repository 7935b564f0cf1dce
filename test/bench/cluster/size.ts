/** Memory and disk space per key, for random keys of 16 bytes with values of 80. Every server of a cluster holds the same, so one is measured. */
import { setTimeout as sleep } from "node:timers/promises";
import type { CompactionView } from "../../../lib/core/interface/status.ts";
import { waitFor } from "../../support/wait.ts";
import { line } from "../measure.ts";
import { post, text } from "../servers.ts";
import { keyAt, runClients, setStep } from "./clients.ts";
import { redisCli } from "./redis-programs.ts";
import type { Setup } from "./setup.ts";
import { remove, settle, startConcord, startReplicated, type System } from "./systems.ts";
import { diskBytes, megabytes, memoryBytes, REST_MS, untilQuiet } from "./usage.ts";

const PIPELINE = 50;

export async function runSize({ program, folder, redis, sizes }: Setup): Promise<void> {
  console.log("\nOne server at rest; random keys of 16 bytes, 80-byte values");
  const replicated = await startReplicated(redis, folder, 1);
  await measure(replicated, sizes, 0, async (url) => {
    await redisCli(url, "BGREWRITEAOF");
    await settle(replicated);
  });
  await measure(await startConcord(program, folder, 1), sizes, REST_MS, compactNode);
}

async function compactNode(url: string): Promise<void> {
  await post(`${url}/compact`, "");
  const view = async () => (JSON.parse(await text(`${url}/status`)) as { readonly compaction: CompactionView }).compaction;
  await waitFor("the compaction", async () => (await view()).running === undefined, { withinMs: 3_600_000 });
  const { last } = await view();
  if (last?.bytesAfter === undefined) throw new Error(`the compaction failed: ${last?.why}`);
}

/** Compacts only after the last size, because a compacted file would change the figures of the next. */
async function measure(
  system: System,
  sizes: readonly number[],
  restMs: number,
  compact: (url: string) => Promise<unknown>,
): Promise<void> {
  const server = system.servers[0]!;
  const perKey = (bytes: number, keys: number) => `${megabytes(bytes)}, ${Math.round(bytes / keys)} bytes per key`;
  let written = 0;
  for (const keys of sizes) {
    const nextKeys = () => Array.from({ length: Math.min(PIPELINE, keys - written) }, () => scatteredKey(written++));
    await runClients(server.url, () => (written < keys ? [setStep(nextKeys())] : undefined));
    await waitFor(`${system.name} to count ${keys} keys`, async () => Number(await redisCli(server.url, "DBSIZE")) === keys);
    await sleep(restMs);
    await settle(system);
    await untilQuiet(system.servers);
    const title = `${keys.toLocaleString("en")} keys: ${system.name}`;
    line(title, "memory", perKey(memoryBytes(server), keys));
    line(title, "disk", perKey(diskBytes(system.folder), keys));
  }
  await compact(server.url);
  line(`${written.toLocaleString("en")} keys: ${system.name}`, "disk, compacted", perKey(diskBytes(system.folder), written));
  await remove(system);
}

/** MurmurHash3's finaliser permutes the numbers below 2^32. Evenly spread keys would not do: all pages would split at the same time. */
function scatteredKey(number: number): string {
  let mixed = Math.imul(number ^ (number >>> 16), 0x85eb_ca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35);
  return keyAt((mixed ^ (mixed >>> 16)) >>> 0);
}
