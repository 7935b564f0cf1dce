/** Finds problems in a cluster's status, each with its cause and fix. Serious problems come first. */
import type { DownCause } from "../../core/interface/problems.ts";
import { attentionIn, causeOf, nameOf, type Cluster, type ClusterNode } from "./cluster-status.ts";
import type { NodeReport, SlotsView } from "../../core/interface/node-report.ts";
import type { Finding } from "./finding.ts";
import { layoutFindings } from "./layout-findings.ts";
import { primariesIn, primaryFindings, twoPrimaries } from "./primary-findings.ts";
import { ringFindings } from "./ring-findings.ts";
import { absenceOf, behindLostHub, lostHubFindings, siteFindings } from "./site-findings.ts";
import { timeFindings } from "./time-findings.ts";
import { isUp, findOutliers, mayBeCutOff } from "./verdict.ts";
import { DAY_MS, fineDurationText } from "../../core/durations.ts";
import { clockTime, count, listed, plural, sentence, size, keyText } from "./wording.ts";

/** The keys that `concord doctor` asks for. A refusal of those has hurt no client. */
export const PROBE_PREFIX = "concord-doctor-";

export function findingsIn(cluster: Cluster): Finding[] {
  const lost = behindLostHub(cluster);
  const ofNodes = cluster.nodes.flatMap((node) => (lost.includes(node) ? [] : nodeFindings(node, cluster)));
  const findings = [
    ...twoPrimaries(primariesIn(cluster).map(nameOf)),
    ...sharedNames(cluster),
    ...ofNodes,
    ...lostHubFindings(lost),
    ...primaryFindings(cluster),
    ...groupFindings(cluster),
    ...etcdVersions(cluster),
    ...ringFindings(cluster.nodes[0]?.status?.partitions),
    ...layoutFindings(cluster),
    ...timeFindings(cluster),
    ...differences(cluster),
    ...severalValues(cluster),
  ];
  return [...findings.filter(({ isBad }) => isBad), ...findings.filter(({ isBad }) => !isBad)];
}

/** A name with a colon is no --id, but the default, which nodes on different machines may share. */
function sharedNames({ nodes }: Cluster): Finding[] {
  const answering = nodes.filter(({ name, status }) => status !== undefined && !name.includes(":"));
  return [...new Set(answering.map(({ name }) => name))].flatMap((name) => {
    const addresses = answering.filter((node) => node.name === name).map(({ address }) => address);
    if (addresses.length < 2) return [];
    const text =
      `${listed(addresses)} run with --id=${name}. Commands cannot tell them apart, and as voters they have one vote. ` +
      "If one has replaced the other, stop the old one, and run concord forget with the id that concord members shows. " +
      "Otherwise restart one with its own --id.";
    return { what: `${addresses.length} nodes are called ${name}`, isBad: true, text };
  });
}

function nodeFindings(node: ClusterNode, cluster: Cluster): Finding[] {
  const { nowMs, nodes } = cluster;
  const name = nameOf(node);
  const { state, sinceMs = nowMs, why, status } = node;
  if (node.isCutOff === true) return [];
  if (causeOf(node) === "other-cluster") {
    const text = `${sentence(why!)} If they should be one cluster, restart the nodes of both with the same --cluster=NAME.`;
    return [{ what: `Another cluster answers at ${node.address}`, isBad: true, text }];
  }
  if (causeOf(node) === "own-address")
    return [{ what: `${node.address} leads to the node that joins through it`, isBad: true, text: "Name another member in --join." }];
  if (state === "down" && node.isSpoke === true) return [absenceOf(node, nowMs)];
  if (node.upFor !== undefined) {
    const text = `${sentence(why ?? "no response")} It still counts as up at ${node.upFor}. If that lasts, check the network between the two.`;
    return [{ what: `${nameOf(nodes[0]!)} cannot reach ${name}`, isBad: true, text }];
  }
  if (state === "down") {
    const cause = `${why === undefined ? "" : `${sentence(why)} `}${remedyFor(causeOf(node))}`;
    if (mayBeCutOff(cluster)) {
      const what = `${name} has been unreachable from ${nameOf(nodes[0]!)} since ${clockTime(sinceMs, nowMs)}`;
      return [{ what, isBad: true, text: `${cause}It may still serve on the other side of a network split.` }];
    }
    const text = `${cause}It will catch up automatically.`;
    return [{ what: `${name} has been down since ${clockTime(sinceMs, nowMs)}`, isBad: true, text }];
  }
  if (state === "unknown")
    return [{ what: `${name} has not responded yet`, isBad: false, text: "Check that it is running and that its address is correct." }];
  if (node.isSpoke === true) return siteFindings(name, node);
  if (status === undefined) return [{ what: `${name} did not report its status`, isBad: false, text: sentence(why ?? "no response") }];
  const findings = attentionFindings(node, nodes);
  if (status.stopped !== undefined)
    findings.unshift({ what: `${name} is not accepting writes`, isBad: true, text: sentence(status.stopped) });
  findings.push(...slotFindings(name, status));
  const limits = limitFindings(name, status, nowMs);
  return [...findings, ...diskFindings(name, status), ...rejectionFindings(name, status, nowMs), ...limits];
}

/** Every node reports a missing etcd member, so only the first one is shown. */
function attentionFindings(node: ClusterNode, nodes: readonly ClusterNode[]): Finding[] {
  const earlier = nodes.slice(0, nodes.indexOf(node)).flatMap(({ status }) => status?.attention ?? []);
  return attentionIn(node.status)
    .filter(({ code, text }) => code !== "etcd-group" || !earlier.includes(text))
    .map(({ text }) => ({ what: `${nameOf(node)} needs a decision`, isBad: true, text: sentence(text) }));
}

/** A refused connection means that the machine is reachable, so the network is not the cause. A missing flag names its own remedy. */
function remedyFor(cause: DownCause | undefined): string {
  if (cause === "no-voters") return "";
  return cause === "connection-refused" ? "Start it again. " : "Check that it is running and reachable. ";
}

function slotFindings(name: string, status: NodeReport): Finding[] {
  const remedy = "Raise --max-clients and the open-file limit, or spread the clients over the nodes.";
  return [
    ...slotFinding(name, "Redis clients", status.redisClients, `CLIENT LIST shows who they are. Use smaller pools. ${remedy}`),
    ...slotFinding(name, "HTTP connections", status.httpConnections, remedy),
    ...slotFinding(name, "HTTP/2 requests", status.http2Requests, remedy),
    ...slotFinding(name, "watches", status.watches, remedy),
  ];
}

function slotFinding(name: string, kind: string, slots: SlotsView | undefined, remedy: string): Finding[] {
  if (slots === undefined) return [];
  const { open, max, refused = 0, refusedAgoMs = Infinity } = slots;
  const hasRefused = refusedAgoMs < DAY_MS / 24;
  if (open < 0.8 * max && !hasRefused) return [];
  const text = hasRefused
    ? `It has refused ${count(refused)} since its start, the last one ${fineDurationText(refusedAgoMs)} ago.`
    : "At the limit it refuses new ones.";
  return [{ what: `${name} has ${open} of at most ${max} ${kind}`, isBad: open >= max, text: `${text} ${remedy}` }];
}

function diskFindings(name: string, { disk, uptimeMs }: NodeReport): Finding[] {
  if (disk === undefined) return [];
  const fullMs = fullInMs(disk, uptimeMs);
  const isShort = disk.freeBytes < disk.sizeBytes / 20;
  if (!isShort && (fullMs === undefined || fullMs > 14 * DAY_MS)) return [];
  const pace =
    fullMs === undefined ? "" : ` At the rate of the last ${fineDurationText(uptimeMs)}, it will be full in ${fineDurationText(fullMs)}.`;
  const text = `${size(disk.freeBytes)} are free.${pace} A full disk blocks writes; reads and deletes still work.`;
  return [{ what: `The disk of ${name} is nearly full`, isBad: isShort, text }];
}

/** Estimates the time until the disk is full. Undefined during the first hour, or if the data is not growing. */
export function fullInMs({ freeBytes, grownBytes }: NonNullable<NodeReport["disk"]>, uptimeMs: number): number | undefined {
  if (uptimeMs < DAY_MS / 24 || grownBytes <= 0) return undefined;
  return (freeBytes / grownBytes) * uptimeMs;
}

function rejectionFindings(name: string, { history }: NodeReport, nowMs: number): Finding[] {
  const refusals = history?.refusals.filter(({ key }) => key?.startsWith(PROBE_PREFIX) !== true) ?? [];
  const [last] = refusals;
  if (last === undefined) return [];
  const key = last.key === undefined ? "" : ` for the key ${keyText(last.key)}`;
  const text = `The last one was at ${clockTime(last.atMs, nowMs)}${key}: ${sentence(last.why)}`;
  return [{ what: `${name} refused ${plural(refusals.length, "request")} in the last hour`, isBad: false, text }];
}

/** Applications often hide these errors, so the operator may learn of them only here. */
function limitFindings(name: string, { history }: NodeReport, nowMs: number): Finding[] {
  return (history?.limits ?? []).map(({ advice, count: times, last }) => ({
    what: `${name} refused ${last.command}, which Redis would accept`,
    isBad: false,
    text: `${sentence(advice)} It has refused ${plural(times, "such command")} since its start, the last at ${clockTime(last.atMs, nowMs)}.`,
  }));
}

function differences(cluster: Cluster): Finding[] {
  const { nodes } = cluster;
  const { odd, forMs } = findOutliers(cluster);
  return odd.map((node): Finding => {
    // The queried node runs the comparison, and cannot compare with itself. If it is the outlier, use any peer that is up.
    const peer = node.asked === true ? nodes.find((other) => other.asked !== true && isUp(other))! : node;
    const what = `${nameOf(node)} has been out of sync for ${fineDurationText(forMs)}`;
    return { what, isBad: false, text: progressOf(node, nodes), button: { does: "compare", peer: peer.address } };
  });
}

function progressOf({ status, address, isFull, refusedBytes }: ClusterNode, nodes: readonly ClusterNode[]): string {
  if (isFull === true) return "No repair will help while its disk is full.";
  if (refusedBytes !== undefined) return "No repair will help while a proxy refuses its requests.";
  const repairing = status?.repairing ?? nodes.find((node) => node.status?.repairing?.peer === address)?.status?.repairing;
  if (repairing !== undefined) {
    const { entriesIn, entriesExpected, bytesIn, leftMs } = repairing;
    const of = entriesExpected === undefined ? "" : ` of about ${count(entriesExpected)}`;
    const left = leftMs === undefined ? "" : `, about ${fineDurationText(Math.max(leftMs, 1_000))} left`;
    return `A repair is running: ${count(entriesIn)}${of} entries received, ${size(bytesIn)}${left}.`;
  }
  if (status?.stalledRepairs !== undefined) return "Its repairs are stalled. See the node's log for the reason.";
  if (attentionIn(status).some(({ code }) => code === "no-exchange"))
    return "It exchanges no data with some nodes, so no repair will help.";
  return "The next pings will start a repair.";
}

function groupFindings({ nodes }: Cluster): Finding[] {
  const group = nodes.find(({ status }) => status?.agreement !== undefined)?.status?.agreement;
  if (group === undefined) return [];
  const without = nodes.filter(({ status }) => status !== undefined && status.agreement === undefined).map(nameOf);
  if (without.length > 0)
    return [{ what: "Only some nodes run with --agree", isBad: true, text: `Restart ${listed(without)} with the same --agree.` }];
  const text = "Agreed keys are unavailable while either is down. Add a third node.";
  return group.voters === 2 && group.members.length === 2 ? [{ what: "The etcd group has two members", isBad: false, text }] : [];
}

function etcdVersions({ nodes }: Cluster): Finding[] {
  const members = nodes.filter(({ status }) => status?.agreement?.mode === "member" && status.agreement.version !== undefined);
  const minorOf = ({ status }: ClusterNode): string => status!.agreement!.version!.split(".", 2).join(".");
  const minors = [...new Set(members.map(minorOf))].sort();
  if (minors.length < 2) return [];
  const parts = minors.map((minor) => `${listed(members.filter((node) => minorOf(node) === minor).map(nameOf))}: ${minor}`);
  const text = `${parts.join("; ")}. That is safe only during an upgrade to the next minor version. Upgrade the others, one node at a time.`;
  return [{ what: "The etcd members have different minor versions", isBad: false, text }];
}

/** For each minor version of etcd 3, the first release that serves no stale read after its process was paused. */
const ETCD_PATCHES: Readonly<Record<string, number>> = { "3.4": 42, "3.5": 28, "3.6": 9 };

/** It is advice, because distributions ship such releases. */
export function suggestNewerEtcd({ nodes }: Cluster): Finding[] {
  const versions = new Set(nodes.flatMap(({ status }) => status?.agreement?.version ?? []));
  return [...versions].flatMap((version) => {
    const [, minor = "", patch] = /^(\d+\.\d+)\.(\d+)/.exec(version) ?? [];
    if (!(Number(patch) < (ETCD_PATCHES[minor] ?? 0))) return [];
    const text = `After its process was paused, it may answer with an outdated agreed key. Upgrade it to ${minor}.${ETCD_PATCHES[minor]} or later.`;
    return { what: `etcd ${version} can serve a stale read`, isBad: false, text };
  });
}

function severalValues({ conflicts = 0 }: Cluster): Finding[] {
  if (conflicts === 0) return [];
  const text = "They were written concurrently. All values are kept until a client resolves the conflict.";
  const what = conflicts === 1 ? "One key holds several values" : "Some keys hold several values";
  return [{ what, isBad: false, text, button: { does: "several" } }];
}
