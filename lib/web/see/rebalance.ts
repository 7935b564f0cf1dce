/**
 * Tells a change of a ring's layout in up to three steps: nodes get partitions, the partitions travel, and the old holders drop them.
 *
 * In reality each partition goes through these phases on its own, so dozens of them overlap. The steps are therefore derived from two
 * states, the one before the first change and the latest, and are replaced with each report.
 */
import { copyOf, isReady, nodeIn, type ClusterSnapshot, type Copy, type NodeSnapshot } from "./cluster.ts";
import type { ClusterEvent, Message, Move, Rebalance, Step, StepKind, Story } from "./step.ts";
import { plural } from "../../client/doctor/wording.ts";

/** A long rebalancing is told in several rounds. */
const ROUND_MS = 5_000;

/** Identifies a node's copy in `Story.sources`. */
export function sourceKey({ node, partition }: Move): string {
  return `${node} ${partition}`;
}

/** Whether a report changes which copies the node has, or their states. */
export function hasMoved(before: NodeSnapshot | undefined, after: NodeSnapshot | undefined): boolean {
  const statesOf = (copies: readonly Copy[]): string => copies.map(({ partition, state }) => partition + state).join();
  return before?.copies !== undefined && after?.copies !== undefined && statesOf(before.copies) !== statesOf(after.copies);
}

/** The story's steps after a report for which `hasMoved` is true. */
export function withRebalance({ steps, sources }: Story, { id, data: { atMs = 0 } }: ClusterEvent, now: ClusterSnapshot): Step[] {
  const last = steps.at(-1)!;
  const open = last.rebalance !== undefined && atMs - last.rebalance.atMs < ROUND_MS ? last.rebalance : undefined;
  const rebalance = open ?? { id, atMs, base: last.after };
  const all = [...steps.filter((step) => step.rebalance !== rebalance), ...stepsOf(rebalance, now, sources)];
  return [...all.slice(0, -1), { ...all.at(-1)!, after: now }];
}

function stepsOf(rebalance: Rebalance, now: ClusterSnapshot, sources: Story["sources"]): Step[] {
  const { id, base } = rebalance;
  const wasReady = ({ node, partition }: Move): boolean => isReady(nodeIn(base, node), partition);
  const isNew = ({ node, partition }: Move): boolean => copyOf(nodeIn(base, node), partition) === undefined;
  const begun = copiesWhere(now, ({ state }) => state === "filling" || state === "ready").filter(isNew);
  const filled = copiesWhere(now, ({ state }) => state === "ready").filter((move) => !wasReady(move));
  const dropped = copiesWhere(base, ({ state }) => state !== "dropping").filter(
    ({ node, partition }) => (copyOf(nodeIn(now, node), partition)?.state ?? "dropping") === "dropping",
  );
  const assigned = withState(base, begun, "filling");
  // A node that only gives copies up keeps them, and their keys, until the last step.
  const arrived = now.nodes.map((node) => (filled.some((move) => move.node === node.name) ? node : (nodeIn(assigned, node.name) ?? node)));
  const moved = withState({ ...now, nodes: arrived }, dropped, "ready");
  const transfers = filled.map((move) => [sources[sourceKey(move)], move.node] as const);
  const receipts = dropped.map(({ node, partition }) => {
    const holder = filled.find((move) => move.partition === partition)?.node ?? now.nodes.find((one) => isReady(one, partition))?.name;
    return [holder, node] as const;
  });
  const stepOf = (kind: StepKind, moves: Move[], before: ClusterSnapshot, after: ClusterSnapshot, messages: Message[]): Step[] =>
    moves.length === 0 ? [] : [{ id: `${id}-${kind}`, kind, data: {}, messages, before, after, rebalance, moves }];
  return [
    ...stepOf("assign", begun, assigned, assigned, []),
    ...stepOf("move", filled, assigned, moved, messagesOf(transfers, "data", "partition")),
    ...stepOf("drop", dropped, withState(moved, dropped, "dropping"), now, messagesOf(receipts, "receipt", "receipt")),
  ];
}

function copiesWhere({ nodes }: ClusterSnapshot, isWanted: (copy: Copy) => boolean): Move[] {
  return nodes.flatMap(({ name, copies = [] }) => copies.filter(isWanted).map(({ partition }) => ({ node: name, partition })));
}

function withState(cluster: ClusterSnapshot, moves: readonly Move[], state: Copy["state"]): ClusterSnapshot {
  const nodes = cluster.nodes.map((node) => {
    const changed = moves.flatMap(({ node: name, partition }) => (name === node.name ? partition : []));
    if (changed.length === 0) return node;
    const copies = changed.map((partition) => ({ partition, state, hash: "", keys: 0, writes: 0 }));
    return { ...node, copies: [...(node.copies ?? []).filter(({ partition }) => !changed.includes(partition)), ...copies] };
  });
  return { ...cluster, nodes };
}

/** One message per link and direction, which counts the trips on it. */
function messagesOf(trips: readonly (readonly [string | undefined, string])[], kind: Message["kind"], noun: string): Message[] {
  const messages = new Map<string, Message>();
  for (const [from, to] of trips) {
    if (from === undefined) continue;
    const label = plural(trips.filter((trip) => trip[0] === from && trip[1] === to).length, noun);
    messages.set(`${from}-${to}`, { id: `${from}-${to}`, from, to, kind, label, arrives: true });
  }
  return [...messages.values()];
}
