/** The data for the damage suite: a few hundred keys with replaced, deleted, expiring, concurrent and large values, and collections. */
import type { Kv, KvOperation } from "../../lib/core/interface/kv.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import type { RunningNode } from "../../lib/server/serve.ts";

const KEYS = 400;
const HOUR_MS = 3_600_000;

/** For each collection, the commands that add a member, remove one, and read all. */
const COLLECTIONS = {
  hash: [(i: number) => `HSET hash field${i} ${i}`, "HDEL hash field7", "HGETALL hash"],
  set: [(i: number) => `SADD set member${i}`, "SREM set member7", "SMEMBERS set"],
  stream: [(i: number) => `XADD stream ${i}-1 n ${i}`, "XDEL stream 7-1", "XRANGE stream - +"],
} as const;
const MEMBERS = 60;

/** What `contentsOf` gives for a key that is refused. */
export const DAMAGED = "(damaged)";

export async function fill(node: RunningNode): Promise<void> {
  const { kv } = node;
  const names = Array.from({ length: KEYS }, (_, i) => `key ${i}`);
  await writeAll(
    kv,
    names.map((key, i) => ({ key, value: text(`${i} first`) })),
  );
  // Overwrite, so that the file also contains stale pages with old values.
  await writeAll(
    kv,
    names.map((key, i) => ({ key, value: text(`${i} ${"x".repeat(i % 40 === 7 ? 9_000 : (i * 37) % 300)}`) })),
  );
  await writeAll(
    kv,
    names.filter((_, i) => i % 9 === 0).map((key) => ({ key, value: undefined })),
  );
  await writeAll(
    kv,
    names.filter((_, i) => i % 25 === 4).map((key, i) => ({ key, value: text(`beside ${i}`), beside: true })),
  );
  await writeAll(
    kv,
    names.filter((_, i) => i % 31 === 5).map((key) => ({ key, value: text("for an hour"), ttlMs: HOUR_MS })),
  );
  for (const [add, remove] of Object.values(COLLECTIONS)) {
    for (let i = 1; i <= MEMBERS; i++) await node.command(add(i));
    await node.command(remove);
  }
}

/** The siblings or members of each key, joined into one string. */
export async function contentsOf(node: RunningNode): Promise<Map<string, string>> {
  const { kv } = node;
  const contents = new Map<string, string>();
  for (let i = 0; i < KEYS; i++) contents.set(`key ${i}`, siblingsOf(kv, `key ${i}`));
  for (const [key, [, , read]] of Object.entries(COLLECTIONS)) {
    const reply = await node.command(read);
    contents.set(key, reply.includes("damaged") ? DAMAGED : reply);
  }
  return contents;
}

function siblingsOf(kv: Kv, key: string): string {
  try {
    const values = kv.siblings(key).map(({ value }) => Buffer.from(value).toString("utf8"));
    return values.sort().join(" | ");
  } catch (error) {
    if (error instanceof ConcordError && error.code === "damaged") return DAMAGED;
    throw error;
  }
}

async function writeAll(kv: Kv, operations: readonly KvOperation[]): Promise<void> {
  // Several batches, so that the LMDB tree grows as it does in production.
  for (let from = 0; from < operations.length; from += 50) await kv.write(operations.slice(from, from + 50));
}

function text(words: string): Uint8Array {
  return Buffer.from(JSON.stringify(words));
}
