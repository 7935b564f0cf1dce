/**
 * Vector clocks for clients that compare versions by them: one counter for each node.
 *
 * What was written knows what it has replaced; how many writes of each node that were, is not kept with it. But the time of a write is later than that of all that it has seen
 * (core/data/time.ts). So times can stand for counters: a version has seen what any node wrote before it, except for the versions that stand beside it.
 *
 * Nodes that have not heard of each other's last writes may each call theirs the newer one. When they have, both versions are there, and neither clock is ahead.
 */
import type { KvValue } from "../../core/interface/kv.ts";

type Written = Pick<KvValue, "writer" | "writtenMs" | "writtenTick">;

/** In nanoseconds since 1970; no two writes of one node have the same. */
export function timeNs({ writtenMs, writtenTick = 0 }: Written): bigint {
  return BigInt(writtenMs) * 1_000_000n + BigInt(writtenTick);
}

/** Of each version of a key. `names`: the nodes that there are. */
export function clocksOf(versions: readonly Written[], names: readonly string[]): ReadonlyMap<string, bigint>[] {
  const sorted = [...new Set([...names, ...versions.map(({ writer }) => writer)])].sort();
  return versions.map((version) => new Map(sorted.map((name) => [name, seenOf(name, version, versions)])));
}

function seenOf(name: string, version: Written, versions: readonly Written[]): bigint {
  let seen = timeNs(version);
  if (name === version.writer) return seen;
  for (const other of versions) {
    if (other !== version && other.writer === name && timeNs(other) <= seen) seen = timeNs(other) - 1n;
  }
  return seen;
}
