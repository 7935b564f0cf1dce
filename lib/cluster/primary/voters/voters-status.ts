/** Describes the voters for operators. */
import { strangerText, type VotersStatus, type VoterStatus } from "../../../core/interface/voters.ts";
import type { ElectionPeer } from "../peer.ts";
import type { Voters } from "./voters.ts";

export interface VotersView {
  readonly voters: Voters;
  readonly ownName: string;
  readonly discardedWrites: number;
  readonly peers: readonly ElectionPeer[];
  readonly reached: readonly ElectionPeer[];
  readonly primaryName: string | undefined;
  readonly strangers: NonNullable<VotersStatus["strangers"]>;
  /** These two are of this node. */
  readonly hasSpace: boolean;
  readonly isInDoubt: boolean;
  /** See `VoterStatus.behind`. Undefined stands for this node. */
  behindOf(peer: ElectionPeer | undefined): number | undefined;
}

export function votersStatusOf(view: VotersView): VotersStatus {
  const { voters, discardedWrites, strangers } = view;
  const members = voters.names.map((name) => voterStatusOf(name, view));
  const counting = members.filter(({ state }) => state === "counts");
  const fit = counting.filter(({ behind, isFull }) => behind === undefined && isFull !== true);
  const spare = Math.max(fit.length - voters.majority, Math.min(0, counting.length - voters.majority));
  return {
    isInEffect: voters.isInEffect,
    members,
    needed: voters.majority,
    spare,
    hasOneHistory: voters.hasOneHistory,
    discardedWrites,
    ...(strangers.length > 0 && { strangers }),
    pending: voters.isPending ? { names: voters.wanted, why: whyNoRestart(view, members, spare) ?? whyPending(view) } : undefined,
  };
}

function voterStatusOf(name: string, view: VotersView): VoterStatus {
  const { voters, ownName, reached } = view;
  const named = reached.filter(({ member }) => member.name === name);
  const peer = name === ownName ? undefined : (named.find((one) => voters.isCounted(one)) ?? named[0]);
  if (name !== ownName && peer === undefined) return { name, state: "down" };
  const counts = peer === undefined ? voters.counts : voters.isCounted(peer);
  const isFull = peer === undefined ? !view.hasSpace : peer.voter?.hasSpace === false;
  const behind = view.behindOf(peer);
  return { name, state: counts ? "counts" : "joining", ...(behind !== undefined && { behind }), ...(isFull && { isFull }) };
}

export function whyNoPrimary(view: VotersView): string {
  const { ownName, isInDoubt, reached } = view;
  const why = "this node reaches a majority of the voters, but no primary";
  const doubting = isInDoubt ? ownName : reached.find(({ copy }) => copy?.doubt !== undefined)?.member.name;
  if (doubting === undefined)
    return `${why}. Check that all voters reach each other, and that a sync of their disks takes less than --failover`;
  return `${why}: ${doubting} may have lost its last write, so the election needs the other voters too${wayOut(votersStatusOf(view))}`;
}

/** All voters together can always elect, and an empty one counts for that. A minority gets no such advice: it may only be cut off. */
function wayOut({ members, needed }: VotersStatus): string {
  const down = members.flatMap(({ name, state }) => (state === "down" ? name : []));
  if (down.length === 0 || members.length - down.length < needed) return "";
  return (
    `. Start ${down.join(" and ")}, or restore the network. If a voter is lost for good, start a node with its --id, the same --voters, ` +
    "--join and a new folder, which gives up the writes that only the lost one held"
  );
}

export function whyNoQuorum(view: VotersView): string {
  const status = votersStatusOf(view);
  const { isInEffect, members, needed } = status;
  const stranger = view.strangers.find(({ name }) => members.some((voter) => voter.name === name && voter.state === "down"));
  if (stranger !== undefined) return `this node reaches no majority of the voters. ${strangerText(stranger)}`;
  if (!isInEffect) return `all voters must meet once before they serve: ${whyPending(view)}`;
  const others = members.flatMap(({ name, state }) => {
    if (state === "counts") return [];
    return state === "down" ? `${name} is out of reach` : `${name} has not caught up`;
  });
  return `this node reaches no majority of the voters (it needs ${needed} of ${members.length}): ${others.join(", ")}${wayOut(status)}`;
}

/** A new list needs a restart of the voters that stay. If one that goes is down already, that restart may cost the majority. */
function whyNoRestart({ voters, reached }: VotersView, members: VotersStatus["members"], spare: number): string | undefined {
  const { isInEffect, wanted } = voters;
  const gone = members.find(({ name, state }) => state === "down" && !wanted.includes(name));
  const needsRestart = reached.some((peer) => wanted.includes(peer.member.name) && !voters.hasSameList(peer));
  if (!isInEffect || spare !== 0 || gone === undefined || !needsRestart) return undefined;
  return (
    `${gone.name} is down, so no other voter may stop. ` +
    `First start a stand-in with --id=${gone.name}, --voters=${wanted.join()}, --join and an empty folder. ` +
    "When it counts, restart the others with that list, one at a time"
  );
}

function whyPending({ voters, ownName, peers, reached, primaryName }: VotersView): string {
  const { wanted, names, majority } = voters;
  if (voters.isInEffect && names.filter((name) => wanted.includes(name)).length < majority)
    return `a new list must keep at least ${majority} of ${names.join(", ")}; change it in several steps`;
  const needed = new Set([...wanted, primaryName ?? ownName].filter((name) => name !== ownName));
  const reasons = [...needed].flatMap((name) => {
    const named = peers.filter(({ member }) => member.name === name);
    if (named.some((peer) => reached.includes(peer) && voters.hasSameList(peer))) return [];
    return named.length === 0 ? whyUnknown(name, peers) : whyNotMet(name, named, voters);
  });
  return reasons.length === 0 ? "the voters are catching up" : reasons.join("; ");
}

/** A member has no name until it answers. */
function whyUnknown(name: string, peers: readonly ElectionPeer[]): string {
  if (peers.some(({ member }) => member.name === "")) return `${name} has not answered yet`;
  return `no member is called ${name} (start it, or correct the name, which is its --id)`;
}

function whyNotMet(name: string, named: readonly ElectionPeer[], voters: Voters): string {
  if (named.some((peer) => peer.hasShownSettings && (peer.isOutside || !voters.hasSameList(peer))))
    return `${name} must be restarted with --voters=${voters.wanted.join()}`;
  return named.some(({ member }) => member.isUp || member.status === "unknown") ? `this node is still meeting ${name}` : `${name} is down`;
}
