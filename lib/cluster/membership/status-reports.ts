/** Turns the verdicts of the failure detectors into the peers' statuses, and reports each change once. */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { ClusterMember } from "./member.ts";
import type { Membership } from "./membership.ts";

export class StatusReports {
  readonly #membership: Membership;
  #reportedAllUp = false;

  constructor(membership: Membership) {
    this.#membership = membership;
  }

  markRefused(pinged: ClusterMember, why: string, now: Now): Output[] {
    Object.assign(pinged, { ping: undefined, needsAnotherPing: false, whyDown: why });
    pinged.detector.onRefused();
    if (pinged.isUp) return this.update(pinged, why, now);
    // Emit no peer-down event: it would repeat the report of the refusal.
    Object.assign(pinged, { status: "dead", sinceMs: pinged.status === "dead" ? pinged.sinceMs : now.wallMs });
    return [];
  }

  update(member: ClusterMember, why: string, now: Now): Output[] {
    const wasUp = member.isUp;
    const status = member.detector.status(now.monotonicMs);
    if (status === member.status) return [];
    member.status = status;
    if (wasUp === member.isUp && status !== "dead") return [];
    member.sinceMs = now.wallMs;
    const peer = member.address;
    if (!member.isUp) {
      member.whyDown = why;
      member.wasMet ||= wasUp;
      this.#reportedAllUp = false;
      member.summary = undefined;
      return [{ type: "event", event: { kind: "peer-down", peer, why, ...(!member.wasMet && { isNew: true }) } }];
    }
    return [{ type: "event", event: { kind: "peer-up", peer, name: member.name } }, ...this.reportIfAllUp()];
  }

  reportIfAllUp(): Output[] {
    const members = this.#membership.members();
    if (this.#reportedAllUp || members.length === 0 || !members.every((other) => other.isUp)) return [];
    this.#reportedAllUp = true;
    return [{ type: "event", event: { kind: "all-peers-up" } }];
  }
}
