/** Draws a node's partitions: as a strip on its card, and as a ring in place of its fingerprint. A partition has the same place on all nodes. */
import type { Copy, NodeSnapshot } from "./cluster.ts";
import { count, plural } from "../../client/doctor/wording.ts";

interface PartitionsProps {
  readonly node: NodeSnapshot;
  /** The partitions whose ready copies differ. */
  readonly odd: ReadonlySet<number>;
}

const LOOKS = ["ready", "differs", "filling", "dropping"] as const;

/** The partitions by their look. A closed copy is about to be dropped. */
function groupsOf({ node: { copies = [] }, odd }: PartitionsProps) {
  const lookOf = ({ partition, state }: Copy) =>
    state === "closed" ? "dropping" : state === "ready" && odd.has(partition) ? "differs" : state;
  const groups = LOOKS.map((look) => ({ look, partitions: copies.filter((copy) => lookOf(copy) === look).map((copy) => copy.partition) }));
  return groups.filter(({ partitions }) => partitions.length > 0);
}

/** The states differ in height as well as colour: the top and the height of a cell. */
const CELLS = { ready: [0, 4], differs: [0, 4], filling: [2, 2], dropping: [0, 2] } as const;

export function PartitionStrip(props: PartitionsProps) {
  const groups = groupsOf(props);
  const label = `Partitions: ${groups.map(({ look, partitions }) => `${partitions.length} ${look}`).join(", ") || "none"}`;
  return (
    <svg class="strip" viewBox={`0 0 ${props.node.partitions} 4`} preserveAspectRatio="none" role="img" aria-label={label}>
      <title>{label}</title>
      {groups.map(({ look, partitions }) => (
        <path key={look} class={look} d={partitions.map((at) => `M${at + 0.1} ${CELLS[look][0]}h.8v${CELLS[look][1]}h-.8z`).join("")} />
      ))}
    </svg>
  );
}

const RADIUS = 42;

export function PartitionRing(props: PartitionsProps) {
  const { partitions: total = 1, keys = 0 } = props.node;
  const pointAt = (partition: number): string => {
    const angle = (2 * Math.PI * partition) / total;
    return `${(RADIUS * Math.sin(angle)).toFixed(1)} ${(-RADIUS * Math.cos(angle)).toFixed(1)}`;
  };
  const arcOf = (at: number): string => `M${pointAt(at)}A${RADIUS} ${RADIUS} 0 ${total === 1 ? 1 : 0} 1 ${pointAt(at + 0.99)}`;
  const figure = keys < 10_000 ? count(keys) : Intl.NumberFormat("en", { notation: "compact" }).format(keys);
  return (
    <svg class="ring" viewBox="-50 -50 100 100">
      <circle r={RADIUS} />
      {groupsOf(props).map(({ look, partitions }) => (
        <path key={look} class={look} d={partitions.map(arcOf).join("")} />
      ))}
      <text y="4" font-size={figure.length > 3 ? 20 : 30}>
        {figure}
      </text>
      <text y="22" font-size="17">
        {plural(keys, "key").split(" ")[1]}
      </text>
    </svg>
  );
}
