/** The voters in words, and what can be wrong with them. The page, `concord status`, `concord primary` and doctor share these texts. */
import { strangerText, type VoterStatus, type VotersStatus } from "../../core/interface/voters.ts";
import { nameOf, type Cluster } from "./cluster-status.ts";
import type { PrimaryReport } from "../../core/interface/node-report.ts";
import type { Finding } from "./finding.ts";
import { listed, sentence } from "./wording.ts";

export { strangerText };

const STATES = { counts: "counts", joining: "is catching up", down: "is out of reach" };

/** Undefined while the node works as with --primary alone, or waits for the first meeting of the voters. */
export function votersInEffect(report: PrimaryReport | undefined): VotersStatus | undefined {
  return report?.voters?.isInEffect === true ? report.voters : undefined;
}

export function isUpToDate({ state, behind, isFull }: VoterStatus): boolean {
  return state === "counts" && behind === undefined && isFull !== true;
}

export function votersSummary({ members, needed, spare }: VotersStatus, { whyCutOff }: Pick<PrimaryReport, "whyCutOff">): string {
  const fit = members.filter(isUpToDate).length;
  const count = `${fit} of ${members.length} voters ${fit === 1 ? "is" : "are"} reachable and up to date`;
  if (fit < needed) return `${count}, but a majority needs ${needed}.`;
  if (whyCutOff !== undefined) return `${count}, but there is no primary in reach.`;
  return `${count}, so ${spare === 0 ? "no" : spare} more may fail.`;
}

export function voterStates(members: VotersStatus["members"]): string {
  return members.map((voter) => `${voter.name} ${STATES[voter.state]}${troubleOf(voter)}`).join(", ");
}

/** What keeps a voter from being up to date, in parentheses. */
export function troubleOf({ behind, isFull }: VoterStatus): string {
  const lag = behind === 0 ? "behind" : `${behind?.toLocaleString("en-US")} ${behind === 1 ? "write" : "writes"} behind`;
  const troubles = [...(behind === undefined ? [] : [lag]), ...(isFull === true ? ["disk full"] : [])];
  return troubles.length === 0 ? "" : ` (${troubles.join(", ")})`;
}

export function pendingText({ names, why }: NonNullable<VotersStatus["pending"]>): string {
  return `--voters=${names.join()} is not in effect yet: ${why}.`;
}

/** `report`: that of the primary, if there is one. */
export function voterFindings(cluster: Cluster, report: PrimaryReport): Finding[] {
  const voters = votersInEffect(report);
  const stopped = voters === undefined ? [] : standstill(cluster, voters);
  const margin = voters === undefined || report.whyCutOff !== undefined ? [] : marginFindings(voters);
  const ofList = voters === undefined ? [] : [...fullVoters(voters), ...margin, ...lateMerges(voters)];
  return [...(stopped.length > 0 ? stopped : cutOffNodes(cluster)), ...strangers(report), ...ofList, ...pendingLists(cluster, report)];
}

export const NO_HISTORY_YET = "One history begins when all members run with --voters, and hold the same data.";

function lateMerges({ hasOneHistory }: VotersStatus): Finding[] {
  const text = `${NO_HISTORY_YET} This is expected during a rolling restart.`;
  return hasOneHistory !== false ? [] : [{ what: "A write without an answer may still merge late", isBad: false, text }];
}

function strangers({ voters }: PrimaryReport): Finding[] {
  return (voters?.strangers ?? []).map((one) => ({
    what: `${one.name} has the data of another history`,
    isBad: true,
    text: sentence(strangerText(one)),
  }));
}

function fullVoters({ members }: VotersStatus): Finding[] {
  const text = "It stores no new values, so it falls behind. Free some space on its disk, or delete keys. It then catches up by itself.";
  return members.flatMap(({ name, isFull }) => (isFull === true ? { what: `The disk of ${name} is full`, isBad: true, text } : []));
}

/** If a majority of the voters refuses requests, none serves on the other side of a split. */
function standstill({ nodes }: Cluster, { members, needed }: VotersStatus): Finding[] {
  const reasons = members.flatMap(({ name }) => nodes.find((node) => node.name === name && node.status)?.status?.primary?.whyCutOff ?? []);
  return reasons.length < needed ? [] : [{ what: "The cluster has stopped", isBad: true, text: sentence(reasons[0]!) }];
}

function cutOffNodes({ nodes }: Cluster): Finding[] {
  return nodes.flatMap((node) => {
    const report = node.status?.primary;
    if (report?.whyCutOff === undefined) return [];
    const remedy =
      " The others may still serve, so keep this node's --voters as it is. " +
      "Check on their machines whether they run. Restore the network, or start those that have stopped. " +
      'Only if you have seen that their machines are gone, follow "The majority is permanently lost" in the manual (operating-voters.md).';
    const text = sentence(report.whyCutOff) + (votersInEffect(report) === undefined ? "" : remedy);
    return { what: `${nameOf(node)} refuses requests`, isBad: true, text };
  });
}

function marginFindings({ members, needed, spare }: VotersStatus): Finding[] {
  const missing = members.filter((voter) => !isUpToDate(voter));
  if (missing.length > 0 && spare >= 0) {
    const some = missing.some(({ state }) => state !== "counts") ? "Not all voters count" : "Not all voters are up to date";
    const what = spare === 0 ? "One more failure stops the cluster" : some;
    const text = `${voterStates(missing)}. A voter catches up by itself, once it is in reach and has disk space.`;
    return [{ what, isBad: spare === 0, text }];
  }
  if (members.length % 2 === 1) return [];
  const text = `A majority is ${needed}, so they survive no more failures than ${members.length - 1} would. List an odd number in --voters.`;
  return [{ what: `There are ${members.length} voters`, isBad: false, text }];
}

/** A node that refuses requests has given this reason already. */
function pendingLists({ nodes }: Cluster, preferred: PrimaryReport): Finding[] {
  const waiting = nodes.filter(({ status }) => status?.primary?.voters?.pending !== undefined && status.primary.whyCutOff === undefined);
  const listOf = (report: PrimaryReport | undefined) => report?.voters?.pending?.names.join();
  return [...new Set(waiting.map(({ status }) => listOf(status!.primary)))].map((list) => {
    const same = waiting.filter(({ status }) => listOf(status!.primary) === list);
    const { voters } = listOf(preferred) === list ? preferred : same[0]!.status!.primary!;
    const meanwhile = votersInEffect(preferred) === undefined ? "a network split can make two primaries" : "the old list applies";
    const text = `${pendingText(voters!.pending!)} Until then ${meanwhile}. This is expected during a rolling restart.`;
    return { what: `${listed(same.map(nameOf))} ${same.length === 1 ? "waits" : "wait"} for a new list of voters`, isBad: true, text };
  });
}

/** For three or more nodes with --primary and no voters. It is advice: such a cluster is healthy. */
export function suggestVoters({ nodes }: Cluster): Finding[] {
  const reports = nodes.flatMap(({ status }) => status ?? []);
  if (nodes.length < 3 || !reports.every(({ primary }) => primary !== undefined && primary.voters === undefined)) return [];
  const names = nodes.map(({ name }) => name).toSorted();
  const hasIds = new Set(names).size === names.length && names.every((name) => /^[^:]+$/.test(name));
  const list = (hasIds ? names : names.map((_, at) => `node${at + 1}`)).slice(0, nodes.length < 5 ? 3 : 5);
  const needs = [
    ...(hasIds ? [] : ["its own --id from that list"]),
    ...(reports.some(({ disk }) => disk === undefined) ? ["a data folder instead of --memory"] : []),
  ];
  const text =
    "With --primary alone, a network split makes two primaries, and can lose jobs. With voters, only a majority serves. " +
    `Restart the nodes one at a time, and add --voters=${list.join()}${needs.length === 0 ? "" : ` (each needs ${listed(needs)})`}`;
  return [{ what: "These nodes could use voters", isBad: false, text }];
}
