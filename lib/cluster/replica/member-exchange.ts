/**
 * Membership gossip. Each ping and pong carries the node's cluster identity (membership/cluster-identity.ts) and a hash of its member list
 * (membership/member-list.ts), and the whole list when the receiver's hash differs.
 *
 * So a node that knows one address of a cluster learns all members within a moment, and they learn of it.
 */
import { newIncarnation } from "../../core/data/dot.ts";
import type { ReplicaEvent, Output, UnreachedPeer } from "../../core/interface/output.ts";
import type { Now, Random } from "../../core/ports.ts";
import type { Extras } from "../../core/wire/extras.ts";
import type { Message, Ping } from "../../core/wire/message.ts";
import type { Remembered, ClusterGossip, GossipMember, MemberGossip } from "../../core/wire/member-gossip.ts";
import { ClusterIdentity, judge, reasonFor } from "../membership/cluster-identity.ts";
import { ConfiguredAddresses } from "../membership/configured-addresses.ts";
import { Contacts } from "../membership/contacts.ts";
import { LivenessGossip } from "../membership/liveness-gossip.ts";
import { addressOf, isBorrowed, type ClusterMember } from "../membership/member.ts";
import type { Membership, NodeIds } from "../membership/membership.ts";
import { Neighbourhood, neighboursOf } from "../membership/neighbours.ts";
import type { GossipView, PingerOptions, Self, DiscoveredNode } from "../membership/pinger.ts";
import { MemberList } from "../membership/member-list.ts";
import { RefusedNodes, type RefusedNode } from "../membership/refusals.ts";
import { Relays } from "../membership/relays.ts";
import { adoptAbilities, changesIn, restoreMembers, restoreSupport, rowToSave } from "../membership/restore.ts";
import { hasReplaced, isInPlaceOf } from "../membership/wrong-node.ts";
import { withPingExtras, type PingOutput } from "./ping-extras.ts";

export interface MemberExchangeOptions {
  /** The addresses in `--peers` and `--join`. */
  readonly peers: readonly string[];
  /** The cluster name, as configured by the operator. */
  readonly cluster?: string | undefined;
  /** This node was started with `--join`. It stays on the member list even during a long absence. */
  readonly joins?: boolean | undefined;
  /** Other nodes are expected from a source other than `peers`, such as a broker. */
  readonly expectsOthers?: boolean | undefined;
  /** That source has not named its nodes yet. */
  readonly isDiscovering?: (() => boolean) | undefined;
  /** How many peers to ping when the cluster is too large to ping all (lib/cluster/membership/neighbours.ts). */
  readonly gossipPeers?: number | undefined;
  /** The membership state saved by the previous run. */
  readonly remembered?: Remembered | undefined;
}

/** The result of processing a peer's ping or pong. */
export interface GossipResult {
  /** Set to the reason if the peer is rejected as a node of another cluster. */
  readonly isForeign: string | undefined;
  /** The pong comes from another node than the member at that address, which remains a member. */
  readonly isWrongNode?: boolean;
  /** Members that this node has not met. */
  readonly discovered: readonly DiscoveredNode[];
  readonly outputs: Output[];
}

interface Deps {
  readonly self: Self;
  readonly membership: Membership;
  readonly random: Random;
  /** Nothing has ever been written here. */
  readonly isNew: () => boolean;
  /** See `Peering` in placement.ts. */
  readonly peering: { readonly pingsEverybody: boolean; readonly staysMember: boolean };
}

interface PeerReport {
  readonly cluster: ClusterGossip | undefined;
  readonly hash: string | undefined;
  /** The ids of the members that the peer reports as unresponsive, concatenated. */
  readonly missed: string;
}

/** The most gossip hops that news about a member needs in a cluster of a few hundred nodes. */
const GOSSIP_HOPS_MAX = 5;

/** A member that sent a message this recently counts as present, whatever the member list says. */
const RECENT_CONTACT_MS = 5_000;

/** A refused node is reported for at least this long after its last ping. */
const REJECTION_MS_MIN = 30_000;

/** How long a node may be alone before it reports that. Nodes with `--peers` are often started by hand, one after the other. */
const ALONE_MS = { join: 3_000, peers: 30_000 };

export class MemberExchange implements GossipView {
  readonly contacts: Contacts;
  readonly relays: Relays;
  readonly neighbours: Neighbourhood;
  readonly #deps: Deps;
  readonly #expectsOthers: boolean;
  readonly #identity: ClusterIdentity;
  readonly #memberList: MemberList;
  readonly #configured: ConfiguredAddresses;
  /** The latest report from each peer, by id. */
  readonly #reports = new Map<string, PeerReport>();
  readonly #liveness = new LivenessGossip();
  readonly #silentMsMax: number;
  readonly #refusals: RefusedNodes;
  readonly #otherLayouts = new WeakMap<ClusterMember, string | undefined>();
  readonly #joins: boolean;
  /** When the node reports that it is alone. Undefined once a peer has answered. */
  #aloneAtMs: number | undefined;
  #isAloneReported = false;
  /** The ping that is being answered. */
  #currentPing: Ping | undefined;
  /** Per peer id: the state of both sides when the peer was last sent an extra ping. */
  readonly #pinged = new Map<string, string>();
  /** Per peer id: the hash of the member list sent with the last message. */
  readonly #sent = new Map<string, string>();
  /** The state at the last `members-changed` event. */
  #lastAnnounced = "";
  #claim: Pick<Remembered, "term" | "primary"> | undefined;

  constructor(
    deps: Deps,
    { cluster = "", joins = false, expectsOthers = joins, gossipPeers, remembered, ...pings }: MemberExchangeOptions & PingerOptions,
    now: Now,
  ) {
    this.#silentMsMax = pings.timeoutMs + GOSSIP_HOPS_MAX * pings.pingEveryMs;
    this.#deps = deps;
    this.#expectsOthers = expectsOthers;
    this.#joins = joins;
    this.#claim = remembered?.term === undefined ? undefined : { term: remembered.term, primary: remembered.primary };
    this.#aloneAtMs = now.monotonicMs + ALONE_MS[joins ? "join" : "peers"];
    this.#refusals = new RefusedNodes(Math.max(REJECTION_MS_MIN, 3 * pings.pingEveryMs));
    this.#identity = new ClusterIdentity(cluster, remembered?.cluster, deps.isNew());
    // A folder under a new name and without peers may be a copy, so it must not contact the original's members. If it is a real member,
    // they will contact it.
    const mayBeCopy = cluster !== "" && cluster !== remembered?.cluster.name && deps.membership.members().length === 0;
    this.#memberList = new MemberList(
      () => deps.self,
      joins || deps.peering.staysMember,
      mayBeCopy ? [] : (remembered?.members ?? []),
      now.wallMs,
    );
    this.#configured = new ConfiguredAddresses(pings.peers, deps.membership, remembered?.configured ?? []);
    restoreMembers(deps.membership, this.#memberList.saved, this.#configured, now);
    if (remembered !== undefined) restoreSupport(deps.membership, remembered);
    this.contacts = new Contacts(deps.membership, this.#memberList, pings.isDiscovering ?? (() => false), now);
    this.relays = new Relays(deps.membership, this.#memberList, pings.pingEveryMs);
    const ringOf = (ids: readonly string[]) => (deps.peering.pingsEverybody ? undefined : neighboursOf(deps.self.id, ids, gossipPeers));
    this.neighbours = new Neighbourhood(deps.membership, this.#memberList, this.relays, ringOf);
  }

  get cluster(): { readonly name: string; readonly ids: readonly string[] } {
    return { name: this.#identity.name, ids: this.#identity.saved.ids };
  }

  /** Nodes of other clusters that this node has met recently. */
  get refused(): readonly RefusedNode[] {
    return this.#refusals.reported;
  }

  /** The configured peers, if none of them and no other node has answered since the start. Otherwise empty. */
  get unreached(): readonly UnreachedPeer[] {
    if (!this.#isAloneReported || this.#aloneAtMs === undefined) return [];
    const listed = this.#deps.membership.members().filter((member) => member.listed);
    return listed.map(({ address, whyDown = "no answer yet" }) => ({ address, why: whyDown }));
  }

  /** Whether to drop a message that carries or requests data. Its sender may not apply the identity rule, or not know the verdict yet. */
  blocks({ kind, extras }: Message): boolean {
    if (kind === "ping" || kind === "pong") return false;
    if (this.#isJoining) return true;
    const id = extras?.id ?? "";
    // A copied folder has the id of its original, which may be a member.
    return this.#refusals.isForeign(id) && this.#deps.membership.findNode({ id, instance: "" })?.isUp !== true;
  }

  /** The members that are up but divide the keys differently, so that this node exchanges no data with them. */
  get otherLayouts(): readonly { readonly peer: string; readonly why: string }[] {
    return this.#deps.membership.members().flatMap((member) => {
      const why = this.#otherLayouts.get(member);
      return member.isUp && why !== undefined ? { peer: member.address, why } : [];
    });
  }

  /** `why`: how the member's layout differs; undefined if it does not. A first ping has no extras, so it shows nothing. */
  noteLayout(member: ClusterMember, { kind, extras }: Ping, why: string | undefined): Output[] {
    if ((kind === "ping" && extras === undefined) || this.#otherLayouts.get(member) === why) return [];
    this.#otherLayouts.set(member, why);
    if (why === undefined) return [];
    member.summary = undefined;
    return [eventOf({ kind: "peer-other-layout", peer: member.address, why })];
  }

  /** With a ring or a primary, all members must reach each other. */
  get hasRelays(): boolean {
    return !this.#deps.peering.pingsEverybody;
  }

  /** Equal on nodes that know the same members. */
  get hash(): string {
    return this.#memberList.hash;
  }

  /** A configured peer has never answered, or this node expects others and has met none. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Undefined if the member list has no row for this other node. */
  stateOf(id: string): GossipMember["belongs"] | undefined {
    return this.#memberList.find(id)?.belongs;
  }

  get rows(): readonly GossipMember[] {
    return this.#memberList.list();
  }

  get hasLeft(): boolean {
    return this.#memberList.hasLeft;
  }

  /** The state to save for the next start. */
  get remembered(): Remembered {
    const rows = this.#memberList.saved.map((row) => rowToSave(this.#deps.membership, row, this.contacts.toSave(row.id)));
    const members = rows.map((row) => this.#configured.withAddress(row));
    this.#configured.update();
    const configured = this.#configured.saved;
    return {
      cluster: this.#identity.saved,
      members,
      ...(configured.length > 0 && { configured }),
      ...this.#claim,
    };
  }

  /** The last accepted claim of a primary is saved with the member list. */
  saveClaim(term: number, primary: string): Output[] {
    this.#claim = { term, primary };
    return [eventOf({ kind: "members-changed" })];
  }

  onPing(ping: Ping, now: Now): GossipResult {
    this.#currentPing = ping;
    return this.#receive(ping, ping.address, now);
  }

  /** `from`: the address that was pinged. */
  onPong(from: string, pong: Ping, now: Now): GossipResult {
    const { membership, self } = this.#deps;
    const pinged = membership.find(from);
    const id = pong.extras?.id ?? "";
    const result = this.#receive(pong, from, now);
    if (result.isForeign !== undefined || id === "") return result;
    const at = addressOf(from);
    const sinceMs = pong.instance === self.instance ? -Infinity : (membership.findNode({ id, instance: "" })?.identifiedMs ?? Infinity);
    for (const row of this.#memberList.saved) {
      if (row.id === id || row.belongs !== "here" || !isInPlaceOf(row, from, pong, membership)) continue;
      const answer = { at, advertised: pong.address, hasCoexisted: sinceMs <= this.#liveness.lastSeenMs(row.id) };
      // A member that has only moved will refute this.
      if (hasReplaced(answer, row)) this.#memberList.forget(row.id, "replaced", now.wallMs);
    }
    const isOther = pinged !== undefined && pinged.id !== id && pinged.instance !== pong.instance;
    return { ...result, isWrongNode: isOther && this.#isCurrentMember(pinged.id) };
  }

  /** Whether the sender has left the cluster and this ping only announces that. */
  isLeaving({ instance, extras }: Ping): boolean {
    const row = this.#memberList.find(extras?.id ?? "");
    return row?.belongs === "left" && row.instance === instance;
  }

  onTick(now: Now): Output[] {
    this.#memberList.onTick();
    this.#refusals.onTick(now.monotonicMs);
    this.#pruneNonMembers();
    // The other nodes would never learn a cluster id generated after leaving, and would reject this node when it returns.
    if (!this.hasLeft) this.#formCluster();
    adoptAbilities(this.#deps.membership, this.#memberList.saved);
    const removed = [...this.#removeGone(now), ...this.#removeFormerSelves(), ...this.relays.onTick(now)];
    this.neighbours.update();
    return [...removed, ...this.#announceIfChanged(), ...this.#reportAlone(now)];
  }

  isPinged(id: string): boolean {
    return this.neighbours.isPinged(id);
  }

  takeDials(now: Now): string[] {
    return this.relays.takeDials(now).filter((address) => address !== this.#deps.self.address);
  }

  isUp(id: string, { monotonicMs }: Now): boolean | undefined {
    return this.#liveness.isUp(id, this.#silentMsMax, monotonicMs);
  }

  isSeenElsewhere({ id, lastSeenMs }: ClusterMember): boolean {
    return this.#liveness.lastSeenMs(id) > lastSeenMs;
  }

  /**
   * Returns the peers whose last report differs from this node's member list or cluster id. They get an extra ping on the next tick, so
   * that membership changes spread quickly. Each difference triggers only one ping, in case the two sides never agree.
   */
  takeBehind(): ClusterMember[] {
    const ownIds = this.cluster.ids.join("");
    const uninformed = this.relays.uninformed(this.neighbours.isDependent);
    return this.#deps.membership.members().filter(({ id, isUp, ping }) => {
      if (!this.isPinged(id)) return false;
      if (uninformed.has(id) && ping === undefined) return true;
      // Gossip reports the member as unresponsive, so check it directly.
      if (isUp && ping === undefined && this.#liveness.isSuspected(id)) return true;
      const report = isUp && ping === undefined ? this.#reports.get(id) : undefined;
      if (report?.hash === undefined || report.cluster === undefined) return false;
      const here = this.#memberList.hash + ownIds + this.#missed;
      const there = report.hash + report.cluster.ids.join("") + report.missed;
      const difference = `${here},${there}`;
      if (here === there || this.#pinged.get(id) === difference) return false;
      this.#pinged.set(id, difference);
      return true;
    });
  }

  /**
   * The member is up. Until the cluster has an id, only the member list records which nodes belong together, so it is saved immediately
   * instead of on the next tick. Configured peers are known after a crash anyway.
   */
  onUp({ listed }: ClusterMember): Output[] {
    this.#aloneAtMs = undefined;
    this.relays.onChange();
    return listed || this.#identity.hasId ? [] : this.#announceIfChanged();
  }

  /** A node that is given data is in contact, also if this node cannot reach it. That is saved before the data leaves. */
  onContact(id: string, now: Now): Output[] {
    return this.contacts.onContact(id, now) ? this.#announceIfChanged() : [];
  }

  /** The member has stopped responding to this node. */
  onDown({ id }: ClusterMember, why: string, { monotonicMs }: Now): void {
    this.relays.onChange();
    // That a spoke cannot dial a member says nothing about that member.
    const isEvidence = id !== "" && this.isPinged(id) && !this.neighbours.isDependent;
    if (isEvidence) this.#liveness.suspect(id, why === "connection refused", monotonicMs);
  }

  /** An operator declares that this member will not return. An address that never responded has no row, and is simply removed. */
  forget(id: string, address: string, now: Now): Output[] {
    this.#memberList.forget(id, "forgotten", now.wallMs);
    const unmet = this.#memberList.find(id) === undefined ? this.#deps.membership.find(address) : undefined;
    if (unmet !== undefined) this.#remove(unmet);
    const gone = unmet === undefined ? [] : [eventOf({ kind: "peer-gone", peer: unmet.address, name: unmet.name, how: "forgotten" })];
    return [...gone, ...this.#removeGone(now), ...this.#announceIfChanged()];
  }

  /** This node has a new id (identity.ts). */
  onRenewed(): void {
    this.#memberList.renew();
  }

  leave(): Output[] {
    this.#memberList.leave();
    return this.#announceIfChanged();
  }

  /** Adds the cluster identity and the member list (or its hash) to outgoing pings and pongs. */
  withMembers(outputs: Output[], now: Now): Output[] {
    const extended = withPingExtras(outputs, (output) => this.#extrasOf(output, now));
    this.#currentPing = undefined;
    return extended;
  }

  #extrasOf(output: PingOutput, now: Now): Extras {
    const { membership } = this.#deps;
    const incoming = output.type === "reply" ? this.#currentPing : undefined;
    const address = output.type === "send" ? output.to : (incoming?.address ?? "");
    const peer = incoming === undefined ? membership.find(address) : (this.#memberOf(incoming) ?? membership.find(address));
    const known = incoming?.extras?.members?.hash ?? this.#reports.get(peer?.id ?? "")?.hash;
    const instance = incoming?.instance ?? peer?.instance ?? "";
    const isRejected = this.#refusals.hasInstance(instance);
    const id = incoming?.extras?.id ?? peer?.id ?? "";
    // Copies of one folder that start in the same millisecond have the same hash. Only the list shows them to each other.
    const isTwin = incoming !== undefined && this.#isCurrentMember(id) && this.#memberList.find(id)?.instance !== instance;
    const cluster = this.#clusterInfoFor(address, peer, { id, instance });
    if (isRejected) return { cluster, members: { hash: this.#memberList.hash } };
    const members = this.#memberInfoFor(id, isTwin ? undefined : known, now);
    const absences = this.contacts.absences((member) => this.relays.isRelayed(member));
    return {
      cluster,
      members,
      ...(members.list !== undefined && { capable: members.list.map((row, at) => at === 0 || row.isCapable === true) }),
      ...(absences !== undefined && { absences }),
      ...(this.hasRelays && { reach: this.relays.reachFor(peer, this.neighbours.isDependent) }),
    };
  }

  #pruneNonMembers(): void {
    const ids = new Set(this.#deps.membership.members().map(({ id }) => id));
    for (const map of [this.#reports, this.#pinged, this.#sent]) for (const id of map.keys()) if (!ids.has(id)) map.delete(id);
    this.#liveness.retain(ids);
  }

  get #missed(): string {
    return this.#memberList.ids.filter((id) => this.#liveness.isSuspected(id)).join("");
  }

  #clusterInfoFor(address: string, peer: ClusterMember | undefined, { id, instance }: NodeIds): ClusterGossip {
    const { membership } = this.#deps;
    const { name, saved } = this.#identity;
    return {
      ids: saved.ids,
      name,
      isWaiting: this.#isWaiting,
      isAlone: saved.isAlone,
      isNew: this.#deps.isNew(),
      // Matched by instance, because a copy of a listed peer's folder has the same persistent id.
      listsYou: membership.find(address)?.listed === true || membership.findNode({ id: "", instance })?.listed === true,
      // A named folder may be a renamed copy, whose member list is that of another cluster.
      knowsYou: this.#isCurrentMember(id) && (saved.name === "" || this.#reports.has(id)),
      knowsYourAddress: this.#knowsAddress(address, peer),
      isJoining: this.#isJoining,
    };
  }

  /** `known`: the hash that the receiver last reported, if any. */
  #memberInfoFor(receiver: string, known: string | undefined, now: Now): MemberGossip {
    const { hash, ids } = this.#memberList;
    if (known === hash) return { hash, liveness: this.#liveness.report(ids, this.#deps.self.id, now.monotonicMs) };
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

  /** Omits reverse-poll routes (those with "#") and borrowed ones, which only work from this node. */
  #routeTo(id: string): string | undefined {
    const member = this.#deps.membership.findNode({ id, instance: "" });
    return member?.isUp === true && !member.route.includes("#") && !isBorrowed(member.route) ? member.route : undefined;
  }

  #isCurrentMember(id: string): boolean {
    return this.#memberList.find(id)?.belongs === "here";
  }

  #memberOf({ instance, extras }: Ping): ClusterMember | undefined {
    return this.#deps.membership.findNode({ id: extras?.id ?? "", instance });
  }

  #knowsAddress(address: string, peer: ClusterMember | undefined): boolean {
    if (peer?.wasMet === true || peer?.isUp === true) return true;
    return this.#memberList.saved.some(({ belongs, addresses }) => belongs === "here" && addresses.includes(address));
  }

  #receive(ping: Ping, address: string, now: Now): GossipResult {
    const { instance, extras, name } = ping;
    if (instance === this.#deps.self.instance) return { isForeign: undefined, discovered: [], outputs: [] };
    const { id = "", cluster, members } = extras ?? {};
    const [formerId] = this.cluster.ids;
    const wasAlone = this.#identity.saved.isAlone;
    const rejection = cluster === undefined ? undefined : this.#admit(ping, cluster, address, now);
    if (rejection !== undefined) return rejection;
    if (ping.kind === "pong" && members === undefined && id !== "") this.#memberList.enter({ id, name, instance, address }, now.wallMs);
    // A node before 0.10.0 announces only its own abilities.
    const isCapable = (row: GossipMember, at: number) => extras?.capable?.[at] ?? (row.instance === instance && extras?.storesGroups);
    const list = members?.list?.map((row, at) => (isCapable(row, at) === true ? { ...row, isCapable: true } : row)) ?? [];
    const { version } = this.#memberList;
    this.#memberList.merge(list, now.wallMs);
    if (id !== "") this.#recordReport(id, cluster, members, now);
    this.contacts.onPing(ping, now);
    if (this.hasRelays) this.relays.onPing(ping, members?.hash === this.hash);
    const discovered = this.#unmet(list, version);
    const outputs = this.#removeGone(now);
    // Save an id at once when it is replaced or first shared, and the first members, who may adopt it from the reply. After a crash the
    // node would otherwise return as a stranger to them.
    if (formerId !== undefined && (wasAlone || !this.cluster.ids.includes(formerId))) outputs.push(...this.#announceIfChanged());
    return { isForeign: undefined, discovered, outputs };
  }

  #recordReport(id: string, cluster: ClusterGossip | undefined, members: MemberGossip | undefined, { monotonicMs }: Now): void {
    const { hash, ids } = this.#memberList;
    const liveness = members?.hash === hash ? members.liveness : undefined;
    if (liveness !== undefined) this.#liveness.merge(ids, liveness, monotonicMs);
    this.#liveness.markSeen(id, monotonicMs);
    this.#reports.set(id, { cluster, hash: members?.hash, missed: liveness?.missed.map(({ at }) => ids[at]).join("") ?? "" });
  }

  /** Applies the identity rule. Returns undefined if the two nodes belong together. */
  #admit(ping: Ping, theirs: ClusterGossip, peer: string, now: Now): GossipResult | undefined {
    const id = ping.extras?.id ?? "";
    const ours = this.#clusterInfoFor(peer, this.#memberOf(ping) ?? this.#deps.membership.find(peer), { id, instance: ping.instance });
    const verdict = judge(ours, theirs);
    if (verdict === "together") {
      this.#identity.adopt(theirs);
      this.#refusals.clear(ping.instance, peer);
      return undefined;
    }
    const why = reasonFor(verdict, ours, theirs);
    const isNews = this.#refusals.add(ping.instance, { id, peer, why, isForeign: verdict === "apart" }, now.monotonicMs);
    return { isForeign: why, discovered: [], outputs: isNews ? [eventOf({ kind: "peer-foreign", peer, why })] : [] };
  }

  #reportAlone({ monotonicMs }: Now): Output[] {
    if (this.#isAloneReported || monotonicMs < (this.#aloneAtMs ?? Infinity)) return [];
    this.#isAloneReported = true;
    const { unreached } = this;
    return unreached.length === 0 ? [] : [eventOf({ kind: "alone", unreached })];
  }

  /**
   * The members on a peer's list that this node does not know or has lost contact with. `ownVersion`: the version of this node's own row
   * before the list was merged.
   */
  #unmet(list: readonly GossipMember[], ownVersion: number): DiscoveredNode[] {
    const { membership, self } = this.#deps;
    return list.flatMap(({ id, instance, name, version, belongs, addresses }) => {
      const known = membership.findNode({ id, instance });
      // A row with this node's id is either from an earlier run, or from a node started later on a copy of its folder.
      const isSelf = instance === self.instance || (id === self.id && version <= ownVersion);
      const isMet = isSelf || this.relays.isRemote(id) || (known !== undefined && (known.isUp || known.instance === instance));
      if (belongs !== "here" || isMet || (id !== self.id && this.#memberList.find(id)?.belongs !== "here")) return [];
      // The last address is the route that the reporting peer uses.
      return addresses.filter((address) => !address.includes("#")).map((address) => ({ address, name, id, instance, isNotified: true }));
    });
  }

  /** A join target that resolves to this node is ignored: in that case the other nodes are joining this one. */
  get #isJoining(): boolean {
    if (!this.#joins || this.#identity.hasId) return false;
    const targets = this.#deps.membership.members().filter(({ listed, leadsToSelf }) => listed && !leadsToSelf);
    return targets.length > 0 && !targets.some(({ isUp, wasMet }) => isUp || wasMet);
  }

  get #isWaiting(): boolean {
    const members = this.#deps.membership.members();
    if (this.#expectsOthers && !members.some(({ isUp }) => isUp)) return true;
    return members.some(({ listed, isUp, wasMet }) => listed && !isUp && !wasMet);
  }

  /**
   * Cluster bootstrap. Once the first nodes have all met their configured peers and agree on the member list, the node with the lowest id
   * generates the cluster id. Two ids can only arise if the network splits at that moment.
   */
  #formCluster(): void {
    if (this.#identity.hasId || this.#isWaiting) return;
    const { membership, self, random } = this.#deps;
    // A 0.1.0 peer does not forward the id, so the nodes behind it would generate different ones.
    if (membership.members().some(({ id, instance }) => id === "" && instance !== "")) return;
    // All peers went down before there was an id. They may form a cluster with others, and would reject an id generated here alone.
    if (membership.members().some(({ listed }) => listed) && !membership.members().some(({ isUp }) => isUp)) return;
    const { hash } = this.#memberList;
    const agrees = (id: string): boolean => {
      const member = membership.findNode({ id, instance: "" });
      if (member === undefined || member.status === "dead") return true;
      const report = this.#reports.get(id);
      if (report !== undefined && report.cluster === undefined) return true;
      return report?.cluster?.ids.length === 0 && !report.cluster.isWaiting && report.hash === hash && self.id < id;
    };
    const listed = this.#memberList.saved.flatMap(({ id, belongs }) => (belongs === "here" ? id : []));
    const met = membership.members().flatMap(({ id, isUp }) => (isUp && id !== "" ? id : []));
    if ([...listed, ...met].every(agrees)) this.#identity.form(newIncarnation(random));
  }

  #removeGone(now: Now): Output[] {
    const { membership } = this.#deps;
    const outputs: Output[] = [];
    for (const member of membership.members()) {
      const row = member.id === "" ? undefined : this.#memberList.find(member.id);
      if (row === undefined) continue;
      member.hasJoined = row.hasJoined;
      // Another node now runs at a replaced member's address. If the address is configured, keep it in order to meet that node.
      if (row.belongs === "here" || (row.belongs === "replaced" && member.listed)) continue;
      const isThere = member.isUp || now.monotonicMs - member.lastSeenMs < RECENT_CONTACT_MS;
      if (isThere && !(row.belongs === "left" && row.instance === member.instance)) continue;
      // A node that has left may return when all addresses that it knows are outdated, so a restart tries its address again.
      if (row.belongs === "left") membership.remove(member);
      else this.#remove(member);
      outputs.push(eventOf({ kind: "peer-gone", peer: member.address, name: row.name, how: row.belongs }));
    }
    return outputs;
  }

  #remove(member: ClusterMember): void {
    this.#configured.onGone(member);
    this.#deps.membership.remove(member);
  }

  #removeFormerSelves(): Output[] {
    const former = this.#configured.formerSelves();
    for (const member of former) this.#deps.membership.remove(member);
    return former.map(({ address }) => eventOf({ kind: "peer-merged", peer: address, into: undefined }));
  }

  #announceIfChanged(): Output[] {
    const state = changesIn(this.remembered);
    if (state === this.#lastAnnounced) return [];
    this.#lastAnnounced = state;
    return [eventOf({ kind: "members-changed" })];
  }
}

function eventOf(event: ReplicaEvent): Output {
  return { type: "event", event };
}
