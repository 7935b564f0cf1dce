/** Whether a node has caught up since its start. Until then its copy is filled, but may be as old as its absence was long. */
import type { ReplicaEvent } from "../../core/interface/output.ts";
import type { Replica } from "../replica/replica.ts";
import { hasReceivedAll } from "./full-share.ts";

export class CaughtUp {
  /** As of the last `update`. Once true, it stays so. */
  isDone = false;
  readonly #replica: Replica;
  /** The last comparison or repair has left nothing missing. */
  #hasAll = false;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  onEvent(event: ReplicaEvent): void {
    if (event.kind === "in-sync") this.#hasAll = true;
    if (event.kind === "repair-ended") this.#hasAll = hasReceivedAll(event.receipt);
  }

  update(): void {
    this.isDone ||= this.#isCaughtUpNow();
  }

  #isCaughtUpNow(): boolean {
    const { membership, placement, repairingWith, load } = this.#replica;
    const peers = membership.peers();
    if (peers.some(({ status }) => status === "unknown") || repairingWith !== undefined || load.wantedPulls > 0) return false;
    // The voters' primary has every acknowledged write, and repairs from nobody.
    const isLeading = Array.from(placement.copies).some(({ store }) => store.history?.isLeading === true);
    // A base peer has no instance, and nothing to compare.
    return this.#hasAll || isLeading || peers.every(({ isUp, instance }) => isUp && instance === "");
  }
}
