/** Computes requests per second from the nodes' counters in consecutive polls. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Cluster } from "../../client/doctor/cluster-status.ts";

export interface Rate {
  readonly atMs: number;
  readonly reads: number;
  readonly writes: number;
}

/** Samples kept per node. */
const SAMPLES_MAX = 120;

/** Returns the samples for each address, oldest first. */
export function useRates(cluster: Cluster | undefined): ReadonlyMap<string, readonly Rate[]> {
  const before = useRef(new Map<string, Rate>());
  const [rates, setRates] = useState<ReadonlyMap<string, readonly Rate[]>>(new Map());
  useEffect(() => {
    if (cluster === undefined) return;
    const next = new Map(rates);
    for (const { address, status } of cluster.nodes) {
      if (status === undefined) continue;
      const now = { atMs: cluster.nowMs, reads: status.requests.reads, writes: status.requests.writes };
      const last = before.current.get(address);
      before.current.set(address, now);
      // The counters reset when a node restarts.
      if (last === undefined || now.reads < last.reads || now.writes < last.writes || now.atMs <= last.atMs) continue;
      const seconds = (now.atMs - last.atMs) / 1_000;
      const rate = { atMs: now.atMs, reads: (now.reads - last.reads) / seconds, writes: (now.writes - last.writes) / seconds };
      next.set(address, [...(next.get(address) ?? []), rate].slice(-SAMPLES_MAX));
    }
    setRates(next);
  }, [cluster]);
  return rates;
}
