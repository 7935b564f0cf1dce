/** Finds what is wrong with the placement of a ring's copies. `concord ring` shows the same findings as doctor and the page. */
import type { RingZone, RingZones, RingMove } from "../../core/interface/ring-status.ts";
import type { Cluster } from "./cluster-status.ts";
import type { Finding } from "./finding.ts";
import { listed, plural, rangesText } from "./wording.ts";

type Layout = RingZones & { readonly copies: number };

export function layoutFindings({ nodes }: Cluster): Finding[] {
  const partitions = nodes[0]?.status?.partitions;
  if (partitions === undefined) return [];
  return [...stuckMoves(nodes.flatMap(({ status }) => status?.moves ?? [])), ...zoneFindings(partitions)];
}

export function stuckMoves(moves: readonly RingMove[]): Finding[] {
  const arriving = moves.filter(({ way }) => way === "in");
  return [...new Set(arriving.flatMap(({ stuck }) => stuck ?? []))].map((why) => {
    const partitions = arriving.filter(({ stuck }) => stuck === why).map(({ partition }) => partition);
    const text = `The old holders keep ${rangesText(partitions)} meanwhile. Free or add disk space there, or remove that node with concord leave.`;
    return { what: `${plural(partitions.length, "partition")} cannot move, because ${why}`, isBad: true, text };
  });
}

export function zoneFindings(layout: Layout): Finding[] {
  const { zones = [] } = layout;
  return [...zones.flatMap((zone) => dependenceOn(zone, layout)), ...missingZones(layout), ...unequalZones(zones)];
}

function dependenceOn({ name, atRisk }: RingZone, { copies, zones = [], nodesWithoutZone = [] }: Layout): Finding[] {
  if (atRisk.length === 0) return [];
  const what = `Losing zone ${name} would take out ${plural(atRisk.length, "partition")}`;
  const fact = `All complete copies of ${rangesText(atRisk)} are in this zone.`;
  if (copies === 1) return [{ what, isBad: false, text: `${fact} Keep more copies, with concord ring --copies.` }];
  if (zones.length + nodesWithoutZone.length === 1) return [{ what, isBad: false, text: `${fact} Add nodes in another zone.` }];
  return [{ what, isBad: true, text: `${fact} Start the holders that are down, or wait until the copies have moved.` }];
}

function missingZones({ nodesWithoutZone: names = [], waitsForZones }: Layout): Finding[] {
  if (names.length === 0) return [];
  const waiting = waitsForZones === true ? " Copies move once all nodes have a zone, or five minutes after the last change." : "";
  const text = `A node without a zone counts as a zone of its own. Restart it with --zone=NAME.${waiting}`;
  return [{ what: `${listed(names)} ${names.length === 1 ? "has" : "have"} no zone`, isBad: false, text }];
}

function unequalZones(zones: readonly RingZone[]): Finding[] {
  const byLoad = [...zones].sort((one, other) => one.partitionsPerNode - other.partitionsPerNode);
  const emptiest = byLoad[0];
  const fullest = byLoad.at(-1);
  if (emptiest === undefined || fullest === undefined || fullest.partitionsPerNode <= emptiest.partitionsPerNode + 1) return [];
  const loads = `A node in ${fullest.name} holds ${plural(fullest.partitionsPerNode, "partition")}, and one in ${emptiest.name} ${emptiest.partitionsPerNode}.`;
  return [{ what: "The zones are unequal", isBad: false, text: `${loads} Add nodes to ${fullest.name}, or give its nodes larger disks.` }];
}
