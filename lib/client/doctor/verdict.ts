/** Summarises the cluster's health in a sentence or two: which nodes are up, and whether they are in sync. */
import type { AgreementView } from "../../core/interface/status.ts";
import { causeOf, nameOf, type Cluster, type ClusterNode } from "./cluster-status.ts";
import { primariesIn, primaryReportOf, primarySummary } from "./primary-findings.ts";
import { votersInEffect, votersSummary } from "./voter-findings.ts";
import { fineDurationText } from "../../core/durations.ts";
import { listed } from "./wording.ts";

/** Under write load, nodes differ briefly all the time, and compare only at each ping. Only a longer lag counts as out of sync. */
const DIFFERS = { pings: 3, msMin: 3_000 };

const NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve"];

export function verdictOf(cluster: Cluster): string {
  return [
    describeAvailability(cluster),
    mayBeCutOff(cluster) ? "" : describeSync(cluster),
    describePrimary(cluster),
    describeOutage(cluster.nodes),
  ]
    .filter((part) => part !== "")
    .join(" ");
}

/** The leader and the majority of the etcd group. */
export function groupSummary({ mode, hasMajority, why, leader, voters, needed, members }: AgreementView): string {
  if (mode === "alone") return "Agreed keys are kept by this node alone, because etcd is not installed.";
  if (!hasMajority) return `Agreed keys are unavailable: ${why}.`;
  const up = members.filter((member) => member.role !== "learner" && member.isUp === true).length;
  const count = mode === "external" ? `The external etcd has ${voters} voting` : `${up} of ${voters} voting`;
  const state = `${count} ${voters === 1 ? "member" : "members"}${mode === "external" ? "" : voters === 1 ? " is up" : " are up"}`;
  if (mode === "external" && leader === undefined) return `Agreed keys are available. ${state}, and a majority is ${needed}.`;
  return `Agreed keys are available. ${state}, a majority is ${needed}, and the leader is ${leader ?? "being elected"}.`;
}

export function memberState(member: AgreementView["members"][number]): string {
  if (member.movedTo !== undefined) return `moved to ${member.movedTo}`;
  return member.isUp === undefined ? "-" : member.isUp ? "up" : "down";
}

function describePrimary(cluster: Cluster): string {
  const primaries = primariesIn(cluster);
  const report = primaryReportOf(cluster);
  // The queried node cannot know the roles on the other side of a split.
  const answering = cluster.nodes.filter(({ isPrimary }) => isPrimary === true);
  const rivals = answering.length > 1 && answering.some(({ isCutOff }) => isCutOff === true) ? answering : primaries;
  if (rivals.length > 1) return `${listed(rivals.map(nameOf))} are primaries at the same time.`;
  if (report === undefined) return "";
  const voters = votersInEffect(report);
  const refusing = cluster.nodes.filter(({ status }) => status?.primary?.whyCutOff !== undefined).map(nameOf);
  const refusal = `${listed(refusing)} ${refusing.length === 1 ? "refuses" : "refuse"} requests.`;
  return [report.whyCutOff === undefined && primarySummary(report), voters && votersSummary(voters, report), refusing.length > 0 && refusal]
    .filter(Boolean)
    .join(" ");
}

function describeOutage(nodes: readonly ClusterNode[]): string {
  const without = nodes.filter(({ status }) => status?.agreement?.hasMajority === false);
  return without.length === 0 ? "" : `Agreed keys are unavailable on ${listed(without.map(nameOf))}.`;
}

/**
 * Whether the queried node may be on the small side of a network split, so that the nodes which it calls down may serve. A refused
 * connection suggests an ended process, but a firewall can refuse too, and with voters that mistake would found a second cluster.
 */
export function mayBeCutOff({ nodes }: Cluster): boolean {
  // Spokes that have stopped calling say nothing about their hub's network.
  const down = nodes.filter(({ state, isSpoke, isRemote }) => state === "down" && (isSpoke !== true || isRemote === true));
  if (nodes.some(isSilent) && (votersInEffect(nodes[0]!.status?.primary)?.spare ?? 0) < 0) return true;
  return 2 * down.length >= nodes.length && down.some((node) => ["unreachable", "certificate-dates"].includes(causeOf(node) ?? ""));
}

/** The pings take longer than the voters to give up on a node. */
function isSilent({ state, status, isSpoke }: ClusterNode): boolean {
  return state === "down" || (status === undefined && isSpoke !== true);
}

function describeAvailability(cluster: Cluster): string {
  const { nodes, nowMs } = cluster;
  const late = nodes.filter((node) => isUp(node) && node.isLate === true && node.status === undefined);
  const up = nodes.filter((node) => isUp(node) && !late.includes(node));
  const unknown = nodes.filter(({ state }) => state === "unknown");
  const down = nodes.filter(({ state }) => state === "down");
  const cutOff = down.filter(({ isCutOff }) => isCutOff === true).map(nameOf);
  if (cutOff.length > 0) return `The cluster is split: ${nameOf(nodes[0]!)} cannot reach ${listed(cutOff)}.`;
  if (down.some(({ upFor }) => upFor !== undefined)) return `${nameOf(nodes[0]!)} cannot reach ${listed(down.map(nameOf))}.`;
  const silent = nodes.filter(isSilent).map(nameOf);
  if (mayBeCutOff(cluster)) return `${listed(silent)} ${silent.length === 1 ? "is" : "are"} unreachable from ${nameOf(nodes[0]!)}.`;
  if (nodes.length === 1) return `${nameOf(nodes[0]!)} is up, and knows no other node.`;
  if (up.length === nodes.length) return up.length === 2 ? "Both nodes are up." : `All ${inWords(up.length)} nodes are up.`;
  const sinceMs = down.length === 1 ? down[0]!.sinceMs : undefined;
  const isDown =
    sinceMs === undefined ? `${down.length === 1 ? "is" : "are"} down` : `has been down for ${fineDurationText(nowMs - sinceMs)}`;
  const downText = `${listed(down.map(nameOf))} ${isDown}`;
  const unknownText = `${listed(unknown.map(nameOf))} ${unknown.length === 1 ? "has" : "have"} not responded yet`;
  const lateText = `${listed(late.map(nameOf))} ${late.length === 1 ? "is" : "are"} not responding`;
  const away = [down.length > 0 && downText, late.length > 0 && lateText, unknown.length > 0 && unknownText].filter(Boolean).join(", and ");
  return `${away}. ${up.length === 1 ? `Only ${nameOf(up[0]!)} is` : `The other ${inWords(up.length)} are`} up.`;
}

function describeSync(cluster: Cluster): string {
  const { nodes } = cluster;
  // The queried node compares its data only with its own peers.
  const up = nodes.filter((node) => isUp(node) && node.via === undefined);
  if (up.length < 2) return "";
  const { odd, forMs } = findOutliers(cluster);
  if (odd.length === 0 && nodes.some(({ via }) => via !== undefined)) return `${listed(up.map(nameOf))} hold the same data.`;
  if (odd.length === 0 && up[0]!.status?.partitions !== undefined) return "The copies of each partition hold the same data.";
  if (odd.length === 0) return up.length === 2 ? "Both hold the same data." : "They hold the same data.";
  const isRepaired = up.some(({ status }) => status?.repairing !== undefined);
  const reference = up.length === 2 ? nameOf(up.find((node) => !odd.includes(node))!) : "the others";
  const verb = odd.length === 1 ? "has" : "have";
  return `${listed(odd.map(nameOf))} ${verb} been out of sync with ${reference} for ${fineDurationText(forMs)}${isRepaired ? `, and ${odd.length === 1 ? "is" : "are"} being repaired` : ""}.`;
}

/**
 * Finds the nodes that differ from the majority. Lag is measured against the queried node, so if all the others differ from it but agree
 * with each other, the queried node is the outlier.
 */
export function findOutliers({ nodes, pingEveryMs = 0 }: Cluster): { readonly odd: readonly ClusterNode[]; readonly forMs: number } {
  const [queried, ...others] = nodes.filter(isUp);
  const differing = others.filter(({ lagMs = 0 }) => lagMs >= Math.max(DIFFERS.pings * pingEveryMs, DIFFERS.msMin));
  const forMs = Math.max(0, ...differing.map(({ lagMs = 0 }) => lagMs));
  const hashes = new Set(differing.map(({ status }) => status?.hash));
  const isQueriedOdd = others.length > 1 && differing.length === others.length && hashes.size === 1 && differing[0]!.isSpoke !== true;
  return { odd: isQueriedOdd ? [queried!] : differing, forMs };
}

export function isUp({ state }: ClusterNode): boolean {
  return state === "up" || state === "slow";
}

function inWords(number: number): string {
  return NUMBERS[number] ?? String(number);
}
