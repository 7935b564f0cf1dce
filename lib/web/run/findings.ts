/** What is worth a look in a cluster: what it is, why it is so, and what helps. The worst first. */
import { nameOf, type Cluster, type ClusterNode, type NodeReport } from "../status.ts";
import { clockTime, count, duration, plural, size, visible } from "../words.ts";
import { isUp, oddOnes } from "./verdict.ts";

export interface Finding {
  readonly what: string;
  /** Something does not work, or soon will not. */
  readonly isBad: boolean;
  /** Reason and remedy. */
  readonly text: string;
  /** `compare`: with the peer at this address. `several`: the keys with several values. */
  readonly button?: { readonly does: "compare"; readonly peer: string } | { readonly does: "several" };
}

const DAY_MS = 86_400_000;
const CLOCK_MS_MAX = 2_000;

export function findingsIn(cluster: Cluster): Finding[] {
  const findings = [...cluster.nodes.flatMap((node) => ofNode(node, cluster)), ...differences(cluster), ...severalValues(cluster)];
  return [...findings.filter(({ isBad }) => isBad), ...findings.filter(({ isBad }) => !isBad)];
}

function ofNode(node: ClusterNode, { nowMs }: Cluster): Finding[] {
  const name = nameOf(node);
  const { state, sinceMs = nowMs, why, status } = node;
  if (state === "down" && why?.startsWith("it belongs to cluster") === true) {
    const text = `${sentence(why)} If they should be one cluster, restart the nodes of both with the same --cluster=NAME.`;
    return [{ what: `Another cluster answers at ${node.address}`, isBad: true, text }];
  }
  if (state === "down" && why === "it led to this node itself")
    return [{ what: `${node.address} leads to the node that joins through it`, isBad: true, text: "Name another member in --join." }];
  if (state === "down") {
    const text = `${why === undefined ? "" : `${sentence(why)} `}${remedyFor(why)} What it has missed comes by itself.`;
    return [{ what: `${name} is down since ${clockTime(sinceMs, nowMs)}`, isBad: true, text }];
  }
  if (state === "unknown")
    return [{ what: `${name} has not been heard yet`, isBad: false, text: "Is it started, and is its address right?" }];
  if (status === undefined) return [{ what: `${name} does not say how it is`, isBad: false, text: sentence(why ?? "no answer") }];
  const findings: Finding[] = status.attention.map((text) => ({ what: `${name} needs a decision`, isBad: true, text: sentence(text) }));
  if (status.stopped !== undefined) findings.unshift({ what: `${name} takes no writes`, isBad: true, text: sentence(status.stopped) });
  return [...findings, ...diskOf(name, status), ...refusalsOf(name, status, nowMs), ...clockOf(name, status)];
}

/** Where nothing listens, its machine has said so: then the network is well. */
function remedyFor(why: string | undefined): string {
  return why === "connection refused" ? "Start it again." : "Does it run, and does the network lead there?";
}

function diskOf(name: string, { disk, uptimeMs }: NodeReport): Finding[] {
  if (disk === undefined) return [];
  const fullMs = fullInMs(disk, uptimeMs);
  const isShort = disk.freeBytes < disk.sizeBytes / 20;
  if (!isShort && (fullMs === undefined || fullMs > 14 * DAY_MS)) return [];
  const pace = fullMs === undefined ? "" : ` At the pace of the last ${duration(uptimeMs)} it is full in ${duration(fullMs)}.`;
  const text = `${size(disk.freeBytes)} are free.${pace} A full disk takes no writes; deletions and reads go on.`;
  return [{ what: `The disk of ${name} is nearly full`, isBad: isShort, text }];
}

/** Undefined while there is no pace to tell: in the first hour, or when nothing grows. */
export function fullInMs({ freeBytes, grownBytes }: NonNullable<NodeReport["disk"]>, uptimeMs: number): number | undefined {
  if (uptimeMs < DAY_MS / 24 || grownBytes <= 0) return undefined;
  return (freeBytes / grownBytes) * uptimeMs;
}

function refusalsOf(name: string, { history }: NodeReport, nowMs: number): Finding[] {
  const [last] = history?.refusals ?? [];
  if (history === undefined || last === undefined) return [];
  const { length } = history.refusals;
  const key = last.key === undefined ? "" : ` for the key ${visible(last.key)}`;
  const text = `The last one at ${clockTime(last.atMs, nowMs)}${key}: ${sentence(last.why)}`;
  return [{ what: `${name} refused ${plural(length, "request")} in the last hour`, isBad: false, text }];
}

function clockOf(name: string, { clock }: NodeReport): Finding[] {
  const offMs = Math.abs(clock?.aheadMs ?? 0);
  if (offMs < CLOCK_MS_MAX) return [];
  const text = "Values are not harmed, but the times in its log are wrong. Let the machine set its clock by the network.";
  return [{ what: `The clock of ${name} is ${duration(offMs)} off`, isBad: false, text }];
}

function differences({ nodes }: Cluster): Finding[] {
  const { odd, forMs } = oddOnes(nodes);
  return odd.map((node): Finding => {
    // A node compares itself with its peers: when it is the odd one, any of them will do.
    const peer = node.asked === true ? nodes.find((other) => other.asked !== true && isUp(other))! : node;
    const what = `${nameOf(node)} holds other data since ${duration(forMs)}`;
    return { what, isBad: false, text: progressOf(node, nodes), button: { does: "compare", peer: peer.address } };
  });
}

function progressOf({ status, address }: ClusterNode, nodes: readonly ClusterNode[]): string {
  const repairing = status?.repairing ?? nodes.find((node) => node.status?.repairing?.peer === address)?.status?.repairing;
  if (repairing !== undefined) {
    const { entriesIn, entriesExpected, bytesIn } = repairing;
    const of = entriesExpected === undefined ? "" : ` of about ${count(entriesExpected)}`;
    return `A repair runs: ${count(entriesIn)}${of} entries have come, ${size(bytesIn)}.`;
  }
  if (status?.stalledRepairs !== undefined) return "Its repairs do not get on. The log of the node says why.";
  return "The next pings begin a repair.";
}

function severalValues({ nodes: [asked] }: Cluster): Finding[] {
  const { count: values = 0, keys = 0 } = asked?.status ?? {};
  if (values <= keys) return [];
  const text = "They were written on nodes that did not hear of each other. All values are kept until somebody decides.";
  const what = values - keys === 1 ? "One key holds two values" : "Some keys hold several values";
  return [{ what, isBad: false, text, button: { does: "several" } }];
}

function sentence(text: string): string {
  const begun = text.slice(0, 1).toUpperCase() + text.slice(1);
  return /[.!?]$/.test(begun) ? begun : `${begun}.`;
}
