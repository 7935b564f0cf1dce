/** The balance of the layout table as nodes join one by one. It is computed, not timed, so it is the same on every machine. */
import { firstTable, partitionsOf, withNode, withoutNode, type Table } from "../../../lib/cluster/ring/table.ts";

const COPIES = 3;
const ROWS = [3, 4, 5, 10, 20, 26, 30, 40, 50, 64, 80, 100];

interface Balance {
  /** The fullest node's share above the mean. */
  readonly above: number;
  /** The copies that the last join created, and those that the first node's leave would create, beyond that node's own. */
  readonly needless: number;
}

export function printBalance(): void {
  const columns = [64, 256].map(balances);
  console.log("\nthe fullest node above the mean with three copies (in brackets: the worst of all sizes up to this one)");
  console.log(["nodes", "64 partitions", "256 partitions"].map((cell) => cell.padStart(16)).join(""));
  for (const nodes of ROWS) {
    const cells = columns.map(
      (all) => `${percent(all[nodes - 1]!.above)} (${percent(Math.max(...all.slice(0, nodes).map(({ above }) => above)))})`,
    );
    console.log([String(nodes), ...cells].map((cell) => cell.padStart(16)).join(""));
  }
  const worst = columns.map((all) => Math.max(...all.map(({ needless }) => needless)));
  console.log(`the most copies that a join and a leave moved beyond the node's share: ${worst.join(" and ")}`);
}

function balances(partitions: number): Balance[] {
  const nodeAt = (at: number) => ({ id: at.toString(16).padStart(16, "0"), address: `http://node${at}` });
  let table = firstTable([nodeAt(0)], COPIES, partitions);
  return Array.from({ length: ROWS.at(-1)! }, (_, at) => {
    const before = table;
    if (at > 0) table = withNode(table, nodeAt(at));
    const assignments = table.nodes.map(({ id }) => partitionsOf(table, id).length);
    const above = Math.max(...assignments) / (assignments.reduce((sum, count) => sum + count) / assignments.length) - 1;
    if (at < COPIES) return { above, needless: 0 };
    const [first, last] = [nodeAt(0).id, nodeAt(at).id];
    const moved = created(before, table) + created(table, withoutNode(table, first));
    return { above, needless: moved - partitionsOf(table, last).length - partitionsOf(table, first).length };
  });
}

function created(before: Table, after: Table): number {
  return after.holders.flatMap((ids, partition) => ids.filter((id) => !before.holders[partition]!.includes(id))).length;
}

function percent(share: number): string {
  return `${Math.round(100 * share)} %`;
}
