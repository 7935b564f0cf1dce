/**
 * The share that a marked node without a ring waits for (filling.ts): the data of its sources.
 *
 *   a peer becomes a source   if it has data that this node lacks when they first meet, or if another marked node waits for it
 *   a source is struck off    by a complete repair from it, by equal summaries, or when it is no longer a member
 *   the mark goes             when the node holds data, has met a peer, has no sources, and the other members have answered or timed out
 */
import type { RepairReceipt, ReplicaEvent } from "../../core/interface/output.ts";
import { sameSummary } from "../../core/wire/message.ts";
import type { Point } from "../../core/wire/point.ts";
import type { AwaitedPeer } from "../../core/wire/fill-state.ts";
import type { Peer, Replica } from "../replica/replica.ts";
import { SOURCE_DOWN, type FillingMark, type Progress, type Share } from "./share.ts";

const COPYING = "this node is still copying the data of its peers";

/** After these results the node has all values of the peer that it has not refused, although it may keep some that the peer has deleted. */
const RECEIVED_ALL: readonly RepairReceipt["result"][] = ["joined", "too-many-drops", "differs"];

export function hasReceivedAll({ result, refused }: RepairReceipt): boolean {
  return RECEIVED_ALL.includes(result) && refused === 0;
}

export class FullShare implements Share {
  readonly isEmpty: boolean;
  sources: readonly AwaitedPeer[];
  readonly #replica: Replica;
  readonly #hadWaited: boolean;
  /** From before the first write of the cluster, which may have gone on without this node. */
  readonly #pointWhenEmpty: Point | undefined;
  /** The process of each member that has been judged. What it gains later is usually on its way, in a push. */
  readonly #met = new WeakMap<Peer, string>();
  readonly #copied = new WeakSet<Peer>();
  #hasCopiedFilled = false;
  /** What the peer of the running repair had said when that began. */
  #isRepairFromFilled: boolean | undefined;

  constructor(replica: Replica, mark: FillingMark | undefined) {
    this.#replica = replica;
    this.isEmpty = replica.store.context.isEmpty;
    this.sources = mark?.sources ?? [];
    this.#hadWaited = mark?.hasWaited === true;
    const { history } = replica.store;
    this.#pointWhenEmpty = this.isEmpty || history?.hasEmptyPoint === true ? history?.point : undefined;
  }

  sourceMembers(): Peer[] {
    return this.sources.flatMap((source) => this.#memberOf(source) ?? []);
  }

  /** An event comes after its batch is durable. A tick may not, so a crash could then lose the data that has ended the wait. */
  onEvent(event: ReplicaEvent): void {
    const { membership } = this.#replica;
    if (event.kind === "repair-started") this.#isRepairFromFilled = membership.find(event.peer)?.fillState?.isFilled;
    // Pushes do not explain such a difference, so judge the peer again.
    const again = event.kind === "peer-up" || event.kind === "repair-started" ? membership.find(event.peer) : undefined;
    if (again?.summary !== undefined) this.#met.set(again, "");
    if (event.kind === "repair-ended" && hasReceivedAll(event.receipt)) {
      const peer = membership.find(event.receipt.peer);
      // A peer that has become filled during the repair has given a partial copy, and no longer names its own sources.
      const isOutdated = this.#isRepairFromFilled === false && peer?.fillState?.isFilled === true && this.#hasMore(peer);
      if (peer !== undefined && !isOutdated) this.#onCopied(peer, this.#isRepairFromFilled);
    }
    if (event.kind === "repair-ended" || event.kind === "in-sync") for (const member of membership.peers()) this.#compare(member);
  }

  progress(): Progress {
    const peers = this.#replica.membership.peers();
    const progress = this.#progressWithVoters() ?? this.#progressAmong(peers);
    if (progress.kind === "filled") this.sources = [];
    const sources = this.sourceMembers();
    for (const member of peers) member.isSource = sources.includes(member);
    return progress;
  }

  /** A point proves a filled copy of the voters' history, and nothing else does. */
  #progressWithVoters(): Progress | undefined {
    const { history } = this.#replica.store;
    if (history === undefined) return undefined;
    // Data from before the history has its own reason in completeness.ts. A wait that began before the history goes on.
    if (!this.isEmpty && !this.#hadWaited && this.sources.length === 0) return { kind: "filled" };
    if (history.point === undefined) return { kind: "filling", why: COPYING };
    return history.point === this.#pointWhenEmpty ? undefined : { kind: "filled" };
  }

  #progressAmong(members: readonly Peer[]): Progress {
    const others = this.#replica.members.otherLayouts.map(({ peer }) => peer);
    const compared = members.filter(({ isUp, summary, address }) => isUp && summary !== undefined && !others.includes(address));
    for (const member of compared) this.#meet(member);
    // It may have become filled since.
    for (const member of compared) if (this.#copied.has(member)) this.#compare(member);
    for (const member of compared) this.#inheritFrom(member);
    this.sources = this.sources.filter((source) => this.#memberOf(source) !== undefined);
    const sources = this.sourceMembers();
    if (sources.length > 0) return { kind: "filling", why: sources.some(({ isUp }) => isUp) ? COPYING : COPYING + SOURCE_DOWN };
    const hasAsked = members.some((member) => this.#met.has(member)) && members.every(({ status }) => status !== "unknown");
    return { kind: hasAsked && !this.#replica.store.context.isEmpty ? "filled" : "unknown" };
  }

  #meet(member: Peer): void {
    // A twin that takes a new id is no longer the source that it was, but still has its data.
    if (this.#met.get(member) === member.id + member.instance) return;
    this.#met.set(member, member.id + member.instance);
    if (member.isInSync) this.#strike((source) => source === member);
    else if (this.#isAhead(member)) this.#add(member);
  }

  /** Of two marked nodes only the emptier waits, so that a node that has served alone stays ready when a new one joins. */
  #isAhead(member: Peer): boolean {
    // A node that has waited knows that its copy is partial, and may have as many values as a peer with other data.
    const needsAny = member.fillState?.isFilled === true || this.#hadWaited;
    return needsAny && !this.#hasCopiedFilled ? member.summary!.count > 0 : this.#hasMore(member);
  }

  /** The peer's copy is partial, so it is no substitute for the peer's sources. */
  #inheritFrom(peer: Peer): void {
    const { members, self } = this.#replica;
    if (this.#hasCopiedFilled) return;
    for (const source of peer.fillState?.sources ?? []) {
      if (source.id === self.id || (members.stateOf(source.id) ?? "here") !== "here") continue;
      const member = this.#memberOf(source);
      // The peer stands in for a node that is no member here yet.
      if (member === undefined) this.#add(peer);
      else if (!this.#copied.has(member) && !(member.isUp && this.#met.has(member))) this.#add(member, source.id);
    }
  }

  #compare(member: Peer): void {
    const { placement, store } = this.#replica;
    // A process that has shown data can only look empty in a ping that was overtaken.
    if (member.summary === undefined || store.context.isEmpty) return;
    if (sameSummary(member.summary, placement.summary())) this.#onCopied(member, member.fillState?.isFilled);
  }

  /** `isFilled` is undefined if the peer has not said yet. It then counts as filled if it had more values. */
  #onCopied(peer: Peer, isFilled: boolean | undefined): void {
    const vouches = isFilled ?? this.sourceMembers().includes(peer);
    this.#strike((source) => source === peer);
    // An empty peer may have lost its data too.
    if ((peer.summary?.count ?? 0) === 0) return;
    this.#copied.add(peer);
    if (!vouches) return;
    this.#hasCopiedFilled = true;
    // A filled peer may be stale, so wait for those that still have more, if they are in reach.
    this.#strike((source) => !this.#replica.members.isPinged(source.id) || !this.#hasMore(source));
  }

  #hasMore({ summary }: Peer): boolean {
    return (summary?.count ?? 0) > this.#replica.store.count;
  }

  #add(member: Peer, id = member.id): void {
    if (!this.sourceMembers().includes(member)) this.sources = [...this.sources, { id, address: member.address }];
  }

  #strike(isDone: (source: Peer) => boolean): void {
    const done = this.sourceMembers().filter(isDone);
    if (done.length > 0) this.sources = this.sources.filter((source) => !done.includes(this.#memberOf(source)!));
  }

  /** A member has no id until it has answered. Another id at the address means that the source has been replaced. */
  #memberOf({ id, address }: AwaitedPeer): Peer | undefined {
    const { membership } = this.#replica;
    const atAddress = membership.find(address);
    return membership.findNode({ id, instance: "" }) ?? (atAddress?.id === "" ? atAddress : undefined);
  }
}
