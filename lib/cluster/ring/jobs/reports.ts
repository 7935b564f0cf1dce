/** Sends this node's report with each ping and pong, and acts on the reports of its peers. */
import { ConcordError } from "../../../core/errors.ts";
import type { Output } from "../../../core/interface/output.ts";
import type { Now } from "../../../core/ports.ts";
import type { Ping } from "../../../core/wire/message.ts";
import { RING_RECEIPTS_MAX, type RingReport } from "../../../core/wire/ring-report.ts";
import type { Peer } from "../../membership/peer.ts";
import { refusedOf } from "../../repair/puller.ts";
import { LAYOUT_ADVICE } from "../../replica/full-copy.ts";
import type { Input } from "../../replica/input.ts";
import { duplicatesExtra, withPingExtras } from "../../replica/ping-extras.ts";
import type { RingParts } from "./parts.ts";
import type { Reconciler } from "./reconciler.ts";
import type { RingPeer } from "../peers.ts";
import { hasNode } from "../table.ts";

type ReportsDeps = Pick<
  RingParts,
  "node" | "stores" | "layout" | "peers" | "editor" | "copies" | "moves" | "repairs" | "pace" | "announcer"
>;

export class Reports {
  readonly #deps: ReportsDeps;
  readonly #reconciler: Reconciler;
  #number = 0;

  constructor(deps: ReportsDeps, reconciler: Reconciler) {
    this.#reconciler = reconciler;
    this.#deps = deps;
  }

  /** `input`: the one that has caused the outputs. A pong answers the report in it. */
  attach(outputs: Output[], input: Input): Output[] {
    const { stores, layout, peers, copies, pace } = this.#deps;
    const answered = input.type === "message" && input.message.kind === "ping" ? input.message.extras?.ring : undefined;
    let shared: Omit<RingReport, "layout"> | undefined;
    return withPingExtras(outputs, (output) => {
      shared ??= {
        number: ++this.#number,
        partitions: stores.partitions,
        copies: copies.report(),
        receipts: copies.all.flatMap(({ puller }) => puller.receipts.issued).slice(0, RING_RECEIPTS_MAX),
      };
      const theirs = output.type === "reply" ? answered : peers.at(output.to)?.report;
      const { entries: zones } = layout.zoneList;
      const ring = { ...shared, layout: layout.report(theirs?.layout) };
      const duplicates = duplicatesExtra(copies.all.map(({ partition, store }) => [partition, store]));
      return { ring, ...duplicates, ...(zones.length > 0 && { zones }), ...(pace.isIdle && { isIdle: true }) };
    });
  }

  receive(ping: Ping, member: Peer, now: Now): Output[] {
    const { node, layout, peers, copies, repairs, announcer } = this.#deps;
    const report = ping.extras?.ring;
    this.#reconciler.schedule();
    const why = this.#whyOtherLayout(report);
    const outputs = node.members.noteLayout(member, ping, why);
    const isFirst = !this.#reconciler.live.some((peer) => peer.instance === ping.instance);
    // A new process has confirmed nothing, also for the partitions that are not compared below.
    if (isFirst) for (const { pusher } of copies.all) pusher.onCompared(member, false);
    if (why !== undefined) peers.remove(member);
    const peer = why === undefined ? peers.receive(member, ping, report!) : undefined;
    if (peer === undefined) return outputs;
    if (isFirst && layout.isSameRing(peer.report)) announcer.renew(member);
    layout.zoneList.receive(ping.extras?.zones ?? []);
    outputs.push(...this.#adoptLayout(peer, now));
    return layout.isSameRing(peer.report) ? [...outputs, ...repairs.compare(peer, ping.summary, isFirst, now)] : outputs;
  }

  /** A holder that refuses connections is pinged each second, so that a wiped node learns of the ring before it founds one. */
  pingAbsent(now: Now): Output[] {
    const { node, stores, layout, editor } = this.#deps;
    const { table } = layout;
    if ((table === undefined && stores.held().length === 0) || node.members.hasLeft) return [];
    // After damage to the table, only the member list names the holders.
    const mayHold = (id: string) => node.members.stateOf(id) === "here" || (table !== undefined && hasNode(table, id));
    const absent = node.membership.peers().filter(({ id, isUp, ping }) => !isUp && ping === undefined && mayHold(id));
    const targets = [...absent.map(({ id, route }) => ({ id, address: route })), ...(table ? editor.unknown(table) : [])];
    return targets.flatMap(({ id, address }) => node.pings.onDiscovered({ id, address, name: "", instance: "", isNotified: true }, now));
  }

  #adoptLayout({ member, report }: RingPeer, now: Now): Output[] {
    const { node, layout, moves, announcer } = this.#deps;
    const originBefore = layout.origin;
    try {
      if (report.layout === undefined || node.members.hasLeft || !layout.merge(report.layout, report.partitions)) return [];
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return [refusedOf(member.address, error)];
    }
    announcer.renew();
    return originBefore === undefined || originBefore === layout.origin ? [] : moves.demote(now);
  }

  /** A node without copies adopts the number of partitions of the ring that it joins. */
  #whyOtherLayout(report: RingReport | undefined): string | undefined {
    if (report === undefined) return `this node is partitioned and that one is not. ${LAYOUT_ADVICE}`;
    const { stores } = this.#deps;
    if (report.partitions === stores.partitions || report.copies.length === 0 || stores.held().length === 0) return undefined;
    return `it has ${report.partitions} partitions and this node has ${stores.partitions}`;
  }
}
