/** `npm run bench -- groups`: the CPU time of a consumer group's commands on one node, in a small stream and in a large one. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { startServer } from "../../interop/section.ts";

const SIZES = [
  { records: 1_000, pending: 100 },
  { records: 1_000_000, pending: 100_000 },
] as const;

/** The first round only warms up. */
const [ROUNDS, PIPELINE] = [21, 50];

/** Each gets the id of a record that the round adds. The consumer `busy` holds the stream's other pending records. */
const COMMANDS: Readonly<Record<string, (id: number) => string>> = {
  XADD: (id) => `XADD s ${id} f value`,
  "XREADGROUP >": () => "XREADGROUP GROUP g ann COUNT 1 STREAMS s >",
  "XREADGROUP 0": () => "XREADGROUP GROUP g ann COUNT 1 STREAMS s 0",
  "XPENDING, summary": () => "XPENDING s g",
  "XPENDING, one consumer": () => "XPENDING s g - + 10 ann",
  "XINFO GROUPS": () => "XINFO GROUPS s",
  XCLAIM: (id) => `XCLAIM s g bob 0 ${id}`,
  XAUTOCLAIM: (id) => `XAUTOCLAIM s g ann 0 ${id} COUNT 1`,
  XACK: (id) => `XACK s g ${id}`,
};

const FILLED_AT_ONCE = 1_000;

async function fill(send: (line: string) => Promise<unknown>, { records, pending }: (typeof SIZES)[number]): Promise<void> {
  for (let from = 1; from <= records; from += FILLED_AT_ONCE)
    await Promise.all(Array.from({ length: FILLED_AT_ONCE }, (_, at) => send(`XADD s ${from + at} f value`)));
  await send("XGROUP CREATE s g 0");
  for (let left = pending; left > 0; left -= FILLED_AT_ONCE)
    await send(`XREADGROUP GROUP g busy COUNT ${Math.min(left, FILLED_AT_ONCE)} STREAMS s >`);
  await send("XGROUP SETID s g $");
}

/** The median microseconds of each command. */
async function measure(size: (typeof SIZES)[number]): Promise<number[]> {
  const folder = await mkdtemp(join(tmpdir(), "concord-groups-"));
  const node = await startServer({ folder });
  const redis = new Redis({ host: "127.0.0.1", port: node.port });
  const send = (line: string): Promise<unknown> => redis.call(...(line.split(" ") as [string, ...string[]]));
  try {
    await fill(send, size);
    const times = Object.keys(COMMANDS).map((): number[] => []);
    for (let round = 0; round < ROUNDS; round++) {
      for (const [at, lineOf] of Object.values(COMMANDS).entries()) {
        const before = process.cpuUsage();
        await Promise.all(Array.from({ length: PIPELINE }, (_, index) => send(lineOf(size.records + 1 + round * PIPELINE + index))));
        const { user, system } = process.cpuUsage(before);
        if (round > 0) times[at]!.push((user + system) / PIPELINE);
      }
    }
    const [left] = (await send("XPENDING s g")) as [number];
    if (left !== size.pending) throw new Error(`${left} records are pending, and ${size.pending} should be`);
    return times.map((all) => all.sort((a, b) => a - b)[all.length >> 1]!);
  } finally {
    redis.disconnect();
    await node.stop();
    await rm(folder, { recursive: true });
  }
}

export async function run(): Promise<void> {
  // The large stream comes first, so that a cold compiler does not flatter the growth.
  const [large, small] = [await measure(SIZES[1]), await measure(SIZES[0])];
  for (const [at, name] of Object.keys(COMMANDS).entries())
    console.log(`| \`${name}\` | ${small[at]!.toFixed(0)} µs | ${large[at]!.toFixed(0)} µs | ${(large[at]! / small[at]!).toFixed(1)} |`);
}
