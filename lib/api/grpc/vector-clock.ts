/**
 * Derives vector clocks for clients that compare versions with them.
 *
 * A stored value does not record how many writes of each node it has seen. But its timestamp is later than that of every write it has seen
 * (lib/core/data/time.ts), so timestamps can serve as counters: a version is taken to have seen every earlier write, except its siblings.
 *
 * Two nodes that have not yet exchanged their latest writes may each report their own as newer. After the exchange both versions are
 * present, and their clocks are concurrent.
 */
import type { KvValue } from "../../core/interface/kv.ts";

type Written = Pick<KvValue, "writer" | "writtenMs" | "writtenTick">;

/** Unix time in nanoseconds, unique among the writes of one node. */
export function timeNs({ writtenMs, writtenTick = 0 }: Written): bigint {
  return BigInt(writtenMs) * 1_000_000n + BigInt(writtenTick);
}

/** Returns one clock for each version of a key. `names` are the known nodes. */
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
