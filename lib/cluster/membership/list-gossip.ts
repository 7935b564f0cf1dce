/** Decides what a ping says about the member list: its hash, and the whole list when the receiver's hash differs. */
import type { Now } from "../../core/ports.ts";
import type { ClusterGossip, MemberGossip } from "../../core/wire/member-gossip.ts";
import { addressOf } from "../../core/peer-routes.ts";
import { LivenessGossip } from "./liveness-gossip.ts";
import type { MemberList } from "./member-list.ts";
import type { Membership } from "./membership.ts";
import type { PingerOptions, Self } from "./ping-sender.ts";

interface PeerReport {
  readonly cluster: ClusterGossip | undefined;
  readonly hash: string | undefined;
  /** The ids of the members that the peer reports as unresponsive, concatenated. */
  readonly missed: string;
}

/** The most gossip hops that news about a member needs in a cluster of a few hundred nodes. */
const GOSSIP_HOPS_MAX = 5;

export class ListGossip {
  readonly liveness = new LivenessGossip();
  readonly #self: Self;
  readonly #membership: Membership;
  readonly #memberList: MemberList;
  readonly #silentMsMax: number;
  /** The latest report from each peer, by id. */
  readonly #reports = new Map<string, PeerReport>();
  /** Per peer id: the state of both sides when the peer was last sent an extra ping. */
  readonly #pinged = new Map<string, string>();
  /** Per peer id: the hash of the member list sent with the last message. */
  readonly #sent = new Map<string, string>();

  constructor(self: Self, membership: Membership, list: MemberList, { timeoutMs, pingEveryMs }: PingerOptions) {
    this.#self = self;
    this.#membership = membership;
    this.#memberList = list;
    this.#silentMsMax = timeoutMs + GOSSIP_HOPS_MAX * pingEveryMs;
  }

  reportOf(id: string): PeerReport | undefined {
    return this.#reports.get(id);
  }

  isUp(id: string, { monotonicMs }: Now): boolean | undefined {
    return this.liveness.isUp(id, this.#silentMsMax, monotonicMs);
  }

  /** Whether the peer is suspected, or its last report differs from ours. Each difference counts once, in case the two never agree. */
  takeIsBehind(id: string, clusterIds: readonly string[]): boolean {
    if (this.liveness.isSuspected(id)) return true;
    const report = this.#reports.get(id);
    if (report?.hash === undefined || report.cluster === undefined) return false;
    const here = this.#memberList.hash + clusterIds.join("") + this.#missed;
    const there = report.hash + report.cluster.ids.join("") + report.missed;
    const difference = `${here},${there}`;
    if (here === there || this.#pinged.get(id) === difference) return false;
    this.#pinged.set(id, difference);
    return true;
  }

  record(id: string, cluster: ClusterGossip | undefined, members: MemberGossip | undefined, { monotonicMs }: Now): void {
    const { hash, ids } = this.#memberList;
    const liveness = members?.hash === hash ? members.liveness : undefined;
    if (liveness !== undefined) this.liveness.merge(ids, liveness, monotonicMs);
    this.liveness.markSeen(id, monotonicMs);
    this.#reports.set(id, { cluster, hash: members?.hash, missed: liveness?.missed.map(({ at }) => ids[at]).join("") ?? "" });
  }

  onTick(): void {
    const ids = new Set(this.#membership.peers().map(({ id }) => id));
    for (const map of [this.#reports, this.#pinged, this.#sent]) for (const id of map.keys()) if (!ids.has(id)) map.delete(id);
    this.liveness.retain(ids);
  }

  get #missed(): string {
    return this.#memberList.ids.filter((id) => this.liveness.isSuspected(id)).join("");
  }

  /** `known`: the hash that the receiver last reported, if any. */
  membersFor(receiver: string, known: string | undefined, now: Now): MemberGossip {
    const { hash, ids } = this.#memberList;
    if (known === hash) return { hash, liveness: this.liveness.report(ids, this.#self.id, now.monotonicMs) };
    // Two nodes that meet ping each other at the same time, so the list is sent only with every second message, which also covers a loss. A
    // receiver that does not know this node yet gets it with every message: the first to arrive marks this node as up, and the receiver
    // must be able to save it then.
    if (this.#sent.get(receiver) === hash && this.#reports.get(receiver)?.cluster?.knowsYou !== false) {
      this.#sent.delete(receiver);
      return { hash };
    }
    if (receiver !== "") this.#sent.set(receiver, hash);
    return { hash, list: this.#memberList.list((id) => this.#routeTo(id)) };
  }

  /** A route with a suffix works only from this node. */
  #routeTo(id: string): string | undefined {
    const peer = this.#membership.findNode({ id, instance: "" });
    return peer?.isUp === true && addressOf(peer.route) === peer.route ? peer.route : undefined;
  }
}
