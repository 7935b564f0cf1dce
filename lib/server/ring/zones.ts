/** Describes the zones of a ring: their nodes, and the partitions that depend on each. */
import { partitionsOf, type NodeId, type Table, type Zones } from "../../cluster/ring/table.ts";
import type { RingZone, RingZones } from "../../core/interface/ring-status.ts";

export interface ZoneFacts {
  readonly table: Table;
  readonly zones: Zones;
  /** For each partition, the nodes that are up and have a complete copy. */
  readonly complete: readonly (readonly NodeId[])[];
  readonly nameOf: (id: NodeId) => string;
}

/** Empty if no node of the table has a zone. */
export function describeZones({ table, zones, complete, nameOf }: ZoneFacts): RingZones {
  const idsIn = (zone: string | undefined): NodeId[] => table.nodes.flatMap(({ id }) => (zones.get(id) === zone ? id : []));
  const describe = (name: string): RingZone => ({
    name,
    nodes: idsIn(name).map(nameOf).sort(),
    partitionsPerNode: Math.max(...idsIn(name).map((id) => partitionsOf(table, id).length)),
    atRisk: complete.flatMap((ids, partition) => (ids.length > 0 && ids.every((id) => zones.get(id) === name) ? partition : [])),
  });
  const names = [...new Set(table.nodes.flatMap(({ id }) => zones.get(id) ?? []))].sort();
  return names.length === 0 ? {} : { zones: names.map(describe), nodesWithoutZone: idsIn(undefined).map(nameOf).sort() };
}
