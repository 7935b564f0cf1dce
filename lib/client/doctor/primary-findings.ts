/** The primary in words, and what can be wrong with it. The page, `concord status`, `concord primary` and doctor share these texts. */
import { nameOf, type Cluster, type ClusterNode } from "./cluster-status.ts";
import type { PrimaryReport } from "../../core/interface/node-report.ts";
import type { Split } from "../../core/interface/primary.ts";
import type { Finding } from "./finding.ts";
import { voterFindings, votersInEffect } from "./voter-findings.ts";
import { fineDurationText } from "../../core/durations.ts";
import { clockTime, listed, keyText } from "./wording.ts";

const SPLITS_SHOWN = 5;
const QUEUES_SHOWN = 3;

const WAIT_ADVICE =
  "It may hold newer writes. Start it, or go on without it: concord primary NAME --node=URL, with this node's name and URL.";

/** As one node sees it. */
export function primarySummary(report: PrimaryReport): string {
  const { role, primary, hasSecondCopy, copies, waitsFor, whyCutOff } = report;
  if (whyCutOff !== undefined) return `Requests are refused: ${whyCutOff}.`;
  if (waitsFor !== undefined) return `This node waits for ${waitsFor}, the last primary. ${WAIT_ADVICE}`;
  if (role === "candidate") return "A new primary is taking over, and requests wait.";
  if (role === "searching" || primary === undefined) return "No primary is in reach, and requests wait.";
  if (votersInEffect(report) !== undefined) return `The primary is ${nameOf(primary)}.`;
  if (!hasSecondCopy) return `The primary is ${nameOf(primary)}, and it has no second copy.`;
  return `The primary is ${nameOf(primary)}, with a second copy${copies.length > 0 ? ` on ${listed(copies)}` : ""}.`;
}

export function splitText({ kept, yielded, fromMs, untilMs }: Split, nowMs: number): string {
  return `${kept} and ${yielded} from ${clockTime(fromMs, nowMs)} to ${clockTime(untilMs, nowMs)} (${fineDurationText(untilMs - fromMs)})`;
}

/** The nodes that report themselves as the primary. With voters, one with an older term has lost its lease, and answers nothing. */
export function primariesIn({ nodes }: Cluster): ClusterNode[] {
  const claiming = nodes.filter(({ status }) => status?.primary?.role === "primary");
  const termOf = ({ status }: ClusterNode) => (votersInEffect(status!.primary) === undefined ? undefined : status!.primary!.term);
  return claiming.filter((node) => !claiming.some((other) => (termOf(other) ?? 0) > (termOf(node) ?? Infinity)));
}

/** The primary's own report is preferred, because a follower's may be out of date. Undefined without --primary. */
export function primaryReportOf(cluster: Cluster): PrimaryReport | undefined {
  return [...primariesIn(cluster), ...cluster.nodes].find(({ status }) => status?.primary !== undefined)?.status?.primary;
}

export function primaryFindings(cluster: Cluster): Finding[] {
  const report = primaryReportOf(cluster);
  const reporting = cluster.nodes.filter(({ status }) => status !== undefined);
  const always = sharedQueues(reporting);
  if (report === undefined) return always;
  return [
    ...always,
    ...roleFindings(cluster, report),
    ...voterFindings(cluster, report),
    ...strandedNodes(cluster),
    ...pastSplits(cluster),
  ];
}

/** `primaries`: their names. */
export function twoPrimaries(primaries: readonly string[]): Finding[] {
  const text = "Each decides by itself, so a job can run twice. Restore the network between them, and their writes will be merged.";
  return primaries.length > 1 ? [{ what: `${listed(primaries)} are primaries at the same time`, isBad: true, text }] : [];
}

function roleFindings(cluster: Cluster, report: PrimaryReport): Finding[] {
  if (primariesIn(cluster).length > 1 || report.whyCutOff !== undefined) return [];
  if (report.waitsFor !== undefined)
    return [{ what: `The nodes wait for ${report.waitsFor}, the last primary`, isBad: true, text: WAIT_ADVICE }];
  if (report.primary === undefined || report.role === "searching" || report.role === "candidate")
    return [{ what: "There is no primary", isBad: true, text: "Requests wait until a node has taken over. If this lasts, see the logs." }];
  if (report.hasSecondCopy || votersInEffect(report) !== undefined) return [];
  const isSingle = cluster.nodes.length === 1;
  const remedy = isSingle ? "Add a node with --primary and --join." : "Start the nodes that are down, or wait for their repair.";
  const text = `If it fails now, its latest writes are missing until it returns, and lost with its disk. ${remedy}`;
  return [{ what: `The primary ${nameOf(report.primary)} has no second copy`, isBad: !isSingle, text }];
}

/** No node takes over while a peer still reaches the primary, so this lasts as long as the link is broken. */
function strandedNodes(cluster: Cluster): Finding[] {
  const [primary] = primariesIn(cluster);
  if (primary === undefined) return [];
  const text = "It cannot serve its clients. Check the network between the two.";
  return cluster.nodes
    .filter(({ status }) => status?.primary?.role === "searching" && status.primary.whyCutOff === undefined)
    .map((node) => ({ what: `${nameOf(node)} does not reach the primary ${nameOf(primary)}`, isBad: true, text }));
}

/** Each node reports the splits that it has heard of, so most appear several times. */
function pastSplits({ nodes, nowMs }: Cluster): Finding[] {
  const splits = nodes.flatMap(({ status }) => status?.primary?.splits ?? []).sort((a, b) => a.untilMs - b.untilMs);
  const periods = [...new Set(splits.map((split) => splitText(split, nowMs)))].slice(-SPLITS_SHOWN);
  if (periods.length === 0) return [];
  const advice = "Their writes were merged. Meanwhile a job may have run twice, or a number or a lock may have been given twice.";
  return [{ what: "There were two primaries", isBad: false, text: `${periods.join("; ")}. ${advice}` }];
}

/** Workers that have moved from one node to another do not count: the periods of the pops must overlap. */
function sharedQueues(nodes: readonly ClusterNode[]): Finding[] {
  const pops = nodes.flatMap((node) => (node.status!.history?.popped ?? []).map((popped) => ({ ...popped, node })));
  const shared = pops.filter((a) =>
    pops.some((b) => a.key === b.key && a.node !== b.node && a.fromMs <= b.untilMs && b.fromMs <= a.untilMs),
  );
  const keys = [...new Set(shared.map(({ key }) => key))];
  if (keys.length === 0) return [];
  const places = keys
    .slice(0, QUEUES_SHOWN)
    .map((key) => `${keyText(key)} on ${listed(shared.filter((one) => one.key === key).map(({ node }) => nameOf(node)))}`);
  const more = keys.length > QUEUES_SHOWN ? `; and ${keys.length - QUEUES_SHOWN} more` : "";
  const advice = "Two nodes can hand out the same job. Start all nodes with --primary, or connect the workers to one node.";
  return [{ what: "Workers pop from one queue on several nodes", isBad: false, text: `${places.join("; ")}${more}. ${advice}` }];
}
