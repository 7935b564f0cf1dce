/** Turns the verdicts of the failure detectors into the peers' statuses, and reports each change once. */
import type { Output } from "../../core/interface/output.ts";
import { addressOf } from "../../core/peer-routes.ts";
import type { Now } from "../../core/ports.ts";
import type { Peer } from "./peer.ts";
import type { Membership } from "./membership.ts";
import type { PeerProblem } from "../../core/interface/problems.ts";

export class StatusReports {
  readonly #membership: Membership;
  #reportedAllUp = false;

  constructor(membership: Membership) {
    this.#membership = membership;
  }

  markRefused(pinged: Peer, problem: PeerProblem, now: Now): Output[] {
    Object.assign(pinged, { ping: undefined, needsAnotherPing: false, problem });
    pinged.detector.onRefused();
    if (pinged.isUp) return this.update(pinged, problem, now);
    // Emit no peer-down event: it would repeat the report of the refusal.
    Object.assign(pinged, { status: "dead", sinceMs: pinged.status === "dead" ? pinged.sinceMs : now.wallMs });
    return [];
  }

  /** `problem`: the reason, should the peer turn out to be down. */
  update(peer: Peer, problem: PeerProblem, now: Now): Output[] {
    const wasUp = peer.isUp;
    const status = peer.detector.status(now.monotonicMs);
    if (status === peer.status) return [];
    peer.status = status;
    if (wasUp === peer.isUp && status !== "dead") return [];
    peer.sinceMs = now.wallMs;
    if (!peer.isUp) {
      peer.problem = problem;
      peer.wasMet ||= wasUp;
      this.#reportedAllUp = false;
      peer.summary = undefined;
      return [{ type: "event", event: { kind: "peer-down", peer: peer.address, ...problem, ...(!peer.wasMet && { isNew: true }) } }];
    }
    const moved = addressOf(peer.currentAddress) !== addressOf(peer.address) && { movedTo: peer.currentAddress };
    return [{ type: "event", event: { kind: "peer-up", peer: peer.address, name: peer.name, ...moved } }, ...this.reportIfAllUp()];
  }

  reportIfAllUp(): Output[] {
    const peers = this.#membership.peers();
    if (this.#reportedAllUp || peers.length === 0 || !peers.every((other) => other.isUp)) return [];
    this.#reportedAllUp = true;
    return [{ type: "event", event: { kind: "all-peers-up" } }];
  }
}
