/** Decides what a node does with its own etcd member: found a group, join one, run, or start over. Pure. */
import { VOTERS_MAX } from "./group-change.ts";
import type { Group, GroupMember, MemberReport, AgreementPeer } from "./report.ts";

export interface OwnSituation {
  readonly report: MemberReport;
  readonly peers: readonly AgreementPeer[];
  /** It chose the group's id, and has not yet seen its member serve. */
  readonly isFounding: boolean;
  /** An etcd member has called at this node's port, so a group counts on a member at this address. */
  readonly isExpected: boolean;
  /** Its member was last known under another URL. The folder may be a copy. */
  readonly hasMoved: boolean;
  /** `removed`: etcd said so before it exited. `damaged`: etcd keeps failing on its own files. */
  readonly fault: "removed" | "damaged" | undefined;
  /** How long its member has been without a leader. */
  readonly leaderlessMs: number;
}

export type OwnStep =
  /** Run no member. `why` completes the sentence "Agreed keys are unavailable on this node: ". */
  | { readonly kind: "wait"; readonly why: string }
  /** Remember this group, and set aside the data of any earlier one. */
  | { readonly kind: "adopt"; readonly group: Group }
  | { readonly kind: "found" }
  /** Start as the learner that the leader has added. */
  | { readonly kind: "join"; readonly members: readonly GroupMember[] }
  | { readonly kind: "run" }
  /** Set the member's data aside, and ask to join again. */
  | { readonly kind: "discard"; readonly why: string }
  /** The group has all its voters, so use one of these members. */
  | { readonly kind: "relay"; readonly urls: readonly string[] };

/** A leader's member list may be this much older than the own member's. */
const UNLISTED_MS = 10_000;

export function nextOwnStep(situation: OwnSituation): OwnStep {
  const { report: own, peers } = situation;
  const others = reportsOf(peers.filter(({ isUp }) => isUp));
  const { group } = own;
  if (group === undefined) return withoutGroup(situation, others);
  const successor = others.find((other) => other.group?.replaces.includes(group.id))?.group;
  if (successor !== undefined) return { kind: "adopt", group: successor };
  const fellows = others.filter((other) => other.group?.id === group.id);
  const members = fellows.find((other) => other.members !== undefined)?.members;
  if (own.state !== "empty") return withData(situation, fellows, members);
  if (situation.isFounding) return { kind: "found" };
  if (own.isLeaving) return wait("it is leaving the cluster");
  if (members?.some((member) => wasAddedFor(member, own)) === true) return { kind: "join", members };
  const urls = fellows.flatMap(({ relay, state }) => (relay !== undefined && state === "serving" ? relay : []));
  if (urls.length > 0 && fellows.some(({ voters }) => voters >= VOTERS_MAX)) return { kind: "relay", urls };
  return wait(members === undefined ? "it has no etcd data, and finds no leader that could add it" : "it is joining the etcd group");
}

/** The value of `roster` in a report. Undefined while a node that may know a group is silent. */
export function rosterOf(ownId: string, peers: readonly AgreementPeer[]): string | undefined {
  if (peers.some(({ isUp, report }) => !isUp || report.member === undefined)) return undefined;
  return [ownId, ...peers.map(({ id }) => id)].sort().join();
}

/** The nodes that belong to a group that is neither the own one nor its predecessor or successor. */
export function rivalsOf(own: Group | undefined, peers: readonly AgreementPeer[]): AgreementPeer[] {
  return peers.filter(({ report }) => {
    const other = report.member?.group;
    if (own === undefined || other === undefined) return false;
    return other.id !== own.id && !other.replaces.includes(own.id) && !own.replaces.includes(other.id);
  });
}

/** Silence never leads to founding: two nodes found a group only if each has a complete roster without the other. */
function withoutGroup({ report: own, peers, isExpected }: OwnSituation, others: readonly MemberReport[]): OwnStep {
  const known = others.filter(({ group }) => group !== undefined && !others.some((other) => other.group?.replaces.includes(group.id)));
  const largest = known.sort((a, b) => b.voters - a.voters)[0]?.group;
  if (largest !== undefined) return { kind: "adopt", group: largest };
  const silent = peers.filter(({ isUp }) => !isUp);
  if (silent.length > 0)
    return wait(`the etcd group is formed once all nodes are up. Start ${namesOf(silent)}, or remove it with concord forget`);
  const unreported = peers.filter(({ report }) => report.member === undefined);
  // A node with --agree reports its prefixes from its first ping on, and its member only after a write to disk.
  const lacking = unreported.filter(({ report }) => report.prefixes === undefined || report.external !== undefined);
  if (lacking.length > 0) return wait(`the etcd group is formed once all nodes run with --agree. Restart ${namesOf(lacking)} with it`);
  if (unreported.length > 0) return wait(`the etcd group is being formed, and waits for ${namesOf(unreported)}`);
  if (isExpected) return wait("an etcd group has a member at this address, and its nodes have not answered yet. Name one in --join");
  const [first] = [own, ...others].filter(({ mayFound }) => mayFound).sort(byAddress);
  if (first === undefined)
    return wait("there is no etcd group yet, and a node with --join never founds one. Start one node with --peers instead");
  const isUnanimous = own.roster !== undefined && others.every(({ roster }) => roster === own.roster);
  return first === own && isUnanimous ? { kind: "found" } : wait("the etcd group is being formed");
}

/** `members`: the list of a leader on another node, which shows that the group has a majority without this one. */
function withData(situation: OwnSituation, fellows: readonly MemberReport[], members: readonly GroupMember[] | undefined): OwnStep {
  const { report: own, peers, fault, hasMoved, leaderlessMs } = situation;
  if (fault === "removed") return { kind: "discard", why: "it was removed from the group" };
  if (hasMoved && fellows.some(({ name }) => name === own.name)) return { kind: "discard", why: "it is a copy of another node's" };
  if (members !== undefined && fault === "damaged") return { kind: "discard", why: "etcd cannot read its files" };
  const isListed = members?.some((member) => member.name === own.name || wasAddedFor(member, own));
  if (isListed === false && leaderlessMs > UNLISTED_MS) return { kind: "discard", why: "it is no longer in the group" };
  if (hasMoved && own.voters > 1 && fellows.length === 0 && own.state === "stopped")
    return wait("its etcd member has a new address, and starts once another member's node answers");
  return (own.voters === 1 ? besideRivals(own, rivalsOf(own.group, peers)) : undefined) ?? { kind: "run" };
}

/**
 * A node that was started alone, and then meets another group. Groups never merge, but one without keys can be given up. One with keys
 * stops serving beside a larger group, because both would grant the same lock.
 */
function besideRivals(own: MemberReport, rivals: readonly AgreementPeer[]): OwnStep | undefined {
  const isPreferred = ({ voters, hasKeys, group }: MemberReport) =>
    voters > 1 || hasKeys === true || (hasKeys === false && group!.id < own.group!.id);
  const preferred = reportsOf(rivals.filter(({ isUp }) => isUp)).find(isPreferred)?.group;
  if (own.hasKeys === false && preferred !== undefined) return { kind: "adopt", group: preferred };
  const larger = rivals.filter(({ report }) => report.member!.voters > 1);
  if (own.hasKeys !== true || larger.length === 0) return undefined;
  return wait(
    `it has written agreed keys in an etcd group of its own, apart from that of ${namesOf(larger)}. ` +
      "To join theirs, stop it, move the folder agree out of its data folder, and start it with --join",
  );
}

/** A member has no name until it has started. */
function wasAddedFor({ name, isLearner, peerUrl }: GroupMember, own: MemberReport): boolean {
  return isLearner && name === "" && peerUrl === own.peerUrl;
}

function byAddress(a: MemberReport, b: MemberReport): number {
  return `${a.address} ${a.name}` < `${b.address} ${b.name}` ? -1 : 1;
}

function reportsOf(peers: readonly AgreementPeer[]): MemberReport[] {
  return peers.flatMap(({ report }) => report.member ?? []);
}

export function namesOf(named: readonly { readonly name: string }[]): string {
  return named.map(({ name }) => name).join(", ");
}

function wait(why: string): OwnStep {
  return { kind: "wait", why };
}
