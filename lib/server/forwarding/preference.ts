/**
 * Orders the holders of each partition, so that all nodes and clients use the same one and each node is first about equally often. The
 * table's own order would favour the oldest nodes.
 */
import type { NodeId, Table } from "../../cluster/ring/table.ts";

type Holders = readonly (readonly NodeId[])[];

const byTable = new WeakMap<object, Holders>();

export function preferredHolders(table: Pick<Table, "holders">): Holders {
  if (!byTable.has(table)) byTable.set(table, order(table.holders));
  return byTable.get(table)!;
}

/** Each partition takes the holder that has been first least often, and among those the one with the fewest chances left. */
function order(all: Holders): Holders {
  const firsts = new Map<NodeId, number>();
  const chances = new Map<NodeId, number>();
  const add = (counts: Map<NodeId, number>, id: NodeId, more: number) => counts.set(id, (counts.get(id) ?? 0) + more);
  for (const id of all.flat()) add(chances, id, 1);
  return all.map((holders) => {
    const ordered = [...holders].sort((a, b) => (firsts.get(a) ?? 0) - (firsts.get(b) ?? 0) || chances.get(a)! - chances.get(b)!);
    for (const [at, id] of ordered.entries()) {
      add(chances, id, -1);
      if (at === 0) add(firsts, id, 1);
    }
    return ordered;
  });
}
