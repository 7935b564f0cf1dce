/** Compares a planned layout table with the copies that exist: what would be copied, whether it fits, and what the ring could then survive. */
import { isHolder, partitionsOf, type NodeId, type Table, type Zones } from "../../cluster/ring/table.ts";
import type { Partition } from "../../core/data/placement.ts";
import type { Preview, PreviewedNode, Survival } from "../../core/interface/preview.ts";
import { allPartitions } from "../../core/partitions/slots.ts";
import { isComplete, sum, type CopyTotals, type NodeCopies } from "./report.ts";
import type { Space } from "./space.ts";

export interface MeasuredNode extends NodeCopies {
  /** Undefined if the node has not reported it. */
  readonly space: Space | undefined;
}

export interface PlannedTable {
  readonly before: Table;
  readonly after: Table;
  readonly zones: Zones;
  /** Includes all nodes of both tables. */
  readonly nodes: readonly MeasuredNode[];
}

export function previewTable(plan: PlannedTable): Preview {
  const sizes = allPartitions(plan.after.partitions).map((partition) => sizeOf(partition, plan.nodes));
  const all = plan.nodes.map((node) => previewNode(node, plan.after, sizes, partitionsOf(plan.before, node.id)));
  const nodes = all.filter(({ receives, givesUp }) => receives.length + givesUp.length > 0);
  const isKnown = nodes.every(({ bytes }) => bytes !== undefined);
  return {
    nodes,
    bytes: isKnown ? sum(nodes.map(({ bytes }) => bytes!)) : undefined,
    afterwards: survivalOf(plan, sizes),
    refusals: [],
    warnings: [...fewerCopies(plan), ...lostZones(plan), ...unavailable(sizes), ...nodes.flatMap(tooSmall)],
  };
}

interface Size {
  readonly values: number;
  readonly bytesPerValue: number | undefined;
}

/** Undefined if no complete copy is in reach. Nodes know only their total size, so a value counts as their average one. */
function sizeOf(partition: Partition, nodes: readonly MeasuredNode[]): Size | undefined {
  const sources = nodes.filter((node) => hasComplete(node, partition));
  if (sources.length === 0) return undefined;
  return { values: copyOf(sources[0]!, partition)!.count, bytesPerValue: bytesPerValueOn(sources) ?? bytesPerValueOn(nodes) };
}

function bytesPerValueOn(nodes: readonly MeasuredNode[]): number | undefined {
  const measured = nodes.filter(({ space }) => space !== undefined);
  const values = sum(measured.flatMap(({ copies = [] }) => copies.map(({ count }) => count)));
  return values === 0 ? undefined : sum(measured.map(({ space }) => space!.dataBytes)) / values;
}

/** A node gives up a partition only after all moves of it, so the space that this frees does not count. */
function previewNode(node: MeasuredNode, after: Table, sizes: readonly (Size | undefined)[], held: readonly Partition[]): PreviewedNode {
  // A node that is down probably still has what it was assigned.
  const has = (partition: Partition): boolean => (node.copies === undefined ? held.includes(partition) : hasComplete(node, partition));
  const receives = partitionsOf(after, node.id).filter((partition) => !has(partition) && sizes[partition] !== undefined);
  const missing = receives.map((partition) => {
    const values = Math.max(0, sizes[partition]!.values - (copyOf(node, partition)?.count ?? 0));
    return { values, bytes: values === 0 ? 0 : values * (sizes[partition]!.bytesPerValue ?? NaN) };
  });
  const total = Math.round(sum(missing.map(({ bytes }) => bytes)));
  const bytes = Number.isNaN(total) ? undefined : total;
  const freeBytes = node.space?.freeBytes;
  return {
    name: node.name,
    receives,
    givesUp: held.filter((partition) => !isHolder(after, partition, node.id)),
    values: sum(missing.map(({ values }) => values)),
    bytes,
    freeBytes,
    fits: bytes === undefined || freeBytes === undefined ? undefined : bytes <= freeBytes,
  };
}

function survivalOf({ after, zones, nodes }: PlannedTable, sizes: readonly (Size | undefined)[]): Survival {
  const isUp = (id: NodeId): boolean => nodes.some((node) => node.id === id && node.copies !== undefined);
  const running = after.holders.map((ids, partition) => (sizes[partition] === undefined ? [] : ids.filter(isUp)));
  return {
    copies: Math.min(after.copies, after.nodes.length),
    nodeFailures: Math.max(0, Math.min(...running.map((ids) => ids.length)) - 1),
    ...(after.nodes.some(({ id }) => zones.has(id)) && { zoneFailure: spanZones(running, zones) }),
  };
}

function spanZones(holders: Table["holders"], zones: Zones): boolean {
  return holders.every((ids) => new Set(ids.map((id) => zones.get(id) ?? id)).size > 1);
}

function fewerCopies({ before, after: { copies, nodes } }: PlannedTable): string[] {
  if (copies === 1 && before.copies > 1) return ["Each key then has a single copy, so the loss of any disk loses keys."];
  if (nodes.length >= copies) return [];
  const stored = nodes.length === 1 ? "once" : `${nodes.length} times`;
  const advice = "Add a node, or lower the number with concord ring --copies.";
  return [
    `${copies} copies need ${copies} nodes, so each key is then stored only ${stored}, and all partitions are short of copies. ${advice}`,
  ];
}

function lostZones({ before, after, zones }: PlannedTable): string[] {
  const isLost = after.copies > 1 && after.nodes.length > 1 && spanZones(before.holders, zones) && !spanZones(after.holders, zones);
  return isLost ? [`All nodes are then in zone ${zones.get(after.nodes[0]!.id)}, whose loss would take out all keys.`] : [];
}

function unavailable(sizes: readonly (Size | undefined)[]): string[] {
  const partitions = sizes.flatMap((size, partition) => (size === undefined ? partition : []));
  if (partitions.length === 0) return [];
  return [`No complete copy of these partitions is in reach, so their keys are lost unless a holder returns: ${partitions.join(", ")}.`];
}

function tooSmall({ name, fits }: PreviewedNode): string[] {
  return fits === false
    ? [`The partitions for ${name} do not fit on its disk, so their moves would be stuck. Add space or nodes first.`]
    : [];
}

function copyOf({ copies }: NodeCopies, partition: Partition): CopyTotals | undefined {
  return copies?.find((copy) => copy.partition === partition);
}

function hasComplete(node: NodeCopies, partition: Partition): boolean {
  const copy = copyOf(node, partition);
  return copy !== undefined && isComplete(copy);
}
