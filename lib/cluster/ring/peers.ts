/** What the other nodes of a ring have reported about their tables and copies. */
import type { Partition } from "../../core/data/placement.ts";
import type { Extras } from "../../core/wire/extras.ts";
import type { Ping } from "../../core/wire/message.ts";
import type { CopyReport, RingReport } from "../../core/wire/ring-report.ts";
import type { Peer } from "../membership/peer.ts";
import type { Membership } from "../membership/membership.ts";
import type { Layout } from "./layout.ts";
import type { NodeId } from "./table.ts";

export interface RingPeer {
  readonly member: Peer;
  readonly id: NodeId;
  readonly instance: string;
  /** The address that the peer advertises. */
  readonly address: string;
  readonly report: RingReport;
  /** Indexed by partition. */
  readonly copies: readonly (CopyReport | undefined)[];
  /** The hash of the peer's member list; undefined while it waits for a configured peer. */
  readonly settledMembers: string | undefined;
  /** It has next to no clients (pace.ts). */
  readonly isIdle: boolean;
  readonly duplicates: Extras["duplicates"];
}

export class RingPeers {
  readonly #membership: Membership;
  readonly #layout: Layout;
  readonly #byMember = new Map<Peer, RingPeer>();

  constructor(membership: Membership, layout: Layout) {
    this.#membership = membership;
    this.#layout = layout;
  }

  /** The peers that are up, and whose running process has reported. */
  get live(): RingPeer[] {
    return this.#membership.peers().flatMap((member) => (member.isUp && this.of(member)) || []);
  }

  /** The peers of this ring, including those that are down. */
  get known(): RingPeer[] {
    return this.#membership.peers().flatMap((member) => {
      const peer = this.of(member);
      return peer !== undefined && this.#layout.isSameRing(peer.report) ? peer : [];
    });
  }

  /** The last report of the member's latest process, even if it is down. */
  of(member: Peer | undefined): RingPeer | undefined {
    const peer = member && this.#byMember.get(member);
    return peer?.instance === member?.instance ? peer : undefined;
  }

  at(address: string): RingPeer | undefined {
    return this.of(this.#membership.find(address));
  }

  /** Returns undefined if a later report has already arrived. */
  receive(member: Peer, { instance, address, extras }: Ping, report: RingReport): RingPeer | undefined {
    if ((this.of(member)?.report.number ?? -1) > report.number) return undefined;
    const copies: CopyReport[] = [];
    for (const copy of report.copies) copies[copy.partition] = copy;
    const settledMembers = extras?.cluster?.isWaiting === false ? extras.members?.hash : undefined;
    const { id = "", isIdle = false, duplicates } = extras ?? {};
    const peer = { member, id, instance, address, report, copies, settledMembers, isIdle, duplicates };
    this.#byMember.set(member, peer);
    return peer;
  }

  remove(member: Peer): void {
    this.#byMember.delete(member);
  }

  /** Removes the reports of former members. */
  prune(): void {
    const peers = new Set(this.#membership.peers());
    for (const member of this.#byMember.keys()) if (!peers.has(member)) this.#byMember.delete(member);
  }
}

export function isReady({ copies }: RingPeer, partition: Partition): boolean {
  return copies[partition]?.state === "ready";
}

/** A closed copy no longer serves clients, but it can still fill another. */
export function isComplete(state: CopyReport["state"] | undefined): boolean {
  return state === "ready" || state === "closed";
}

/** Whether the copy accepts pushes. */
export function isOpen(copy: CopyReport | undefined): boolean {
  return copy !== undefined && !copy.isFrozen && (copy.state === "ready" || copy.state === "filling");
}
