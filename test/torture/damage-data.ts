/** The data for the damage suite: a few hundred keys with replaced, deleted, expiring, concurrent and large values. */
import type { Kv, KvOperation } from "../../lib/core/interface/kv.ts";

const KEYS = 400;
const HOUR_MS = 3_600_000;

export async function fill(kv: Kv): Promise<void> {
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
}

/** The siblings of each key, joined into one string. */
export function contentsOf(kv: Kv): Map<string, string> {
  const contents = new Map<string, string>();
  for (let i = 0; i < KEYS; i++) {
    const values = kv.siblings(`key ${i}`).map(({ value }) => Buffer.from(value).toString("utf8"));
    contents.set(`key ${i}`, values.sort().join(" | "));
  }
  return contents;
}

async function writeAll(kv: Kv, operations: readonly KvOperation[]): Promise<void> {
  // Several batches, so that the LMDB tree grows as it does in production.
  for (let from = 0; from < operations.length; from += 50) await kv.write(operations.slice(from, from + 50));
}

function text(words: string): Uint8Array {
  return Buffer.from(JSON.stringify(words));
}
