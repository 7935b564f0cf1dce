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
import type { KeptMember, Remembered, ToldCluster, ToldMember, ToldMembers } from "../../core/wire/member-gossip.ts";
import { ClusterIdentity, judge, reasonFor } from "../membership/cluster-identity.ts";
import { Hearsay } from "../membership/liveness-gossip.ts";
import type { Member } from "../membership/member.ts";
import type { Membership, NodeIds } from "../membership/membership.ts";
import { neighboursOf, type Neighbours } from "../membership/neighbours.ts";
import type { Outlook, PingerOptions, Self, Sighting } from "../membership/pinger.ts";
import { Roll } from "../membership/member-list.ts";
import { Refusals, type Refusal } from "../membership/refusals.ts";
import { withPingExtras, type PingOutput } from "./ping-extras.ts";

export interface MemberExchangeOptions {
  /** The name that people have given to the cluster. */
  readonly cluster?: string | undefined;
  /** This node was told to join a cluster: it stays on the list of members also when it is away for long. */
  readonly joins?: boolean | undefined;
  /** Others are to be met in a way that `peers` does not tell, such as at a broker. */
  readonly expectsOthers?: boolean | undefined;
  /** How many others it pings in a cluster that is too large to ping all (peers/neighbours.ts). */
  readonly gossipPeers?: number | undefined;
  /** What it knew of the others when it last ran. */
  readonly remembered?: Remembered | undefined;
}

/** What follows from what a peer has told. */
export interface Told {
  /** Why there is nothing to exchange: it belongs to another cluster. */
  readonly isForeign: string | undefined;
  /** Members that this node has not met. */
  readonly sighted: readonly Sighting[];
  readonly outputs: Output[];
}

interface Deps {
  readonly self: Self;
  readonly membership: Membership;
  readonly random: Random;
  /** Nothing has ever been written here. */
  readonly isNew: () => boolean;
}

interface ToldLast {
  readonly cluster: ToldCluster | undefined;
  readonly hash: string | undefined;
  /** Who does not answer, as the peer has heard. */
  readonly missed: string;
}

/** News of a member that this node does not ping itself goes through so many pings at most, in a cluster of some hundred. */
const STEPS_MAX = 5;

/** Who was heard a moment ago is there, whatever the list says. */
const JUST_HEARD_MS = 5_000;

/** A refused node is reported for at least this long after its last ping. */
const REFUSAL_MS_MIN = 30_000;

/** How long a node may be alone before it reports that. Nodes with `--peers` are often started by hand, one after the other. */
const ALONE_MS = { join: 3_000, peers: 30_000 };

export class MemberExchange implements Outlook {
  readonly #deps: Deps;
  readonly #expectsOthers: boolean;
  readonly #gossipPeers: number | undefined;
  readonly #identity: ClusterIdentity;
  readonly #roll: Roll;
  /** What each peer has last told, by its id. */
  readonly #told = new Map<string, ToldLast>();
  readonly #hearsay = new Hearsay();
  readonly #silentMsMax: number;
  /** Of the list of members with this hash. */
  #neighbours: { readonly hash: string; readonly are: Neighbours | undefined } | undefined;
  readonly #refusals: Refusals;
  readonly #joins: boolean;
  /** When the node reports that it is alone. Undefined once a peer has answered. */
  #aloneAtMs: number | undefined;
  #isAloneReported = false;
  /** The ping that is being answered. */
  #asker: Ping | undefined;
  /** For each peer by its id: what both had told when it was last pinged out of turn. */
  readonly #pinged = new Map<string, string>();
  /** For each peer by its id: the list that went with the last message to it, by its hash. */
  readonly #sent = new Map<string, string>();
  /** What the event said that was last given. */
  #said = "";

  constructor(
    deps: Deps,
    { cluster = "", joins = false, expectsOthers = joins, gossipPeers, remembered, ...pings }: MemberExchangeOptions & PingerOptions,
    now: Now,
  ) {
    this.#silentMsMax = pings.timeoutMs + STEPS_MAX * pings.pingEveryMs;
    this.#deps = deps;
    this.#expectsOthers = expectsOthers;
    this.#gossipPeers = gossipPeers;
    this.#joins = joins;
    this.#aloneAtMs = now.monotonicMs + ALONE_MS[joins ? "join" : "peers"];
    this.#refusals = new Refusals(Math.max(REFUSAL_MS_MIN, 3 * pings.pingEveryMs));
    this.#identity = new ClusterIdentity(cluster, remembered?.cluster, deps.isNew());
    // A folder under a new name and without peers may be a copy, so it must not call the original's members. A real member is called by them.
    const mayBeCopy = cluster !== "" && cluster !== remembered?.cluster.name && deps.membership.members().length === 0;
    this.#roll = new Roll(() => deps.self, joins, mayBeCopy ? [] : (remembered?.members ?? []), now.wallMs);
    this.#begin(now);
  }

  get cluster(): { readonly name: string; readonly ids: readonly string[] } {
    return { name: this.#identity.name, ids: this.#identity.kept.ids };
  }

  /** Nodes of other clusters that this node has met recently. */
  get refused(): readonly Refusal[] {
    return this.#refusals.reported;
  }

  /** The configured peers, if none of them and no other node has answered since the start. Otherwise empty. */
  get unreached(): readonly UnreachedPeer[] {
    if (!this.#isAloneReported || this.#aloneAtMs === undefined) return [];
    const listed = this.#deps.membership.members().filter((member) => member.listed);
    return listed.map(({ address, whyDown = "no answer yet" }) => ({ address, why: whyDown }));
  }

  /** Whether to drop a message that carries or requests data. Its sender may not apply the identity rule, or not have heard the verdict yet. */
  blocks({ kind, extras }: Message): boolean {
    if (kind === "ping" || kind === "pong") return false;
    if (this.#isJoining) return true;
    const id = extras?.id ?? "";
    // A copied folder has the id of its original, which may be a member.
    return this.#refusals.isForeign(id) && this.#deps.membership.findNode({ id, instance: "" })?.isUp !== true;
  }

  get rows(): readonly ToldMember[] {
    return this.#roll.list();
  }

  get hasLeft(): boolean {
    return this.#roll.hasLeft;
  }

  /** What a next start should know: whoever counts as a peer now, who has joined, and who has gone. */
  get remembered(): Remembered {
    const { membership } = this.#deps;
    const isWorthIt = ({ id, belongs, hasJoined }: KeptMember) =>
      belongs !== "here" || hasJoined || membership.findNode({ id, instance: "" }) !== undefined;
    return { cluster: this.#identity.kept, members: this.#roll.kept.filter(isWorthIt) };
  }

  /** A peer pings this node. */
  onPing(ping: Ping, now: Now): Told {
    this.#asker = ping;
    return this.#hear(ping, ping.address, now);
  }

  /** A peer has answered at that address. */
  onPong(from: string, pong: Ping, now: Now): Told {
    const before = this.#deps.membership.find(from)?.id ?? "";
    const id = pong.extras?.id ?? "";
    const told = this.#hear(pong, from, now);
    if (told.isForeign !== undefined || id === "") return told;
    // Another node answers at a member's address: its folder was emptied, or it has none. If the member has only moved, it will object.
    for (const { id: old, belongs, hasJoined, addresses } of this.#roll.kept) {
      // Behind a load balancer different members answer at one address, so a joined member is only replaced at its own.
      const isReplaced = addresses[0] === from || (old === before && (!hasJoined || addresses[0] === pong.address));
      if (old !== id && belongs === "here" && isReplaced) this.#roll.forget(old, "replaced", now.wallMs);
    }
    return told;
  }

  /** The node has gone in order, and only says goodbye. */
  isLeaving({ instance, extras }: Ping): boolean {
    const row = this.#roll.find(extras?.id ?? "");
    return row?.belongs === "left" && row.instance === instance;
  }

  onTick(now: Now): Output[] {
    this.#roll.onTick(now.wallMs);
    this.#refusals.onTick(now.monotonicMs);
    this.#forgetStrangers();
    // The others would never hear of an id that is drawn after the goodbye, and would refuse this node when it returns.
    if (!this.hasLeft) this.#formCluster();
    return [...this.#removeGone(now), ...this.#sayWhenChanged(), ...this.#reportAlone(now)];
  }

  /** Whether this node pings the member itself. Who is on no list yet has to be asked who it is. */
  isPinged(id: string): boolean {
    const near = this.#near;
    return near === undefined || near.pinged.has(id) || !this.#isOnRoll(id);
  }

  isUp(id: string, { monotonicMs }: Now): boolean | undefined {
    return this.#hearsay.isUp(id, this.#silentMsMax, monotonicMs);
  }

  isHeardElsewhere({ id, lastHeardMs }: Member): boolean {
    return this.#hearsay.heardMs(id) > lastHeardMs;
  }

  /** Those that get new writes from this node. The others get them from those. */
  members(): readonly Member[] {
    const all = this.#deps.membership.members();
    const near = this.#near;
    return near === undefined ? all : all.filter(({ id }) => near.all.has(id) || !this.#isOnRoll(id));
  }

  /** What a peer has sent is to be passed on. */
  get isSparse(): boolean {
    return this.#near !== undefined;
  }

  /**
   * Peers that have last told another list, or another cluster: they are pinged with the next tick, so that news of members need not wait for the next
   * round of pings. Once for each difference, in case the two can never be equal.
   */
  takeBehind(): Member[] {
    const [ownIds, missed] = [this.cluster.ids.join(""), this.#missed];
    return this.#deps.membership.members().filter(({ id, isUp, ping }) => {
      if (!this.isPinged(id)) return false;
      // Somebody says that it does not answer, which this node can find out.
      if (isUp && ping === undefined && this.#hearsay.isMissed(id)) return true;
      const told = isUp && ping === undefined ? this.#told.get(id) : undefined;
      if (told?.hash === undefined || told.cluster === undefined) return false;
      const [here, there] = [this.#roll.hash + ownIds + missed, told.hash + told.cluster.ids.join("") + told.missed];
      const difference = `${here},${there}`;
      if (here === there || this.#pinged.get(id) === difference) return false;
      this.#pinged.set(id, difference);
      return true;
    });
  }

  /**
   * The member answers. While the cluster has no id, only the list tells who belongs together, so it is kept at once and not with the next tick.
   * Who is configured is known after a crash anyway.
   */
  onUp({ listed }: Member): Output[] {
    this.#aloneAtMs = undefined;
    return listed || this.#identity.hasId ? [] : this.#sayWhenChanged();
  }

  /** The member does not answer this node any more. */
  onDown({ id }: Member, why: string, { monotonicMs }: Now): void {
    if (id !== "" && this.isPinged(id)) this.#hearsay.miss(id, why === "connection refused", monotonicMs);
  }

  /** An operator says that this member will not come back. An address that no member has answered at has no row, and is only removed. */
  forget(id: string, address: string, now: Now): Output[] {
    this.#roll.forget(id, "forgotten", now.wallMs);
    const unmet = this.#roll.find(id) === undefined ? this.#deps.membership.find(address) : undefined;
    if (unmet !== undefined) this.#deps.membership.remove(unmet);
    const gone = unmet === undefined ? [] : [eventOf({ kind: "peer-gone", peer: unmet.address, name: unmet.name, how: "forgotten" })];
    return [...gone, ...this.#removeGone(now), ...this.#sayWhenChanged()];
  }

  /** This node has a new id (identity.ts). */
  onRenewed(): void {
    this.#roll.renew();
  }

  leave(): Output[] {
    this.#roll.leave();
    return this.#sayWhenChanged();
  }

  /** Adds to pings and pongs what there is to tell. */
  withMembers(outputs: Output[], now: Now): Output[] {
    const told = withPingExtras(outputs, (output) => this.#extrasOf(output, now));
    this.#asker = undefined;
    return told;
  }

  #extrasOf(output: PingOutput, now: Now): Pick<Extras, "cluster" | "members"> {
    const { membership } = this.#deps;
    const asker = output.type === "reply" ? this.#asker : undefined;
    const address = output.type === "send" ? output.to : (asker?.address ?? "");
    const peer = asker === undefined ? membership.find(address) : (this.#memberOf(asker) ?? membership.find(address));
    const known = asker?.extras?.members?.hash ?? this.#told.get(peer?.id ?? "")?.hash;
    const instance = asker?.instance ?? peer?.instance ?? "";
    const isStranger = this.#refusals.hasInstance(instance);
    const id = asker?.extras?.id ?? peer?.id ?? "";
    return {
      cluster: this.#tellCluster(address, peer, { id, instance }),
      members: isStranger ? { hash: this.#roll.hash } : this.#tellMembers(id, known, now),
    };
  }

  #forgetStrangers(): void {
    const ids = new Set(this.#deps.membership.members().map(({ id }) => id));
    for (const map of [this.#told, this.#pinged, this.#sent]) for (const id of map.keys()) if (!ids.has(id)) map.delete(id);
    this.#hearsay.keep(ids);
  }

  /** Undefined where everybody is one. */
  get #near(): Neighbours | undefined {
    const { hash, ids } = this.#roll;
    if (this.#neighbours?.hash !== hash) this.#neighbours = { hash, are: neighboursOf(this.#deps.self.id, ids, this.#gossipPeers) };
    return this.#neighbours.are;
  }

  get #missed(): string {
    return this.#roll.ids.filter((id) => this.#hearsay.isMissed(id)).join("");
  }

  #tellCluster(address: string, peer: Member | undefined, { id, instance }: NodeIds): ToldCluster {
    const { membership } = this.#deps;
    const { name, kept } = this.#identity;
    return {
      ids: kept.ids,
      name,
      isWaiting: this.#isWaiting,
      isAlone: kept.isAlone,
      isNew: this.#deps.isNew(),
      // Not by the lasting id, which a copy of a listed peer's folder has too.
      listsYou: membership.find(address)?.listed === true || membership.findNode({ id: "", instance })?.listed === true,
      // A named folder may be a renamed copy, whose member list is that of another cluster.
      knowsYou: this.#isOnRoll(id) && (kept.name === "" || this.#told.has(id)),
      knowsYourAddress: this.#knowsAddress(address, peer),
      isJoining: this.#isJoining,
    };
  }

  /** `known`: the hash that the receiver has told; undefined if it has not. */
  #tellMembers(receiver: string, known: string | undefined, now: Now): ToldMembers {
    const { hash, ids } = this.#roll;
    if (known === hash) return { hash, hearsay: this.#hearsay.tell(ids, this.#deps.self.id, now.monotonicMs) };
    // Two that meet ping each other at once. If the message with the list is lost, the one after this has it again.
    // Who does not know this node yet gets it with each: by whichever comes first it takes this node for up, and has to remember it.
    if (this.#sent.get(receiver) === hash && this.#told.get(receiver)?.cluster?.knowsYou !== false) {
      this.#sent.delete(receiver);
      return { hash };
    }
    if (receiver !== "") this.#sent.set(receiver, hash);
    return { hash, list: this.#roll.list((id) => this.#routeTo(id)) };
  }

  /** Names that only this node has for its visitors lead nobody else anywhere. */
  #routeTo(id: string): string | undefined {
    const member = this.#deps.membership.findNode({ id, instance: "" });
    return member?.isUp === true && !member.route.includes("#") ? member.route : undefined;
  }

  #isOnRoll(id: string): boolean {
    return this.#roll.find(id)?.belongs === "here";
  }

  #memberOf({ instance, extras }: Ping): Member | undefined {
    return this.#deps.membership.findNode({ id: extras?.id ?? "", instance });
  }

  #knowsAddress(address: string, peer: Member | undefined): boolean {
    if (peer?.wasMet === true || peer?.isUp === true) return true;
    return this.#roll.kept.some(({ belongs, addresses }) => belongs === "here" && addresses.includes(address));
  }

  #hear(ping: Ping, address: string, now: Now): Told {
    const { instance, extras, name } = ping;
    if (instance === this.#deps.self.instance) return { isForeign: undefined, sighted: [], outputs: [] };
    const { id = "", cluster, members } = extras ?? {};
    const refusal = cluster === undefined ? undefined : this.#admit(ping, cluster, address, now);
    if (refusal !== undefined) return refusal;
    if (ping.kind === "pong" && members === undefined && id !== "") this.#roll.enter({ id, name, instance, address }, now.wallMs);
    const list = members?.list ?? [];
    const { version } = this.#roll;
    this.#roll.merge(list, now.wallMs);
    if (id !== "") this.#hearOfOthers(id, cluster, members, now);
    return { isForeign: undefined, sighted: this.#unmet(list, version), outputs: this.#removeGone(now) };
  }

  #hearOfOthers(id: string, cluster: ToldCluster | undefined, members: ToldMembers | undefined, { monotonicMs }: Now): void {
    const { hash, ids } = this.#roll;
    const hearsay = members?.hash === hash ? members.hearsay : undefined;
    if (hearsay !== undefined) this.#hearsay.take(ids, hearsay, monotonicMs);
    this.#hearsay.hear(id, monotonicMs);
    this.#told.set(id, { cluster, hash: members?.hash, missed: hearsay?.missed.map(({ at }) => ids[at]).join("") ?? "" });
  }

  /** Applies the identity rule. Returns undefined if the two nodes belong together. */
  #admit(ping: Ping, theirs: ToldCluster, peer: string, now: Now): Told | undefined {
    const id = ping.extras?.id ?? "";
    const ours = this.#tellCluster(peer, this.#memberOf(ping) ?? this.#deps.membership.find(peer), { id, instance: ping.instance });
    const verdict = judge(ours, theirs);
    if (verdict === "together") {
      this.#identity.adopt(theirs);
      this.#refusals.clear(ping.instance, peer);
      return undefined;
    }
    const why = reasonFor(verdict, ours, theirs);
    const isNews = this.#refusals.add(ping.instance, { id, peer, why, isForeign: verdict === "apart" }, now.monotonicMs);
    return { isForeign: why, sighted: [], outputs: isNews ? [eventOf({ kind: "peer-foreign", peer, why })] : [] };
  }

  #reportAlone({ monotonicMs }: Now): Output[] {
    if (this.#isAloneReported || monotonicMs < (this.#aloneAtMs ?? Infinity)) return [];
    this.#isAloneReported = true;
    const { unreached } = this;
    return unreached.length === 0 ? [] : [eventOf({ kind: "alone", unreached })];
  }

  /** Of those on the list of a peer the ones that this node does not know, or lost sight of. `ownVersion`: of its own row, before it heard the list. */
  #unmet(list: readonly ToldMember[], ownVersion: number): Sighting[] {
    const { membership, self } = this.#deps;
    return list.flatMap(({ id, instance, name, version, belongs, addresses }) => {
      const known = membership.findNode({ id, instance });
      // With this node's own id: an earlier life of it, or another node that was started later on a copy of its folder.
      const isSelf = instance === self.instance || (id === self.id && version <= ownVersion);
      const isMet = isSelf || (known !== undefined && (known.isUp || known.instance === instance));
      if (belongs !== "here" || isMet || (id !== self.id && this.#roll.find(id)?.belongs !== "here")) return [];
      // The last one is where the peer reaches it.
      return addresses.filter((address) => !address.includes("#")).map((address) => ({ address, name, id, instance, isTold: true }));
    });
  }

  /** Members are met again as they were known, and whoever is forgotten is not looked for, also when it is on the list of peers. */
  #begin(now: Now): void {
    const { membership } = this.#deps;
    const here = this.#roll.kept.filter(({ belongs }) => belongs === "here");
    const used = new Set(here.flatMap(({ addresses }) => addresses));
    for (const { belongs, addresses } of this.#roll.kept) {
      for (const address of belongs === "forgotten" ? addresses : []) {
        const member = membership.find(address);
        if (member !== undefined && !used.has(address)) membership.remove(member);
      }
    }
    for (const { id, name, addresses } of here) {
      const listed = addresses.map((address) => membership.find(address)).find((member) => member !== undefined);
      const member = listed ?? addresses.map((address) => membership.learn(address, now.wallMs)).find((learned) => learned !== undefined);
      if (member === undefined) continue;
      if (member.id === "") Object.assign(member, { id, name });
      member.lastHeardMs = now.monotonicMs;
      for (const address of addresses) membership.addRoute(member, address);
    }
  }

  /** A target that leads to this node itself does not count: then it is this node that others join. */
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
   * The first nodes agree on an id when all of them have met those that they were told of, and have the same list of members: then the one with the
   * lowest id of its own draws it. So no two draw one, unless a cut parts them right then.
   */
  #formCluster(): void {
    if (this.#identity.hasId || this.#isWaiting) return;
    const { membership, self, random } = this.#deps;
    // A 0.1.0 peer passes no id on, so the nodes behind it would draw different ones.
    if (membership.members().some(({ id, instance }) => id === "" && instance !== "")) return;
    // Its peers have gone before there was an id. They may draw one with others, and would not know this node by an id that it draws alone.
    if (membership.members().some(({ listed }) => listed) && !membership.members().some(({ isUp }) => isUp)) return;
    const { hash } = this.#roll;
    const agrees = (id: string): boolean => {
      const member = membership.findNode({ id, instance: "" });
      if (member === undefined || member.status === "dead") return true;
      const told = this.#told.get(id);
      if (told !== undefined && told.cluster === undefined) return true;
      return told?.cluster?.ids.length === 0 && !told.cluster.isWaiting && told.hash === hash && self.id < id;
    };
    const listed = this.#roll.kept.flatMap(({ id, belongs }) => (belongs === "here" ? id : []));
    const met = membership.members().flatMap(({ id, isUp }) => (isUp && id !== "" ? id : []));
    if ([...listed, ...met].every(agrees)) this.#identity.form(newIncarnation(random));
  }

  #removeGone(now: Now): Output[] {
    const { membership } = this.#deps;
    const outputs: Output[] = [];
    for (const member of membership.members()) {
      const row = member.id === "" ? undefined : this.#roll.find(member.id);
      if (row === undefined) continue;
      member.hasJoined = row.hasJoined;
      // At the address of one that was replaced lives another node. If the address is configured, that node is to be met there.
      if (row.belongs === "here" || (row.belongs === "replaced" && member.listed)) continue;
      const isThere = member.isUp || now.monotonicMs - member.lastHeardMs < JUST_HEARD_MS;
      if (isThere && !(row.belongs === "left" && row.instance === member.instance)) continue;
      membership.remove(member);
      outputs.push(eventOf({ kind: "peer-gone", peer: member.address, name: row.name, how: row.belongs }));
    }
    return outputs;
  }

  #sayWhenChanged(): Output[] {
    const { cluster, members } = this.remembered;
    const said = [
      ...cluster.ids,
      String(cluster.isAlone),
      ...members.map(({ id, version, belongs }) => `${id},${version},${belongs}`),
    ].join();
    if (said === this.#said) return [];
    this.#said = said;
    return [eventOf({ kind: "members-changed" })];
  }
}

function eventOf(event: ReplicaEvent): Output {
  return { type: "event", event };
}
