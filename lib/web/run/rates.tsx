/** How much is asked of nodes a second: what they have counted, at two looks. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Cluster } from "../status.ts";

export interface Rate {
  readonly atMs: number;
  readonly reads: number;
  readonly writes: number;
}

/** Of one node. */
const KEPT = 120;

/** By address; the latest last. */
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
      // A node that was started anew counts from 0.
      if (last === undefined || now.reads < last.reads || now.writes < last.writes || now.atMs <= last.atMs) continue;
      const seconds = (now.atMs - last.atMs) / 1_000;
      const rate = { atMs: now.atMs, reads: (now.reads - last.reads) / seconds, writes: (now.writes - last.writes) / seconds };
      next.set(address, [...(next.get(address) ?? []), rate].slice(-KEPT));
    }
    setRates(next);
  }, [cluster]);
  return rates;
}
