/** The problems of the cluster time and the clocks. No node knows which clock is right, so these only say how they differ. */
import { causeOf, nameOf, type Cluster, type ClusterNode } from "./cluster-status.ts";
import type { NodeReport } from "../../core/interface/node-report.ts";
import type { Finding } from "./finding.ts";
import { isUp } from "./verdict.ts";
import { fineDurationText, offsetText } from "../../core/durations.ts";
import { listed } from "./wording.ts";

const CLOCK_MS_MAX = 2_000;

/** Clocks agree within this time, and a new cluster needs no longer to confirm its first time. */
const MINUTE_MS = 60_000;

export function timeFindings(cluster: Cluster): Finding[] {
  const nodes = cluster.nodes.filter((node) => isUp(node) && node.isRemote !== true);
  return [...nodes.flatMap((node) => otherTime(node, cluster)), ...guesses(nodes), ...clocks(nodes)];
}

function otherTime(node: ClusterNode, { nodes, nowMs }: Cluster): Finding[] {
  const { timeAheadMs, status } = node;
  // Its status is newer than its last pong.
  if (timeAheadMs === undefined || Math.abs((status?.clock?.nowMs ?? Infinity) - nowMs) < CLOCK_MS_MAX) return [];
  const text = "TTLs and locks end at different moments there, which can lose data. Correct the clocks.";
  return [{ what: `The cluster time of ${nameOf(node)} is ${offsetText(timeAheadMs)} that of ${nameOf(nodes[0]!)}`, isBad: true, text }];
}

function guesses(nodes: readonly ClusterNode[]): Finding[] {
  const guessing = nodes.filter(({ status }) => status !== undefined && guessText(status) !== undefined);
  if (guessing.length === 0) return [];
  return [{ what: `The cluster time of ${listed(guessing.map(nameOf))} is a guess`, isBad: false, text: guessText(guessing[0]!.status!)! }];
}

/** Undefined unless the node's time is a guess. */
export function guessText({ clock, uptimeMs = Infinity }: Partial<Pick<NodeReport, "clock" | "uptimeMs">>): string | undefined {
  const { isGuessed = false, removalLagMs = 0 } = clock ?? {};
  if (!isGuessed || (uptimeMs < MINUTE_MS && removalLagMs === 0)) return undefined;
  const lag = removalLagMs === 0 ? "" : ` Until then, the removal of expired values lags by ${fineDurationText(removalLagMs)}.`;
  return `It is confirmed when most members' clocks agree, or on a single node after ten minutes.${lag}`;
}

function clocks(nodes: readonly ClusterNode[]): Finding[] {
  const offsetsMs = nodes.map(({ clockAheadMs, status }) => clockAheadMs ?? status?.clock?.aheadMs ?? 0);
  const [leastMs, spreadMs] = [Math.min(...offsetsMs.map(Math.abs)), Math.max(...offsetsMs) - Math.min(...offsetsMs)];
  const haveOneError = nodes.length > 0 && leastMs >= CLOCK_MS_MAX && spreadMs <= Math.min(leastMs, MINUTE_MS);
  if (!haveOneError) return nodes.flatMap((node, at) => clockFindings(nameOf(node), offsetsMs[at]));
  const text =
    `On its first day it follows them within ten minutes. Later it adjusts slowly, which takes ${fineDurationText(100 * leastMs)}. ` +
    "If the clocks are right, set it at once: stop all nodes, delete .concord-time.json from every data folder, and start them.";
  return [{ what: `The cluster time is ${offsetText(-offsetsMs[0]!)} the clocks of all running nodes`, isBad: false, text }];
}

export function clockFindings(name: string, aheadMs = 0): Finding[] {
  if (Math.abs(aheadMs) < CLOCK_MS_MAX) return [];
  const text = "Either may be wrong. Enable NTP on all machines, and check the battery of a clock that was wrong after a reboot.";
  return [{ what: `The clock of ${name} is ${offsetText(aheadMs)} the cluster time`, isBad: false, text }];
}

/** Certificates are checked by the system clock. `nowMs`: that of the operator's machine, which has accepted the queried node's. */
export function certificateClocks({ nodes }: Cluster, nowMs: number): Finding[] {
  const refused = nodes.filter((node) => causeOf(node) === "certificate-dates");
  const clockOf = ({ status, clockMs = NaN }: ClusterNode): number =>
    status?.clock === undefined ? clockMs : status.clock.nowMs + status.clock.aheadMs;
  const off = refused.length === 0 ? [] : [nodes[0]!, ...refused].filter((node) => Math.abs(clockOf(node) - nowMs) > 10 * MINUTE_MS);
  return off.map((node) => ({
    what: `The clock of ${nameOf(node)} is ${offsetText(clockOf(node) - nowMs)} this machine's`,
    isBad: true,
    text: "By that clock, the certificates of its peers are not valid, so it is cut off from them. Correct the clock first.",
  }));
}
