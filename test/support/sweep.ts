/** The sweep of a store whose node knows no peers, and so needs no proof. */
import { RemovalProof, type RemovalProofDeps } from "../../lib/cluster/expiry/removal-proof.ts";
import { Sweep } from "../../lib/cluster/expiry/sweep.ts";
import { Slice } from "../../lib/core/pace.ts";
import type { Change } from "../../lib/core/store/change.ts";
import type { Store } from "../../lib/core/store/store.ts";

export function createSweep(store: Store): Sweep {
  const proof = new RemovalProof({ store, contacts: { holders: [] }, timeoutMs: 0 } as unknown as RemovalProofDeps);
  return new Sweep({ store, proof, pingEveryMs: 0, hasSpokes: () => false, isShortOfSpace: () => false, unswept: new Set() });
}

/** Removes up to `limit` expired strings. */
export function sweepAlone(store: Store, nowMs: number, limit = 100): Change[] {
  return createSweep(store).slice({ wallMs: nowMs, monotonicMs: 0 }, limit, true, new Slice()).changes as Change[];
}
